"""Puts the frames of a GIF or an APNG together to whole pictures.

The file stores only the part of a frame that changes.

All pictures of an animation have one mode, without an alpha channel if nothing can be transparent in any of them.
Sources: GIF89a, section 23; PNG (third edition), section 11.3.2. Where they are silent, this does what browsers do: the
canvas is transparent at first and wherever a frame was cleared, and what lies beyond it is cut off.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from PIL import Image

from common.formats import Size
from common.formats.header import Disposal, StoredFrame
from worker.imaging.decoding.picture import Frame
from worker.imaging.kernels import composited


def composed(
    size: Size, mode: str, stored: Sequence[StoredFrame], decode: Callable[[Any], Image.Image]
) -> Iterator[Frame]:
    """Yields the whole pictures.

    `mode`: L or RGB, the mode of all frames, with or without alpha. `decode` returns the pixels of a stored frame.
    """
    first = decode(stored[0])
    canvas_mode = mode if _stays_opaque(size, first, stored) else f"{mode}A"
    if len(stored) == 1 and first.mode == canvas_mode == mode:  # It is opaque, and covers the canvas.
        yield Frame(image=first, duration_ms=stored[0].duration_ms)
        return

    canvas = Image.new(canvas_mode, size)
    image: Image.Image | None = first
    del first  # so that its memory is free as soon as the canvas has it
    for frame in stored[:-1]:
        before = canvas.crop(frame.box) if frame.disposal is Disposal.RESTORE else None
        _put(canvas, image or decode(frame), frame)
        image = None
        yield Frame(image=canvas.copy(), duration_ms=frame.duration_ms)
        if before is not None:
            canvas.paste(before, frame.box)
        elif frame.disposal is Disposal.CLEAR:
            canvas.paste((0,) * len(canvas.getbands()), frame.box)
    _put(canvas, image or decode(stored[-1]), stored[-1])
    del image
    yield Frame(image=canvas, duration_ms=stored[-1].duration_ms)


def _stays_opaque(size: Size, first: Image.Image, stored: Sequence[StoredFrame]) -> bool:
    if stored[0].box != (0, 0, *size) or stored[0].disposal is Disposal.RESTORE:
        return False
    if any(frame.disposal is Disposal.CLEAR for frame in stored[:-1]):
        return False
    if not first.mode.endswith("A"):
        return True
    return first.getchannel("A").getextrema() == (255, 255) and not any(frame.replaces for frame in stored[1:])


def _put(canvas: Image.Image, image: Image.Image, frame: StoredFrame) -> None:
    if not image.mode.endswith("A") or frame.replaces:
        canvas.paste(image.convert(canvas.mode), frame.box)
    elif canvas.mode.endswith("A"):
        canvas.paste(composited(canvas.crop(frame.box), image.convert(canvas.mode)), frame.box)
    else:
        canvas.paste(image.convert(canvas.mode), frame.box, mask=image.getchannel("A"))
