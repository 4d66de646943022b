"""Converts the samples that only TIFF has to 8 bits: gray with 32 bits, and CIELAB. Source: TIFF 6.0, sections 19 and 23."""

from PIL import Image, ImageCms

from common.errors import UnsupportedMedia

# A whole picture of 32 bits would be in memory several times.
_ROWS_AT_ONCE = 256


def from_lab(picture: Image.Image) -> Image.Image:
    """Returns the picture in sRGB. Its white is taken to be D50."""
    return ImageCms.buildTransform(ImageCms.createProfile("LAB"), ImageCms.createProfile("sRGB"), "LAB", "RGB").apply(picture)


def from_32_bits(picture: Image.Image) -> Image.Image:
    """Scales unsigned integers (mode I), or floats from 0 to 1 (mode F). Raises UnsupportedMedia for other floats, such as heights
    or temperatures, because nothing says which of them is black."""
    from numpy import float32, frombuffer, uint8, uint32  # here, because only the children need it

    gray = Image.new("L", picture.size)
    for top in range(0, picture.height, _ROWS_AT_ONCE):
        rows = picture.crop((0, top, picture.width, min(top + _ROWS_AT_ONCE, picture.height)))
        shades = frombuffer(rows.tobytes(), float32) if picture.mode == "F" else frombuffer(rows.tobytes(), uint32) / 0xFFFFFFFF
        levels = shades * 255 + 0.5
        if not 0 <= levels.min() <= levels.max() < 256:
            raise UnsupportedMedia("A TIFF with levels outside 0 to 1 is not supported. Save it with 8 or 16 bits a sample.")
        gray.paste(Image.frombytes("L", rows.size, levels.astype(uint8).tobytes()), (0, top))
    return gray
