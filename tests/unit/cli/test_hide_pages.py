"""`hide` loses no page of a document, and asks for all pages of the copy where the image had a rendition of each."""

import io

import pytest
from PIL import Image, ImageSequence

from cli.messages import RequestFailed
from cli.pictures.hide.command import hide
from cli.pictures.hide.file_edit import FileEdit
from cli.pictures.hide.redacted import RedactedPicture, kept_renditions, lost_renditions
from cli.pictures.hide.step_edit import StepEdit
from common.config.settings import load
from image_processor_client import AsyncClient
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import PDF

LIMITS = load().limits


async def test_the_copy_gets_every_page_that_it_has():
    async with document_office() as world:
        image = (await world.upload(PDF, rendition=["text=page:all|flip", "back=page:3"])).json()
    copy = RedactedPicture(b"", ".tif")

    assert kept_renditions(image, copy) == {"text": "page:all|flip"}
    assert list(lost_renditions(image, copy)) == ["back"]


def edited(folder, page_count, compression="tiff_lzw"):
    mode = "1" if compression == "group4" else "RGB"
    first, *others = [Image.effect_noise((794, 1123), 50).convert(mode) for _ in range(page_count)]
    path = folder / "edited.tif"
    first.save(path, save_all=True, append_images=others, compression=compression, description="secret", dpi=(96, 96))
    path.write_bytes(path.read_bytes() + b"secret")
    return path


@pytest.mark.parametrize("file_pages", [None, 1, 2, 4])
async def test_a_copy_with_other_pages_is_refused_before_anything_changes(tmp_path, file_pages):
    edit = FileEdit(edited(tmp_path, file_pages, "group4"), LIMITS) if file_pages else StepEdit("redact:9x9+0+0:000000")
    async with document_office() as world:
        image_id = await world.uploaded(content=PDF)
        client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)

        with pytest.raises(RequestFailed, match=r"--file.* all 3 pages"):
            await hide(client, world.http, str(image_id), edit, interactive=False)

        assert [each["id"] async for each in client.images()] == [str(image_id)]
        assert [each async for each in client.hidden_files()] == []


@pytest.mark.parametrize("compression", ["raw", "group4", "jpeg"])
async def test_an_edited_tiff_keeps_its_pages_and_their_renditions_and_nothing_else(tmp_path, compression):
    renditions = {"text": "page:all|flip", "back": "page:3|redact:9x9+0+0"}
    async with document_office() as world:
        image = (await world.upload(PDF, rendition=[f"{name}={steps}" for name, steps in renditions.items()])).json()
    path = edited(tmp_path, 3, compression)

    copy = await FileEdit(path, LIMITS).redact(None, image)

    def pages(file):
        with Image.open(file) as tiff:
            return [(page.tobytes(), page.info["dpi"]) for page in ImageSequence.Iterator(tiff)]

    assert pages(io.BytesIO(copy.content)) == pages(path)
    assert b"secret" not in copy.content
    assert kept_renditions(image, copy) == renditions
