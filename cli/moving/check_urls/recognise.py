"""Recognises which requests in a log are for pictures, and splits their URLs.

A URL's *dialect* is the service whose syntax it has: imgproxy, thumbor, imgix or Cloudinary. A request is *routed* if
its host or its path already leads to one of the gateway's routes for pictures.
"""

import re
from typing import NamedTuple

from cli.moving.check_urls.access_log import LogEntry
from common.domain.sources.cloudinary import API_VERSION
from common.domain.sources.file_types import FILE_TYPES, extension_of
from common.domain.sources.source import PREFIX
from common.formats import EXTENSIONS
from gateway.dialects.cloudinary.url import SIGNATURE
from gateway.dialects.imgproxy.info import INFO
from gateway.dialects.imgproxy.option_names import LONG_NAMES
from gateway.dialects.url_parser import CLOUDINARY, PREFIXES, UNSIGNED, UrlParser

# A proxy may put up to this many folders before the picture server's own path, as in /media/resized/.
_MAX_PREFIX_FOLDERS = 3

# SHA-1 in base64: 27 characters and a `=`, which may be percent-encoded.
_THUMBOR_SIGNATURE = re.compile(r"[\w-]{27}(=|%3[Dd])", re.ASCII)
# SHA-256 in base64: 43 characters. Both letter cases are required, so that a long folder name rarely matches.
_IMGPROXY_SIGNATURE = re.compile(r"(?=.*[A-Z])(?=.*[a-z])[\w-]{43}", re.ASCII)
# The start of imgproxy's address: `plain/https:`, or `http`, `s3:/` or `local:` in base64.
_IMGPROXY_ADDRESS = re.compile(r"plain/[a-z0-9]+(:|%3[Aa])|aHR0c|czM6L|bG9jYWw6")
# The name of the first option: `rs` in `rs:fit:300/plain/…`.
_FIRST_OPTION = re.compile("([a-z_-]+)(?::|%3A)")
_LEADING_TRIM = re.compile(r"\Atrim:[^/]*/")
# The path after /info/: a signature, options, and an address.
_INFO_PATH = re.compile(rf"[^/]+/(?:[a-z_]+(?::|%3A)[^/]*/)*(?:{_IMGPROXY_ADDRESS.pattern})")
_CLOUDINARY_HOST = re.compile(r"(?:(?P<cloud>[\w-]+)-)?res(?:-[1-5])?\.cloudinary\.com", re.ASCII)
# The two segments after the cloud's name in a usual Cloudinary URL, as in `/demo/image/upload/cat.jpg`.
_CLOUDINARY_TYPE = re.compile(r"/image/(upload|fetch|private|authenticated)/")
# A parameter that is typical of imgix, such as `w=300` or `auto=format`.
IMGIX_PARAMETER = re.compile(r"(^|[&?])((w|h|dpr)=[0-9.]|(fit|fm|ixlib|rect|ar)=|auto=(format|compress))")
_PICTURE_FILE = re.compile(rf"\.({'|'.join(EXTENSIONS)})\Z", re.IGNORECASE)
# Other services show these files, but this service may not be able to read them.
UNREADABLE_FILE = re.compile(r"\.(pdf|psd|ai|eps|jp2|mp4|mov|webm)\Z", re.IGNORECASE)
# The signature `s=…` in a query, which imgix's URLs and this service's own links both have.
SIGNATURE_PARAMETER = re.compile(r"(?:^|[&?])s=[\w-]{20,}(?=[&?]|\Z)", re.ASCII)


class SplitUrl(NamedTuple):
    """A URL's path, split at its signature.

    `/media/insecure/w:300/plain/a.jpg` has the prefix `/media`, the signature `insecure`, and the rest
    `w:300/plain/a.jpg`. An imgix URL has only a rest. In a Cloudinary URL, the rest is all that follows the cloud's
    name, including the signature.

    The `endpoint` stands between the prefix and the signature: imgproxy's `info/`, or a cloud's name and a slash.
    """

    dialect: str
    prefix: str
    signature: str
    rest: str
    endpoint: str = ""

    def has_signature(self, query: str) -> bool:
        if self.dialect == "cloudinary":
            return bool(self.signature)
        if self.dialect == "imgix":
            return bool(SIGNATURE_PARAMETER.search(query))
        return self.signature not in UNSIGNED


