"""`hide` asks for all pages of the copy where the image had a rendition of each."""

from cli.pictures.hide.redacted import RedactedPicture, kept_renditions, lost_renditions
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import PDF


async def test_the_copy_gets_every_page_that_it_has():
    async with document_office() as world:
        image = (await world.upload(PDF, rendition=["text=page:all|flip", "back=page:3"])).json()
    copy = RedactedPicture(b"", ".tif")

    assert kept_renditions(image, copy) == {"text": "page:all|flip"}
    assert list(lost_renditions(image, copy)) == ["back"]
