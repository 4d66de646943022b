"""A TIFF whose pixels aren't square is drawn as on paper, unless its image was measured by its pixels."""

import io

import pytest
from PIL import Image, ImageOps

from cli.moving.importing.exports.exported_size import ExportedSize
from common.formats import Limits
from common.formats.check_upload import inspect
from tests.support.files.tiff_documents import FLAGS, STANDARD_FAX, page, tiff_of
from tests.support.imaging.rendering import image, render


def fax_page():
    picture, fields = page((204, 98), 255, STANDARD_FAX)
    picture.paste(0, (51, 24, 153, 73))  # half an inch on each side
    return picture, fields


FAX = tiff_of(fax_page(), fax_page())


def ink(result):
    return ImageOps.invert(result.convert("L")).point(lambda level: 255 * (level > 127)).getbbox()


@pytest.mark.parametrize("steps", ["format:png", "page:2|format:png"])
def test_a_square_on_a_fax_is_square(tmp_path, steps):
    result = image(tmp_path, FAX, steps)

    assert (result.size, ink(result)) == ((204, 204), (51, 50, 153, 152))


@pytest.mark.parametrize("steps", ["format:png", "page:2|format:png"])
def test_an_image_that_was_measured_by_its_pixels_keeps_its_areas(tmp_path, steps):
    _, content = render(tmp_path, FAX, f"redact:102x49+51+24:ffffff|{steps}", original_size=(204, 98))

    result = Image.open(io.BytesIO(content))
    assert (result.size, ink(result)) == ((204, 98), None)


@pytest.mark.parametrize(
    ("fields", "size"),
    [
        ({282: 100, 283: 200}, (80, 30)),
        ({282: 200, 283: 100, 274: 6}, (60, 40)),
        ({282: 300, 283: 299}, (40, 30)),
        ({282: 300, 283: 1}, (40, 30)),
        ({282: 300, 283: 0}, (40, 30)),
        ({282: 300}, (40, 30)),
    ],
)
def test_the_coarser_side_is_stretched_if_that_is_credible(tmp_path, fields, size):
    content = tiff_of(page(fields=fields))

    assert inspect(content, Limits()).upright_size == image(tmp_path, content, "format:png").size == size


def test_an_image_that_was_measured_by_a_leading_thumbnail_keeps_that(tmp_path):
    content = tiff_of(page((8, 6), fields={FLAGS: 1}), page())

    assert image(tmp_path, content, "format:png").size == (40, 30)
    assert render(tmp_path, content, "format:png", original_size=(8, 6))[0].width == 8


@pytest.mark.parametrize(
    ("content", "exported", "kept"),
    [(FAX, (None, None), (204, 98)), (FAX, (204, 204), (204, 204)), (tiff_of(page()), (40, 30), None)],
    ids=["earlier export", "on paper", "square"],
)
def test_an_import_names_the_exported_size_of_a_file_that_has_two(tmp_path, content, exported, kept):
    (tmp_path / "file").write_bytes(content)

    assert ExportedSize(*exported).to_keep(tmp_path / "file") == kept
