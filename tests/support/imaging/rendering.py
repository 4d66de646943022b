"""Rendering files in tests: from a file to the result, its pixels or the refusal.

Nothing here runs in a child process.
"""

import io
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from PIL import Image

from bench.rendering import render_file
from common.domain.images.rendition import FailureCode, Rendered
from common.domain.processings import processing
from common.domain.processings.render_options import RenderOptions
from common.errors import PictureRefused
from common.formats import Limits

LIMITS = Limits()
RED = (255, 0, 0)
GREEN = (0, 255, 0)
BLUE = (0, 0, 255)
WHITE = (255, 255, 255)
QUARTERS = (RED, GREEN, BLUE, WHITE)


def render(
    folder: Path,
    content: bytes,
    steps: str = processing.DEFAULT,
    limits: Limits = LIMITS,
    marks: Sequence[Path] = (),
    **options: Any,
) -> tuple[Rendered, bytes]:
    source = folder / "source"
    target = folder / "target"
    source.write_bytes(content)
    target.unlink(missing_ok=True)
    rendered = render_file(source, target, steps, limits, marks, RenderOptions(**options))
    return rendered, target.read_bytes()


def image(folder: Path, content: bytes, steps: str = processing.DEFAULT, limits: Limits = LIMITS) -> Image.Image:
    """The result, decoded by Pillow: its first frame, or what else is sought in it."""
    result = Image.open(io.BytesIO(render(folder, content, steps, limits)[1]))
    result.load()
    return result


def refusal(folder: Path, content: bytes, steps: str = processing.DEFAULT, limits: Limits = LIMITS) -> PictureRefused:
    with pytest.raises(PictureRefused) as refused:
        render(folder, content, steps, limits)
    assert not (folder / "target").exists()
    return refused.value


def is_refused(folder: Path, cut: bytes, whole: bytes, steps: str = processing.DEFAULT) -> bool:
    """Whether an incomplete file is refused.

    If it is accepted, the result must equal that of the whole file.
    """
    try:
        result = render(folder, cut, steps)[1]
    except PictureRefused as refused:
        if refused.failure_code is not FailureCode.CORRUPT_IMAGE or not re.search("damaged|cut off", refused.detail):
            raise
        return True
    assert result == render(folder, whole, steps)[1]
    return False


def quarters(width: int, height: int) -> Image.Image:
    """Red, green / blue, white."""
    picture = Image.new("RGB", (width, height), RED)
    picture.paste(GREEN, (width // 2, 0, width, height))
    picture.paste(BLUE, (0, height // 2, width // 2, height))
    picture.paste(WHITE, (width // 2, height // 2, width, height))
    return picture


def corners(picture: Image.Image) -> list[Any]:
    """Top left, top right, bottom left, bottom right, away from the edges."""
    width, height = picture.size
    return [picture.getpixel((x, y)) for y in (height // 4, height * 3 // 4) for x in (width // 4, width * 3 // 4)]


def is_near(one: Any, other: Any, by: int = 6) -> bool:
    """Compares pixels, or sequences of pixels."""
    if isinstance(one, int) and isinstance(other, int):
        return abs(one - other) <= by
    return all(is_near(a, b, by) for a, b in zip(one, other, strict=True))
