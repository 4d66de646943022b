"""The picture that a render process decoded last, and the document that it read last.

worker/imaging/shared_decode.py decides which pictures are worth keeping.
"""

from collections.abc import Callable
from typing import Any

from common.formats.tiff_pages import KeptDocument
from worker.pool.known_heads import KnownHeads


class LastPicture:
    """Holds at most one picture, with its file.

    Comparing files is exact, and faster than hashing them. `heads` stay when the picture is forgotten.
    """

    def __init__(self) -> None:
        self._kept: tuple[bytes, bool, Any] | None = None
        self._is_used = False
        self.document: KeptDocument | None = None
        self._document_sha256 = ""
        self.heads = KnownHeads()

    def keep_document(self, sha256: str, read: Callable[[], bytes]) -> KeptDocument | None:
        """Returns the document of the next render, or None without a hash. Calls `read`, unless it is the last one."""
        if self.document is None or sha256 != self._document_sha256:
            self.document = None  # before there is another one
            self.document = KeptDocument(read()) if sha256 else None
            self._document_sha256 = sha256
        return self.document

    def decoded[Picture](self, data: bytes, decode: Callable[[], Picture], *, is_p3: bool) -> Picture:
        """Returns the kept picture if it has this file and gamut, and otherwise calls `decode`.

        Nobody may change the picture.

        Only a render's first picture is kept, because the render holds that one in memory anyway.
        """
        if self._kept and self._kept[:2] == (data, is_p3):
            picture: Picture = self._kept[2]
        elif self._is_used:
            return decode()
        else:
            self._kept = None  # before there is another one
            picture = decode()
        self._kept = (data, is_p3, picture)
        self._is_used = True
        return picture

    def end_render(self) -> None:
        """Forgets the picture unless the render has used it."""
        if not self._is_used:
            self._kept = None
        self._is_used = False

    def forget_unless(self, data: bytes) -> None:
        if self._kept and self._kept[0] != data:
            self._kept = None

    def forget(self) -> None:
        self._kept = None
        self.document = None
