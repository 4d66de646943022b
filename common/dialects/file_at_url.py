"""Finds the file that a whole URL shows, in any dialect and on any of the service's hosts.

It checks a signature only before it decrypts an address.
"""

from functools import partial
from urllib.parse import urlsplit

from common.dialects import cloudinary, imgproxy, thumbor
from common.dialects.imgix.url import proxied_address
from common.dialects.imgproxy.info import INFO
from common.dialects.url_parser import CLOUDINARY, IMGPROXY, PREFIXES, THUMBOR, UNSIGNED, UrlParser
from common.domain.sources.source import NO_PICTURE, PREFIX, SourcePath, path_in
from common.domain.sources.source_addresses import locate
from common.errors import InvalidParameter, InvalidPath


def file_at(parser: UrlParser, url: str, base_url: str) -> SourcePath:
    """Returns the file of a URL, or of a path alone.

    `base_url`: the service's, which may have a path.

    Raises ImageNotFound if the URL is no source's, and InvalidParameter or InvalidLink if it can't be read.
    """
    path = _gateway_path(parser, url, base_url)
    sources = parser.sources
    if path.startswith(PREFIX):
        name, _, within = path.removeprefix(PREFIX).partition("/")
        if not within.rpartition("/")[2]:
            raise InvalidParameter(
                "url", "names no file. A purge takes no wildcard and no folder, so purge each picture by its own URL"
            )
        if (named := sources.get(name)) is None:
            raise InvalidPath(NO_PICTURE)
        if address := proxied_address(within):
            return locate([named, *(each for each in sources.values() if each is not named)], address, is_signed=True)
        return path_in(named, within)
    if path.startswith(CLOUDINARY):
        return parser.cloud_file(cloudinary.split(path.removeprefix(CLOUDINARY)))
    if path.startswith(IMGPROXY):
        within = path.removeprefix(IMGPROXY).removeprefix(parser.imgproxy.path_prefix)
        read = imgproxy.parse_info if within.startswith(INFO) else partial(imgproxy.parse, is_listed=parser.lists)
        signature, _, rest = within.removeprefix(INFO).partition("/")
        options = read(
            f"/{rest}", parser.imgproxy, may_decrypt=imgproxy.is_signed(parser.imgproxy, signature, f"/{rest}")
        )
    elif path.startswith(THUMBOR):
        signature, _, rest = path.removeprefix(THUMBOR).partition("/")
        options = thumbor.parse(rest, parser.thumbor)
    else:
        raise InvalidPath(NO_PICTURE)
    found = locate(sources.values(), options.address, is_signed=True)
    is_unsigned = signature in UNSIGNED or (path.startswith(IMGPROXY) and not parser.imgproxy.keys)
    return found if options.is_file else parser.protected(found, is_signed=not is_unsigned)


def _gateway_path(parser: UrlParser, url: str, base_url: str) -> str:
    """Returns the path as it is on the gateway's own host.

    Any unknown host counts as that one, because it may be a CDN's.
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
    is_at_root = not path.startswith(PREFIXES) and parser.imgproxy_shape.match(path)
    return IMGPROXY + path.removeprefix("/") if is_at_root else path
