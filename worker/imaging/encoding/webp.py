"""Encodes WebP, still and animated."""

import io
from collections.abc import Iterator
from typing import Any

from PIL import Image, _webp

from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.surface import has_alpha

# The default is 4. It makes files 5 % smaller, but takes three times as long, which for 50 megapixels is most of the time limit.
# And an animation may have hundreds of frames.
_STILL_METHOD, _ANIMATED_METHOD = 2, 0
# The least and the most frames from one that is written whole to the next, as gif2webp has them for lossy animations. With alpha,
# all are written whole: if only opaque parts changed, readers would take the animation for opaque.
_WHOLE_FRAMES, _WHOLE_FRAMES_WITH_ALPHA = (3, 5), (0, 1)
_MOST_LOOPS = 65_535
# In milliseconds: of one frame, 24 bits (RFC 9649, section 2.7.1.1), and of libwebp's clock.
_MOST, _MOST_IN_ALL = (1 << 24) - 1, (1 << 31) - 1


def write_webp(output: io.BytesIO, image: Image.Image, quality: int) -> None:
    image.save(output, "WEBP", quality=quality, method=_STILL_METHOD)


def write_animated_webp(output: io.BytesIO, frames: Iterator[Frame], count: int, loops: int, quality: int) -> None:
    """Uses libwebp's encoder, because Pillow's plugin would need all frames at once. libwebp joins equal frames that follow one
    another."""
    encoder: Any = None
    time = 0
    for frame in frames:
        image = frame.image.convert("RGBA" if has_alpha(frame.image) else "RGB")
        if encoder is None:
            whole = _WHOLE_FRAMES_WITH_ALPHA if has_alpha(image) else _WHOLE_FRAMES
            encoder = _webp.WebPAnimEncoder(image.size, 0, min(loops, _MOST_LOOPS), False, *whole, False, False)
        encoder.add(image.getim(), time, False, quality, 100, _ANIMATED_METHOD)
        time += min(frame.duration_ms, _MOST, _MOST_IN_ALL // count)
    encoder.add(None, time, False, quality, 100, _ANIMATED_METHOD)
    output.write(encoder.assemble("", "", ""))
