"""Decides what a request by path tries next after an error: the same picture again, or a fallback."""

import time
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from common import errors
from common.domain.images.window import earliest
from common.domain.sources.source import SourcePath
from gateway.dialects.url_parser import ParsedRequest
from gateway.sources.records import PathImage
from gateway.sources.send_file import with_advice_on_files


class NeededFile(NamedTuple):
    """The picture's image or a watermark, whose file is lost or damaged."""

    image: PathImage
    is_watermark: bool


class FileNeeded(Exception):
    """The origin must be asked again for a file."""

    def __init__(self, file: NeededFile) -> None:
        self.file = file


class Attempt:
    """What a request currently tries: the options of `request`, on the image at `path`.

    Both are the URL's own at first. A fallback has another path, and may have other options.

    Attributes:
        url: The request as the visitor sent it.
        began: When the attempt turned to this path, by the gateway's clock.
        needed: The file to fetch again before the picture is tried.
        refetched_ids: The images whose files were fetched again.
        unusable_ids: The refetched images whose origin now has a file that can't be used.
        is_missing: The URL's own picture is missing, so a fallback is tried.
        is_fallback: That fallback is the source's, and not one that the URL names.
        is_cacheable: False if the missing picture may be back in a moment.
        missing_until: When a picture that was missing in this attempt becomes public, if that is known.
    """

    def __init__(self, url: ParsedRequest) -> None:
        self.url = url
        self.needed: NeededFile | None = None
        self.missing_until: datetime | None = None
        self._has_lost_variant = False
        self._start()

    def advance(self, error: Exception) -> None:
        """Turns this into the next attempt. Raises the visitor's error if there is none."""
        if isinstance(error, errors.FileLost | errors.FileWithheld | errors.OriginalDeleted):
            self.is_cacheable = False
        if isinstance(error, errors.NotYetPublic):
            self.missing_until = earliest(self.missing_until, error.public_from)

        if isinstance(error, FileNeeded):
            self.needed = error.file
        elif isinstance(error, errors.VariantLost) and not self._has_lost_variant:
            self._has_lost_variant = True
            self._start()
        elif isinstance(error, errors.ImageNotFound | errors.OriginalDeleted):
            self._fall_back(error)
        elif isinstance(error, errors.UnsupportedMedia | errors.TooLarge):
            raise with_advice_on_files(self.url.source_path, error) from None
        else:
            raise error

    def _start(self) -> None:
        self.is_missing = False
        self.is_fallback = False
        self.is_cacheable = True
        self.missing_until = None
        self._turn_to(self.url, self.url.source_path, self.url.version)

    def _fall_back(self, error: errors.ImageNotFound | errors.OriginalDeleted) -> None:
        """Turns to the URL's fallback, and after that to the source's. Raises the error if neither is left."""
        url = self.url
        if url.fallback and not self.is_missing:
            self._turn_to(url.fallback, url.fallback.source_path)
        elif url.source.fallback is not None and not self.is_fallback:
            self.is_fallback = True
            self._turn_to(url, SourcePath(url.source, url.source.fallback))
        elif self.missing_until and isinstance(error, errors.ImageNotFound):
            raise errors.NotYetPublic(error.detail, self.missing_until)
        else:
            raise error
        self.is_missing = True

    def _turn_to(self, request: ParsedRequest, path: SourcePath, version: str = "") -> None:
        self.request = request
        self.path = path
        self.version = version
        self.began = time.time()
        self.needed = None
        self.refetched_ids: set[UUID] = set()
        self.unusable_ids: set[UUID] = set()