def recognised(request: LogEntry, parser: UrlParser, dialect: str | None) -> SplitUrl | None:
    """Returns the request's URL in its parts, or None if the request isn't for a picture.

    A routed request has the dialect of its route. For other requests, `dialect` applies, or is guessed if it is None.
    """
    gateway_path = routed_path(request, parser)
    if gateway_path:
        dialect = _dialect_of_route(gateway_path)

    if dialect is None:
        return _split_by_guessing(request, parser)
    if dialect == "cloudinary":
        return _split_cloudinary(request, gateway_path, parser)
    if dialect in ("imgproxy", "thumbor"):
        return _split_at_signature(request.path, dialect) or _split_at_first_segment(request.path, dialect)

    # imgix serves any file, with or without parameters.
    if request.query or gateway_path == request.path or _is_known_file(request.path):
        return _split_imgix(request.path)
    return None


def routed_path(request: LogEntry, parser: UrlParser) -> str | None:
    """Returns the path that the gateway would parse, or None if the request isn't routed."""
    if root := parser.hosts.get(request.host):
        return f"{root}{request.path[1:]}"

    dialect_roots = [prefix for prefix in PREFIXES if prefix != PREFIX]
    source_roots = [f"{PREFIX}{name}/" for name in parser.sources]
    return request.path if request.path.startswith((*dialect_roots, *source_roots)) else None


def unexpected_prefix(url: SplitUrl, request: LogEntry, parser: UrlParser) -> str:
    """Returns the part of the URL's prefix that the gateway doesn't expect, or an empty string.

    The prefix `/imgproxy/media` gives `/media`, unless IMGPROXY_PATH_PREFIX is set to that folder.
    """
    prefix = url.prefix
    if request.host not in parser.hosts:
        prefix = re.sub(rf"\A/{url.dialect}(?=/|\Z)", "", prefix)
    if url.dialect == "imgproxy" and f"{prefix}/" == f"/{parser.imgproxy.path_prefix}":
        return ""
    return prefix


def unknown_preset(url: SplitUrl, parser: UrlParser) -> str | None:
    """Returns the name of what looks like an imgproxy preset that isn't configured, or None.

    In `/insecure/thumb/plain/https://…`, that is `thumb`: it stands alone before the address, and isn't an option.
    """
    if url.dialect != "imgproxy" or url.endpoint:
        return None

    first_segment, _, address = url.rest.partition("/")
    names = first_segment.split(":")
    if names[0] in (*LONG_NAMES, "plain") or not _IMGPROXY_ADDRESS.match(address):
        return None
    return next((name for name in names if name not in parser.imgproxy.named_presets), None)


def _dialect_of_route(path: str) -> str:
    """Returns the dialect of a routed path. Each route but imgix's is named after its dialect."""
    return "imgix" if path.startswith(PREFIX) else path.split("/")[1]


def _split_by_guessing(request: LogEntry, parser: UrlParser) -> SplitUrl | None:
    """Splits a URL of an unknown dialect. The surest signs of a dialect are tried first."""
    if _CLOUDINARY_HOST.fullmatch(request.host):
        return _split_cloudinary(request, None, parser)
    if url := _split_at_signature(request.path, None):
        return url
    if _has_imgix_parameters(request.query):
        return _split_imgix(request.path)
    if _CLOUDINARY_TYPE.search(request.path):
        return _split_cloudinary(request, None, parser)
    if _is_picture(request.path):
        return _split_imgix(request.path)
    return None


def _is_picture(path: str) -> bool:
    # /favicon.ico doesn't count, because browsers ask every host for it, whether the host has one or not.
    return _PICTURE_FILE.search(path) is not None and path != "/favicon.ico"


def _is_known_file(path: str) -> bool:
    return _is_picture(path) or UNREADABLE_FILE.search(path) is not None or extension_of(path) in FILE_TYPES


def _join_as_path(segments: list[str]) -> str:
    """Joins segments to a path that begins with a slash. No segments give an empty string."""
    return "".join(f"/{segment}" for segment in segments)


# ---- imgix


def _has_imgix_parameters(query: str) -> bool:
    # Next.js's `/_next/image?url=…&w=300` has a `w` too, but isn't an imgix URL.
    is_next_js = "&url=" in f"&{query}"
    return IMGIX_PARAMETER.search(query) is not None and not is_next_js


def _split_imgix(path: str) -> SplitUrl:
    return SplitUrl("imgix", prefix="", signature="", rest=path[1:])


# ---- imgproxy and thumbor


