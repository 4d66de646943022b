"""Takes the redacted picture for `hide` from a file that the user has edited, and gives with --file."""

import hashlib
from dataclasses import replace
from pathlib import Path

from cli.messages import RequestFailed, WrongUsage, printable
from cli.pictures.hide.extra_pictures import without_extra_pictures
from cli.pictures.hide.redacted import RedactedPicture, lost_renditions
from cli.pictures.hide.tiff_pages import only_pages
from common.domain.visibility.hiding import PARTS
from common.formats import Format, Limits
from common.formats.check_upload import inspect, measured_format, recognize
from image_processor_client import AsyncClient
from image_processor_client.resources import Image

# A box that is drawn in a document or video leaves the text, layer or track beneath it in the file.
LAYERED_FORMATS = (Format.PDF, Format.SVG, Format.MOV, Format.MP4, Format.WEBM, Format.MKV)
MAX_FILE_BYTES = 1024**3
MAX_SUFFIX_CHARACTERS = 10


class FileEdit:
    """An edit that the user has made in a file.

    The file is read only once, so that it can't change between the user's approval and the upload.

    Raises WrongUsage, RequestFailed, UnsupportedMedia and TooLarge.
    """

    def __init__(self, path: Path, limits: Limits) -> None:
        try:
            if not path.is_file() or not 0 < path.stat().st_size <= MAX_FILE_BYTES:
                raise WrongUsage(f"--file: {printable(path)} must be a file of 1 byte to 1 GiB")
            content = path.read_bytes()
        except OSError as error:
            raise WrongUsage(f"--file: {error}") from None
        self.identity = hashlib.sha256(content).hexdigest()
        self._limits = limits
        file_format = recognize(content)
        if file_format in LAYERED_FORMATS:
            raise RequestFailed(
                f"--file is refused, because its format is {file_format.name}, which can keep content under a drawn "
                "box. Export it as a PNG, JPEG or WebP, or as a TIFF if it has several pages, and give that. "
                "Or name the area with STEPS."
            )
        # Only a worker can measure some formats. `redact` refuses those later, so their size may stay unknown.
        header = None if measured_format(content) else inspect(content, limits)
        self._size = header.upright_size if header else None
        self.pages = (header.pages if header else None) or 1
        self._redacted = RedactedPicture(content, path.suffix[:MAX_SUFFIX_CHARACTERS], pages=self.pages)

    async def redact(self, _: AsyncClient, image: Image) -> RedactedPicture:
        """Returns the edited file without its extra pictures.

        Raises RequestFailed if the file is unedited, may keep an extra picture, or has a size that would uncover an
        area that a rendition hides.
        """
        if self.identity == image["sha256"]:
            raise RequestFailed(
                "--file is the same file as the original, so it hides nothing more. Give the edited copy."
            )
        lost = lost_renditions(image, self._redacted)
        has_redaction = any(
            PARTS.intersection(each["hides"]) for name, each in image["renditions"].items() if name not in lost
        )
        if has_redaction and self._size not in (None, (image["width"], image["height"])):
            raise RequestFailed(
                f"A rendition has a redact, so the file must keep the size {image['width']}x{image['height']}."
            )
        clean = only_pages if self.pages > 1 else without_extra_pictures
        return replace(self._redacted, content=clean(self._redacted.content, self._limits))

    def covers_redactions_of(self, _: Image) -> bool:
        """Returns False, because nobody can tell what the user has painted over."""
        return False

    def losses(self, _: Image) -> list[str]:
        """Returns what the image loses by being replaced with the file, as phrases for the user."""
        return [
            "any frames that your file lacks",
            (
                "your file's thumbnails, other embedded pictures and videos, "
                "and metadata, except orientation and colour profile"
            ),
        ]
