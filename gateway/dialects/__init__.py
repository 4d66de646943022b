"""The types that all dialects share.

A dialect is one service's way to write a picture's URL: imgix's parameters, which are also ours, or the paths of
imgproxy, thumbor and Cloudinary. Each dialect has a `parse` that does no I/O and returns a `UrlOptions`. It raises
InvalidParameter for every mistake that can be found without looking at the picture.

A *description* is a JSON or a text about a picture, which a URL can ask for in place of the picture. A *source* is a
place where originals lie, such as a bucket. Its `defaults`, `files` and `max_age` are fields of its settings.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from typing import NamedTuple, Self

from common.domain.images.image import Upload
from common.domain.processings.processing import Processing
from common.domain.sources.optimizations import Optimizations
from common.domain.steps.arguments import Point
from common.domain.visibility.hiding import Binding
from common.domain.visibility.viewers import Viewed
from common.formats import Format, Size
from gateway.dialects.notes import Note
from gateway.dialects.thumbnail import Thumbnail
from gateway.dialects.watermarks import Mark

Json = dict[str, object]
# How many texts of options each dialect remembers.
CACHED_OPTIONS = 256
_NO_THUMBNAIL = Thumbnail([], b"")


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """The facts about a picture that a description may contain.

    Anybody with the URL can read them, so they include no name, tag or metadata. `placeholder`, `orientation` and
    `thumbnail` are filled in only if the `Description` asks for them.

    Attributes:
        size: The size of the upright picture.
        result_size: Returns the size of the picture that the URL would show without the description.
        placeholder: The mean colour and the ThumbHash.
        orientation: EXIF's orientation, from 1 to 8.
        thumbnail: A small copy of the picture.
    """

    kind: Format
    size: Size
    size_bytes: int
    frames: int
    pages: int | None
    focus: Point | None
    placeholder: tuple[str, str] | None
    result_size: Callable[[], Size]
    orientation: int = 1
    thumbnail: Thumbnail = _NO_THUMBNAIL


class Description(NamedTuple):
    """How a dialect writes its description, as JSON or as text, and which facts it needs that take extra work."""

    write: Callable[[Facts], Json | str]
    needs_placeholder: bool = False
    needs_orientation: bool = False
    thumbnail_side: int = 0  # 0 if it needs no pixels
    page: int | None = None  # of a document
    second: Decimal | None = None  # of a video


@dataclass(frozen=True, slots=True)
class Original:
    """The properties of a picture that a dialect needs to make its steps.

    Attributes:
        size: The size of the upright picture.
        focus: The point that a crop keeps if the URL names no position.
        is_photo: The picture is a WebP or an AVIF that may be sent as a JPEG to a client that accepts neither.
        orientation: EXIF's orientation if the URL wants it undone, and otherwise 1.
        duration: The length of a video, in seconds.
        bindings: What the image's own renditions hide from its path.
        pages: The number of pages of a PDF or a TIFF, if they have been counted.
    """

    kind: Format
    size: Size
    frames: int = 1
    focus: Point | None = None
    is_photo: bool = False
    orientation: int = 1
    duration: float | None = None
    bindings: tuple[Binding, ...] = ()
    pages: int | None = None

    @property
    def may_be_document(self) -> bool:
        """Whether it has pages to choose from, or may have because they haven't been counted."""
        return self.kind.has_pages and (self.pages is None or self.kind.document_pages(self.pages) is not None)

    @classmethod
    def of(cls, image: Viewed, orientation: int = 1) -> Self:
        """Returns the original of a picture that somebody will get."""
        return cls.of_file(image, image.standing.bindings, orientation)

    @classmethod
    def of_file(cls, upload: Upload | Viewed, bindings: tuple[Binding, ...] = (), orientation: int = 1) -> Self:
        """Returns the original for a question about sizes or formats. By default, it hides nothing."""
        return cls(
            Format(upload.content_type),
            (upload.width, upload.height),
            max(1, upload.frames),
            upload.focus,
            orientation=orientation,
            duration=upload.duration,
            bindings=bindings,
            pages=upload.pages,
        )


class Rights(NamedTuple):
    """Says which limits apply to a URL if it has no signature.

    By default, unsigned_steps.py limits its steps, and unsigned_sizes.py limits its sizes.

    Attributes:
        is_preset: Only the operator's presets say what is made, so the URL may have any step and any size.
        steps_are_checked: The URL's own steps have passed the check, and the rest come from the source's `defaults`.
        passes_presets_only: The URL chooses a preset, and adds only options that PRESETS_ONLY allows.
        signed_only: The URL's options that need a signature, whatever steps they lead to.
    """

    is_preset: bool = False
    steps_are_checked: bool = False
    passes_presets_only: bool = False
    signed_only: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class UrlOptions:
    """The options of a URL, in a form that is the same for all dialects.

    The URLs of a site's pictures differ mostly in their files. So each dialect remembers what an options' text means,
    and options that come from the same text are equal, whatever their `address`.
    """

    # The picture

    processing: Callable[[Original], Processing]
    """Returns the steps for an original. It may raise InvalidProcessing or InvalidParameter."""
    address: str = field(default="", compare=False)
    """The original's percent-encoded URL. It is empty if the URL names a path in a source."""
    fallback: str | None = None
    """The picture to show if the original is missing: a path in the same source, or for imgproxy an address."""
    page: int = 1
    """The page of a document. `processing` needs the size of this page."""
    as_stored: bool = False
    """Whether the steps are meant for the pixels as the file has them, without EXIF's orientation."""
    marks: tuple[Mark, ...] = ()
    """The watermarks, which `with_marks` adds to the steps."""
    has_default_steps: bool = False
    """Whether the processing ends with the `steps` of the source's `defaults`."""

    # The choices that the URL leaves to the service

    auto_formats: frozenset[Format] = frozenset()
    """The formats that a client gets if it accepts them. Other clients get the processing's format."""
    look: int | None = None
    """A visual quality, given on JPEG's scale. For example, a `look` of 80 gives an AVIF the quality 62."""
    optimizations: Optimizations = Optimizations.NONE
    """The ways in which the worker may make the file smaller."""
    lossless_webp: bool = False
    """Whether a result in WebP must be lossless."""
    may_send_svg: bool = False
    """Whether an SVG that is only scaled is sent as a cleaned file."""

    # Responses other than a picture

    is_file: bool = False
    """Whether the URL asks for one of the source's `files`, unchanged. Only the address and the headers then apply."""
    description: Description | None = None
    """The description that the URL asks for in place of the picture."""

    # The response's headers

    expires_at: datetime | None = None
    max_age_seconds: int | None = None
    """How long caches may keep the picture. None stands for the source's `max_age`."""
    filename: str | None = None
    """The name to save the picture under."""
    is_attachment: bool = False
    """Whether browsers save the picture instead of showing it."""
    uses_original_filename: bool = False
    """Whether a response without a `filename` is named after the original's file."""

    # The limits without a signature

    rights: Rights = field(default_factory=Rights)
    enlarges: bool = False
    """Whether the URL explicitly asks to enlarge. An unsigned URL may then enlarge a picture up to a megapixel."""

    # Remarks for the URL's author

    ignored: tuple[Note, ...] = ()
    """The options that the other service acts on and this service doesn't."""
    slips: tuple[str, ...] = ()
    """The names of parameters that are probably mistakes: they have no effect here or at the other service."""
