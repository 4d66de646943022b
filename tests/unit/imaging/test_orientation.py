"""EXIF's orientation turns the picture upright before anything else is done; broken EXIF harms nobody."""

from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from tests.support.files.pictures import chunk, exif_block, exif_bomb, jpeg, photo_jpeg, raw_png, stored, with_exif
from tests.support.imaging.rendering import BLUE, QUARTERS, RED, corners, image, is_near, quarters, render


@pytest.mark.parametrize("kind", ["jpg", "png", "tif"])
@pytest.mark.parametrize("orientation", [6, 1, 2, 3, 4, 5, 7, 8])  # first a phone that is held upright
def test_orientations_as_exiftool_writes_them(tmp_path: Path, kind: str, orientation: int) -> None:
    """Each file is stored so that its orientation turns it upright."""
    rendered, _ = render(tmp_path, stored(f"orientation-{orientation}.{kind}"), "resize:24")
    result = image(tmp_path, stored(f"orientation-{orientation}.{kind}"), "resize:96|format:png")

    assert (rendered.width, rendered.height) == (24, 16)
    assert result.size == (96, 64)
    assert is_near(corners(result), QUARTERS)


@pytest.mark.parametrize(("orientation", "order"), list(zip(range(1, 9), "><" * 4, strict=True)))
def test_orientation_is_applied_first(tmp_path: Path, orientation: int, order: str) -> None:
    """The picture is turned so that the orientation turns it upright: red, green / blue, white, 300 × 200."""
    undo = {
        2: Image.Transpose.FLIP_LEFT_RIGHT,
        3: Image.Transpose.ROTATE_180,
        4: Image.Transpose.FLIP_TOP_BOTTOM,
        5: Image.Transpose.TRANSPOSE,
        6: Image.Transpose.ROTATE_90,
        7: Image.Transpose.TRANSVERSE,
        8: Image.Transpose.ROTATE_270,
    }
    picture = quarters(300, 200)
    turned = picture.transpose(undo[orientation]) if orientation in undo else picture
    exif = exif_block(orientation, order)
    rows = b"".join(b"\0" + turned.crop((0, row, turned.width, row + 1)).tobytes() for row in range(turned.height))
    in_front = raw_png(*turned.size, 8, 2, rows, before=chunk(b"eXIf", exif))
    behind = raw_png(*turned.size, 8, 2, rows, after=chunk(b"eXIf", exif))

    for content in (with_exif(jpeg(turned), exif), in_front, behind):
        result = image(tmp_path, content, "resize:150")
        assert result.size == (150, 100)
        assert is_near(corners(result), QUARTERS)
        top_left = image(tmp_path, content, "resize:30x40:fill:0.1x0.2")
        assert is_near(corners(top_left), [RED, RED, BLUE, BLUE])


def test_every_frame_of_an_animated_png_is_turned(tmp_path: Path) -> None:
    upright = [quarters(60, 40), quarters(60, 40).transpose(Image.Transpose.FLIP_LEFT_RIGHT)]
    first, second = (frame.transpose(Image.Transpose.ROTATE_90) for frame in upright)
    file = BytesIO()
    first.save(file, "PNG", save_all=True, append_images=[second], duration=100, exif=exif_block(6))

    _, content = render(tmp_path, file.getvalue(), "format:png")

    result = Image.open(BytesIO(content))
    assert (result.size, result.n_frames) == ((60, 40), 2)
    for number, expected in enumerate(upright):
        result.seek(number)
        assert is_near(corners(result.convert("RGB")), corners(expected))


@pytest.mark.parametrize(
    "exif",
    [
        b"",
        b"MM",
        b"MM\0*\xff\xff\xff\xff",
        b"II*\0\x08\0\0\0\xff\xff",
        exif_block(0),
        exif_block(9),
        b"\0" * 64,
        exif_bomb(),
    ],
    ids=["empty", "cut", "offset", "entries", "0", "9", "zeros", "bomb"],
)
def test_broken_exif_is_ignored(tmp_path: Path, exif: bytes) -> None:
    assert image(tmp_path, with_exif(photo_jpeg(120, 80), exif)).size == (800, 533)


@pytest.mark.parametrize("value", [0, 9, 65535])
def test_an_orientation_that_a_tiff_cannot_have_is_ignored(tmp_path: Path, value: int) -> None:
    content = stored("orientation-6.tif")
    entry = content.index(b"\x12\x01\x03\0\x01\0\0\0\x06\0")
    changed = content[: entry + 8] + value.to_bytes(2, "little") + content[entry + 10 :]

    assert image(tmp_path, changed, "flip").size == (32, 48)