def _split_at_signature(path: str, dialect: str | None) -> SplitUrl | None:
    """Splits the path at the first segment that looks like a signature, or like imgproxy's `info`."""
    segments = path[1:].split("/", _MAX_PREFIX_FOLDERS + 1)
    for position, segment in enumerate(segments[:-1]):
        rest = "/".join(segments[position + 1 :])

        if _is_info_endpoint(segment, rest, dialect):
            signature, _, rest = rest.partition("/")
            return SplitUrl("imgproxy", _join_as_path(segments[:position]), signature, rest, endpoint=INFO)

        if guessed_dialect := _dialect_of_signature(segment, rest):
            return SplitUrl(dialect or guessed_dialect, _join_as_path(segments[:position]), segment, rest)
    return None


def _split_at_first_segment(path: str, dialect: str) -> SplitUrl | None:
    """Splits a path of a known dialect in which no segment looks like a signature, taking the first as one."""
    first_segment = path[1:].partition("/")[0]
    prefix = f"/{dialect}" if first_segment == dialect else ""
    signature, _, rest = path.removeprefix(prefix)[1:].partition("/")

    has_options = ":" in rest
    if rest and (has_options or _is_picture(path)):
        return SplitUrl(dialect, prefix, signature, rest)
    return None


def _is_info_endpoint(segment: str, rest: str, dialect: str | None) -> bool:
    if f"{segment}/" != INFO:
        return False
    if dialect is None:
        return _INFO_PATH.match(rest) is not None
    return dialect == "imgproxy"


def _dialect_of_signature(segment: str, rest: str) -> str | None:
    """Returns the dialect in which this segment would be the signature of `rest`, if there is such a dialect."""
    if _THUMBOR_SIGNATURE.fullmatch(segment):
        return "thumbor"

    # imgproxy and thumbor both have an option `trim`, so a leading one is skipped and the next segment decides.
    rest = _LEADING_TRIM.sub("", rest)
    if _begins_with_imgproxy_option(rest) or _IMGPROXY_ADDRESS.match(rest):
        return "imgproxy"
    if segment == "insecure" or _IMGPROXY_SIGNATURE.fullmatch(segment):
        return "imgproxy"
    if segment == "_" and rest.startswith("plain/"):
        return "imgproxy"

    # imgproxy accepts `unsafe` too, so this sign comes last.
    return "thumbor" if segment == "unsafe" else None


def _begins_with_imgproxy_option(rest: str) -> bool:
    option = _FIRST_OPTION.match(rest)
    return option is not None and option[1] in LONG_NAMES


# ---- Cloudinary


def _split_cloudinary(request: LogEntry, gateway_path: str | None, parser: UrlParser) -> SplitUrl | None:
    """Splits the path after the cloud's name. Returns None for a call of the API, or if nothing follows the name.

    `/demo/image/upload/cat.jpg` has the endpoint `demo/` and the rest `image/upload/cat.jpg`.
    """
    path = gateway_path.removeprefix(CLOUDINARY) if gateway_path else request.path[1:]
    segments = path.split("/", _MAX_PREFIX_FOLDERS + 1)
    if segments[0] == API_VERSION:
        return None

    start = _index_after_cloud_name(segments, request.host, is_routed=bool(gateway_path))
    rest = "/".join(segments[start:])
    if not rest:
        return None

    if start > 0:
        prefix = _join_as_path(segments[: start - 1])
        cloud_name = segments[start - 1]
    else:  # On a customer's own host, the path lacks the cloud's name.
        prefix = ""
        cloud_name = _cloud_in_host(request.host) or next(iter(parser.clouds), "CLOUD")
    return SplitUrl("cloudinary", prefix, _cloudinary_signature(rest), rest, endpoint=f"{cloud_name}/")


def _index_after_cloud_name(segments: list[str], host: str, *, is_routed: bool) -> int:
    """Returns the position of the first segment after the cloud's name, or 0 if the path lacks that name."""
    if _cloud_in_host(host):
        return 0
    if is_routed or _CLOUDINARY_HOST.fullmatch(host):
        return 1
    for position in range(len(segments)):
        if _CLOUDINARY_TYPE.match(_join_as_path(segments[position:])):
            return position
    return 1


def _cloud_in_host(host: str) -> str | None:
    """Returns `demo` for the host `demo-res.cloudinary.com`."""
    found = _CLOUDINARY_HOST.fullmatch(host)
    return found["cloud"] if found else None


def _cloudinary_signature(rest: str) -> str:
    """Returns the signature, or an empty string. At most two segments precede it, as in `image/upload/s--…--`."""
    leading_segments = rest.split("/", 3)[:3]
    return next((segment for segment in leading_segments if SIGNATURE.fullmatch(segment)), "")
