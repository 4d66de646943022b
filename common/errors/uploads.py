"""Uploads that can't be accepted."""

from common.errors.base import ImageProcessorError


class UnsupportedMedia(ImageProcessorError):
    """Not an image of an allowed format.

    `needs_opt_in`: the source's field that would allow it. `before_list`: `detail` without its list of the allowed
    formats.
    """

    def __init__(self, detail: str, *, needs_opt_in: str | None = None, before_list: str | None = None) -> None:
        super().__init__(detail)
        self.needs_opt_in = needs_opt_in
        self.before_list = before_list


class NotUploaded(ImageProcessorError):
    """A direct upload that was completed before its file was there."""


class IdempotencyMismatch(ImageProcessorError):
    """A key that was used for another upload."""


class FileTrashed(ImageProcessorError):
    """An upload with `respect_trash` whose file its owner has closed."""


class FileHidden(ImageProcessorError):
    """An upload, a restore or a move that could show a hidden area again."""


class KeyTaken(ImageProcessorError):
    """The owner has another file under this key, or the same file with other steps."""

    def __init__(self, image_id: object, detail: str | None = None) -> None:
        super().__init__(
            detail
            or f"The image {image_id} has this key, and other bytes. Send replace=true to replace it, "
            "or choose another key."
        )


class WouldUncover(KeyTaken):
    """The image that has this key redacts something, and the picture that is to take its place doesn't."""
