"""The options that the encoders take."""

from dataclasses import dataclass, field

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.resolution import Resolution

_MAX_RECORDED_DPI = 65_535


@dataclass(frozen=True, slots=True, kw_only=True)
class EncoderOptions:
    """How to encode a picture. A format ignores the options that don't apply to it.

    Attributes:
        quality: For the formats that lose detail.
        frame_count: How many of the frames to take.
        loops: How often an animation is shown. 0 means for ever.
        background: The colour under transparent parts, as RRGGBB. See `colour_below` for the default.
        is_quick: Encodes a still AVIF faster, which makes it a little larger. A JPEG gets optimized Huffman codes.
        is_lossless: Makes WebP and JPEG XL keep every pixel, and ignore the quality.
        is_p3: Labels the colours of an AVIF or a JPEG XL as Display P3. For other formats, see `with_p3_profile`.
        is_gray: A PNG has no palette. A still PNG or TIFF has no channel that its pixels don't need.
        resolution: What a PNG, TIFF, JPEG or BMP records.
        passes: How often the caller may encode this picture within the render's time limit.
        avif_metadata: What an AVIF stores as its `exif` and `xmp`.
    """

    quality: int
    frame_count: int = 1
    loops: int = 0
    background: str | None = None
    effort: Effort = Effort.NORMAL
    is_quick: bool = False
    is_lossless: bool = False
    is_p3: bool = False
    is_gray: bool = False
    resolution: Resolution | None = None
    passes: int = 1
    avif_metadata: dict[str, bytes] = field(default_factory=dict)

    @property
    def pillows_resolution(self) -> dict[str, tuple[int, ...]]:
        """The argument with which Pillow's `save` records the resolution, in the whole numbers that a JPEG takes."""
        if self.resolution is None:
            return {}
        return {"dpi": tuple(min(max(round(dots), 1), _MAX_RECORDED_DPI) for dots in self.resolution)}

    @property
    def quality_unless_lossless(self) -> int | None:
        return None if self.is_lossless else self.quality
