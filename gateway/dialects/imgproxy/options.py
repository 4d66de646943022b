"""The values that the options of an imgproxy URL set.

A URL may chain several *pipelines* with `-`, as in `w:300/-/bl:2`. Each pipeline works on the result of the previous
one, and has its own `Options`.
"""

from copy import copy
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from common.domain.steps import Overlay
from common.formats import Format, Size
from gateway.dialects import Rights
from gateway.dialects.imgproxy.gravity import Gravity

# A blur or a sharpening with a smaller sigma has no visible effect, so it gets no step.
LEAST_BLUR = 0.1
LEAST_SHARPEN = 0.5

# These fields apply to the whole URL, so each pipeline inherits them from the previous one.
_INHERITED_FIELDS = (
    "auto_rotate",
    "background",
    "background_alpha",
    "format",
    "picks_best",
    "quality",
    "format_qualities",
    "max_bytes",
    "autoquality_bytes",
    "autoquality_maximum",
    "is_still",
    "keeps_gamut",
    "max_animation_frames",
    "page",
    "second",
    "expires_at",
    "filename",
    "is_attachment",
    "fallback",
)


class Margins(NamedTuple):
    """The pixels that are added on each side of a picture."""

    top: int
    right: int
    bottom: int
    left: int


NO_MARGINS = Margins(0, 0, 0, 0)


class Area(NamedTuple):
    """A rectangle, in fractions of the picture's width and height."""

    left: float
    top: float
    width: float
    height: float


@dataclass(slots=True, kw_only=True)
class Options:
    """The options of one pipeline.

    A number that is 0 wasn't asked for. Sides and gravities refer to the picture after it is rotated and flipped.
    Colours are RRGGBB. Intensities and opacities go from 0 to 1.
    """

    # Size
    resizing_type: str = "fit"
    width: int = 0
    height: int = 0
    min_width: int = 0
    min_height: int = 0
    max_result_dimension: int = 0
    zoom_x: float = 1
    zoom_y: float = 1
    dpr: float = 1
    enlarge: bool = False

    # Crop and trim
    gravity: Gravity | None = None
    crop_width: float = 0  # pixels, or a fraction if it is below 1
    crop_height: float = 0
    crop_gravity: Gravity | None = None
    crop_ratio: float = 0
    enlarges_crop: bool = False  # the crop reaches its ratio by growing instead of shrinking
    trim: float | None = None  # the colour threshold; None if the picture isn't trimmed
    trim_colour: str | None = None
    trim_equal_x: bool = False
    trim_equal_y: bool = False

    # Canvas
    extend: bool = False
    extend_gravity: Gravity = field(default_factory=Gravity)
    extend_aspect_ratio: bool = False
    aspect_gravity: Gravity = field(default_factory=Gravity)
    padding: Margins = NO_MARGINS

    # Orientation
    auto_rotate: bool = True
    rotate: int = 0  # degrees clockwise
    mirror: bool = False  # swaps left and right
    flip: bool = False  # swaps top and bottom

    # Filters and colours
    blur: float = 0
    sharpen: float = 0
    pixelate: int = 0
    hidden_areas: tuple[Area, ...] = ()
    hides_faces: bool = False
    brightness: int = 0
    contrast: float = 1
    saturation: float = 1
    monochrome_intensity: float = 0
    monochrome_colour: str = "b3b3b3"
    duotone_intensity: float = 0
    duotone_dark: str = "000000"
    duotone_light: str = "ffffff"
    colorize: Overlay | None = None
    gradient: Overlay | None = None

    # Watermark, or "mark" for short
    mark_opacity: float = 0
    mark_position: str = "ce"
    mark_x_offset: float = 0  # pixels, or a fraction if it is below 1
    mark_y_offset: float = 0
    mark_scale: float = 0
    mark_width: int = 0
    mark_height: int = 0
    mark_address: bytes = b""
    mark_text: str = ""

    # Output
    background: str | None = None
    background_alpha: float = 1
    format: Format | None = None
    picks_best: bool = False  # `format:best`
    quality: int = 0
    format_qualities: dict[Format, int] = field(default_factory=dict)
    max_bytes: int = 0
    autoquality_bytes: int = 0
    autoquality_maximum: int = 0  # the highest quality that `autoquality` may use
    is_still: bool = False  # `disable_animation`
    keeps_gamut: bool = False  # `strip_color_profile:0`
    max_animation_frames: int = 1
    page: int = 0  # counted from 0
    second: float | None = None  # the time of the video's frame to show

    # Request and response
    expires_at: datetime | None = None
    filename: str | None = None
    is_attachment: bool = False
    fallback: bytes = b""  # the address of a picture to show if the original is missing
    rights: Rights = field(default_factory=Rights)

    # The options that can't be applied, by name, each with the text that reports it. An unsupported option makes the
    # URL fail, and an ignored one doesn't. Turning the option off later in the URL removes its entry.
    unsupported: dict[str, str] = field(default_factory=dict)
    ignored: dict[str, str] = field(default_factory=dict)

    earlier_pipelines: tuple[Options, ...] = ()

    @property
    def is_chained(self) -> bool:
        """Whether another pipeline comes before this one."""
        return bool(self.earlier_pipelines)

    @property
    def pipelines(self) -> tuple[Options, ...]:
        """All pipelines up to and including this one."""
        return *self.earlier_pipelines, self

    @property
    def is_trimmed(self) -> bool:
        """Whether this pipeline or an earlier one trims the picture."""
        return any(pipeline.trim is not None for pipeline in self.pipelines)

    @property
    def has_crop(self) -> bool:
        return bool(self.crop_width or self.crop_height)

    @property
    def effects(self) -> tuple[str, ...]:
        """The names of the active options that a URL without a signature must be allowed to use.

        Resizing, cropping, padding, the format and the quality are always allowed, so they aren't listed.
        """
        used = {
            "trim": self.trim is not None,
            "rotate": self.rotate,
            "flip": self.mirror or self.flip,
            "blur": self.blur >= LEAST_BLUR,
            "sharpen": self.sharpen >= LEAST_SHARPEN,
            "pixelate": self.pixelate > 1,
            "max_bytes": self.max_bytes,
            "colorize": self.colorize,
            "gradient": self.gradient,
        }
        return tuple(name for name, is_used in used.items() if is_used)

    def next_pipeline(self) -> Options:
        """Returns the options with which the next pipeline begins."""
        inherited = {name: copy(getattr(self, name)) for name in _INHERITED_FIELDS}
        return Options(earlier_pipelines=self.pipelines, **inherited)

    def turned(self, size: Size) -> Size:
        """Swaps the width and the height if the picture is rotated by 90 or 270 degrees."""
        width, height = size
        return (height, width) if self.rotate % 180 else size

    def unturned(self, gravity: Gravity) -> Gravity:
        """Returns a gravity as it applies to the picture before it is rotated and flipped."""
        return gravity.before_turning(self.rotate, self.mirror, self.flip)
