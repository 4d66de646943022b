"""Finds a URL's *shape*: the URL with a blank in place of each part that can't change its verdict.

For example, `/2024/05/cat.jpg?w=300` and `/2025/11/dog.jpg?w=300` have the shape `/0q7z/0q7z/0q7z.jpg?w=300`. A log has
millions of URLs but few shapes, so the command judges each shape only once.
"""

import re
from base64 import urlsafe_b64decode
from contextlib import suppress
from urllib.parse import unquote

from cli.moving.check_urls.access_log import LogEntry
from cli.moving.check_urls.recognise import SplitUrl
from common.domain.base64url import to_base64url
from common.domain.images.label_checks import LONGEST_KEY
from common.domain.sources.source import Source, normalize_for_matching
from common.formats import EXTENSIONS
from gateway.dialects.url_parser import UrlParser

# The blanks are odd texts that no setting or message contains, so a blank in a verdict is easy to detect. A
# Cloudinary version has a blank of its own, because it must still parse as a version.
BLANK = "0q7z"
_BLANK_VERSION = "v709070907090"
# A plain file name, such as `cat.jpg`, or imgproxy's `cat.jpg@webp`.
_PICTURE_NAME = re.compile(rf"[\w-]+(?P<extension>\.(?i:{'|'.join(EXTENSIONS)})(?:@\w+)?)", re.ASCII)
# A folder that is a date, a hash or an id, such as `2024` or `3f-a9`. Segments that matter never match, because each
# has another character: Cloudinary's `w_300` and `v12`, and thumbor's `300x200`.
_NUMBERED_FOLDER = re.compile(r"[0-9A-Fa-f-]*[0-9][0-9A-Fa-f-]*")
_VERSION = re.compile(r"v[0-9]{1,12}")
# An imgproxy path whose address is in base64, in which "http" becomes "aHR0c".
_BASE64_PATH = re.compile(r"(?P<options>.*/)(?P<address>aHR0c[\w-]+)(?P<extension>\.\w+)?", re.ASCII)


class Shapes:
    """Finds the shapes of URLs under the operator's settings."""

    def __init__(self, parser: UrlParser) -> None:
        self._parser = parser
        sources = parser.sources.values()
        paths = [path for source in sources for path in _configured_paths(source)]

        # A name that occurs in the settings may decide which source has a file, so it is never blanked.
        self._configured_names = {name for path in paths for name in normalize_for_matching(unquote(path)).split("/")}
        # A key prefix may end within a name, as `photos/2024-` does.
        partial_names = {normalize_for_matching(source.key_prefix).rpartition("/")[2] for source in sources}
        self._configured_name_prefixes = tuple(partial_names - {""})

        # A URL beyond this length may exceed the limit of an image key. It isn't blanked, because blanks could make it
        # short enough to pass.
        self._max_length = LONGEST_KEY - max(map(len, paths), default=0) - len(parser.imgproxy.base_url)

    def of(self, url: SplitUrl, request: LogEntry) -> tuple[SplitUrl, LogEntry]:
        """Returns the URL and its request with blanks, or both unchanged if every part may affect the verdict."""
        is_too_long = len(request.path) + len(request.query) > self._max_length
        if is_too_long or not request.path.endswith(url.rest):
            return url, request

        before_rest = request.path.removesuffix(url.rest)
        signature = url.signature
        if url.has_signature(request.query):
            if self._checks_signatures(url.dialect):  # Any blank would make a valid signature wrong.
                return url, request
            before_rest = before_rest.removesuffix(f"{signature}/") + f"{BLANK}/"
            signature = BLANK

        rest = self._blank_imgproxy(url.rest) if url.dialect == "imgproxy" else self._blank_path(url.rest, url.dialect)
        blanked_url = SplitUrl(url.dialect, url.prefix, signature, rest, url.endpoint)
        return blanked_url, LogEntry(request.host, before_rest + rest, request.query)

    def _checks_signatures(self, dialect: str) -> bool:
        """Returns whether the judge may verify this dialect's signatures. Without a key, it assumes they are right."""
        if dialect == "imgproxy":
            return bool(self._parser.imgproxy.keys)
        if dialect == "thumbor":
            return bool(self._parser.thumbor.key)
        return True

    def _blank_imgproxy(self, rest: str) -> str:
        """Blanks the picture's address, which follows the options in plain text or in base64."""
        path = f"/{rest}"
        options, plain_marker, address = path.partition("/plain/")
        if plain_marker and self._has_only_options(options):
            blanked = self._blank_path(address, "imgproxy")
            return f"{options}/plain/{blanked}".removeprefix("/")

        parts = _BASE64_PATH.fullmatch(path)
        if parts and self._has_only_options(parts["options"]):
            with suppress(ValueError):
                address = urlsafe_b64decode(f"{parts['address']}==").decode()
                blanked = to_base64url(self._blank_path(address, "imgproxy").encode())
                return f"{parts['options']}{blanked}{parts['extension'] or ''}".removeprefix("/")
        return rest

    def _has_only_options(self, path: str) -> bool:
        """Whether each segment is an option or a preset. imgproxy reads any other as the start of the address."""
        presets = self._parser.imgproxy.named_presets
        return all(":" in segment or segment in presets for segment in path.split("/") if segment)

    def _blank_path(self, path: str, dialect: str) -> str:
        """Blanks a picture's file name and its numbered folders."""
        *folders, name = path.split("/")
        picture = _PICTURE_NAME.fullmatch(name)
        if not picture or "%" in path:
            return path

        # thumbor's filters may hold a path, as in `watermark(2024/logo.png)`. Only the folders after the last closing
        # parenthesis belong to the picture.
        first_folder = path.count("/", 0, path.rfind(")") + 1)
        for position in range(first_folder, len(folders)):
            folders[position] = self._blank_folder(folders[position], dialect)

        if not self._is_configured(name):
            name = BLANK + picture["extension"]
        return "/".join([*folders, name])

    def _blank_folder(self, folder: str, dialect: str) -> str:
        if _NUMBERED_FOLDER.fullmatch(folder):
            blank = BLANK
        elif dialect == "cloudinary" and _VERSION.fullmatch(folder):
            blank = _BLANK_VERSION
        else:
            return folder
        return folder if self._is_configured(folder) else blank

    def _is_configured(self, name: str) -> bool:
        """Returns whether the sources' settings mention this file or folder name, so that it must not be blanked."""
        name = name.lower()
        return name in self._configured_names or name.startswith(self._configured_name_prefixes)


def _configured_paths(source: Source) -> list[str]:
    """Returns the names, addresses and folders that a source's settings mention."""
    paths = [source.name, source.origin or "", source.key_prefix, *source.aliases, *source.private_paths]
    if source.cloud:
        paths += source.cloud.foreign_paths
    return paths
