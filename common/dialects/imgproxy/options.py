"""What the options of one of imgproxy's URLs add up to."""

from copy import copy
from dataclasses import dataclass, field
from datetime import datetime

from common.dialects import Rights
from common.dialects.imgproxy.gravity import Gravity
from common.domain.steps import Overlay
from common.formats import Format, Size

# Smaller sigmas change nothing.
LEAST_BLUR = 0.1
LEAST_SHARPEN = 0.5
_OF_OUTPUT = (
    *(
        "auto_rotate",
        "background",
        "background_alpha",
        "format",
        "picks_best",
        "quality",
        "format_qualities",
        "max_bytes",
    ),
    *("auto_quality", "is_still", "keeps_gamut", "max_animation_frames", "page", "second", "expires_at", "filename"),
    *("is_attachment", "fallback"),
)


@dataclass(slots=True, kw_only=True)
class Options:
    """Sides and gravities are those of the picture after it is rotated and flipped.

    A number that is 0 wasn't asked for.

    `crop`: pixels, or below 1 fractions. `padding`: top, right, bottom, left. `lacking` and `ignored` have the names to
    report, by the option that can take them back.

    These are the options of a URL's last pipeline, and of its output. `earlier` has those of the pipelines before it.
    """

    resizing_type: str = "fit"
    width: int = 0
    height: int = 0
    min_width: int = 0
    min_height: int = 0
    max_result_dimension: int = 0
    zoom: tuple[float, float] = (1, 1)
    dpr: float = 1
    enlarge: bool = False
    gravity: Gravity | None = None
    crop: tuple[float, float] = (0, 0)
    crop_gravity: Gravity | None = None
    crop_ratio: float = 0
    enlarges_crop: bool = False
    trim: float | None = None
    trim_colour: str | None = None
    trim_equal_x: bool = False
    trim_equal_y: bool = False

    extend: bool = False
    extend_gravity: Gravity = field(default_factory=Gravity)
    extend_aspect_ratio: bool = False
    aspect_gravity: Gravity = field(default_factory=Gravity)
    padding: tuple[int, ...] = (0, 0, 0, 0)

    auto_rotate: bool = True
    rotate: int = 0
    mirror: bool = False
    flip: bool = False
    blur: float = 0
    sharpen: float = 0
    pixelate: int = 0
    # Each has its left, top, width and height, as fractions of the original.
    hidden_areas: tuple[tuple[float, ...], ...] = ()
    hides_faces: bool = False
    brightness: int = 0
    contrast: float = 1
    saturation: float = 1
    # Each has an intensity from 0 to 1, and its colours.
    monochrome: tuple[float, tuple[str, ...]] = (0, ("b3b3b3",))
    duotone: tuple[float, tuple[str, ...]] = (0, ("000000", "ffffff"))
    colorize: Overlay | None = None
    gradient: Overlay | None = None

    mark_opacity: float = 0
    mark_position: str = "ce"
    mark_offsets: tuple[float, float] = (0, 0)
    mark_scale: float = 0
    mark_size: tuple[int, int] = (0, 0)
    mark_address: bytes = b""
    mark_text: str = ""

    background: str | None = None
    background_alpha: float = 1
    format: Format | None = None
    picks_best: bool = False
    quality: int = 0
    format_qualities: dict[Format, int] = field(default_factory=dict)
    max_bytes: int = 0
    # The bytes that `autoquality` aims for, and its highest quality.
    auto_quality: tuple[int, int] = (0, 0)
    is_still: bool = False
    keeps_gamut: bool = False
    max_animation_frames: int = 1
    # Counted from 0.
    page: int = 0
    second: float | None = None

    expires_at: datetime | None = None
    filename: str | None = None
    is_attachment: bool = False
    fallback: bytes = b""
    rights: Rights = field(default_factory=Rights)
    lacking: dict[str, str] = field(default_factory=dict)
    ignored: dict[str, str] = field(default_factory=dict)
    earlier: "tuple[Options, ...]" = ()

    @property
    def pipelines(self) -> "tuple[Options, ...]":
        return *self.earlier, self

    def chained(self) -> "Options":
        """Returns the options with which the next pipeline begins: those of the output stay."""
        return Options(earlier=self.pipelines, **{name: copy(getattr(self, name)) for name in _OF_OUTPUT})

    @property
    def effects(self) -> tuple[str, ...]:
        """The options in force that do more than resize, crop, pad, and choose format and quality."""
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

    def turned(self, size: Size) -> Size:
        """Returns a size after the rotation, or the size before it."""
        return (size[1], size[0]) if self.rotate % 180 else size

    def unturned(self, gravity: Gravity) -> Gravity:
        """Returns a gravity as it applies to the picture before it is rotated and flipped."""
        return gravity.before(self.rotate, self.mirror, self.flip)
