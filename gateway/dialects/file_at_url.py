"""Finds the file that a whole URL shows, in any dialect and on any of the service's hosts.

It checks a signature only before it decrypts an address.
"""

from urllib.parse import urlsplit

from common.domain.sources.source import NO_PICTURE, PREFIX, SourcePath, path_in
from common.domain.sources.source_addresses import locate
from common.errors import InvalidParameter, InvalidPath
from gateway.dialects import UrlOptions, cloudinary, imgproxy, thumbor
from gateway.dialects.imgix.url import proxied_address
from gateway.dialects.url_parser import CLOUDINARY, IMGPROXY, PREFIXES, THUMBOR, UNSIGNED, UrlParser


def file_at(parser: UrlParser, url: str, base_url: str) -> SourcePath:
    """Returns the file of a URL, or of a path alone.

    `base_url`: the service's, which may have a path.

    Raises ImageNotFound if the URL is no source's, and InvalidParameter or InvalidLink if it can't be read.
    """
    path = _gateway_path(parser, url, base_url)
    if path.startswith(PREFIX):
        return _imgix_file(parser, path)
    if path.startswith(CLOUDINARY):
        return parser.cloud_file(cloudinary.split(path.removeprefix(CLOUDINARY)))
    if path.startswith(IMGPROXY):
        return _imgproxy_file(parser, path)
    if path.startswith(THUMBOR):
        signature, _, rest = path.removeprefix(THUMBOR).partition("/")
        return _file_at_address(parser, thumbor.parse(rest, parser.thumbor), is_signed=signature not in UNSIGNED)
    raise InvalidPath(NO_PICTURE)


def _imgix_file(parser: UrlParser, path: str) -> SourcePath:
    name, _, within = path.removeprefix(PREFIX).partition("/")
    if not within or within.endswith("/"):
        raise InvalidParameter(
            "url", "names no file. A purge takes no wildcard and no folder, so purge each picture by its own URL"
        )
    source = parser.sources.get(name)
    if source is None:
        raise InvalidPath(NO_PICTURE)
    if address := proxied_address(within):
        return locate(parser.sources_beginning_with(source), address, is_signed=True)
    return path_in(source, within)


def _imgproxy_file(parser: UrlParser, path: str) -> SourcePath:
    parts = parser.split_imgproxy(path)
    may_decrypt = imgproxy.is_valid_signature(parser.imgproxy, parts.signature, parts.rest)
    if parts.is_info:
        options = imgproxy.parse_info(parts.rest, parser.imgproxy, may_decrypt=may_decrypt)
    else:
        options = imgproxy.parse(parts.rest, parser.imgproxy, is_listed=parser.is_listed_file, may_decrypt=may_decrypt)
    return _file_at_address(parser, options, is_signed=parser.claims_imgproxy_signature(parts))


def _file_at_address(parser: UrlParser, options: UrlOptions, *, is_signed: bool) -> SourcePath:
    found = locate(parser.sources.values(), options.address, is_signed=True)
    return found if options.is_file else parser.in_protected_twin(found, is_signed=is_signed)


def _gateway_path(parser: UrlParser, url: str, base_url: str) -> str:
    """Returns the path as it is on the gateway's own host.

    Any unknown host counts as the gateway's, because it may be a CDN's.
    """
    try:
        parts = urlsplit(url)
    except ValueError:
        parts = None
    if parts is None or parts.scheme not in ("", "http", "https") or not parts.path.startswith("/"):
        raise InvalidParameter(
            "url", "must be a picture's whole URL, as in https://images.example.com/s/shop/shoes/red.jpg"
        )
    if root := parser.hosts.get((parts.hostname or "").removesuffix(".")):
        return root + parts.path.removeprefix("/")
    below = urlsplit(base_url).path.rstrip("/")
    path = parts.path.removeprefix(below) if parts.path.startswith(f"{below}/") else parts.path
    is_at_root = not path.startswith(PREFIXES) and parser.imgproxy_path_pattern.match(path)
    return IMGPROXY + path.removeprefix("/") if is_at_root else path
