"""`push` saves every page of a document, or says how to get them."""

import asyncio

from cli.moving.push.report import PushReport
from cli.moving.push.send_files import PushOptions, push
from common.formats import opt_ins_of
from image_processor_client import AsyncClient
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import PDF


async def pushed(world, folder, steps):
    if not (folder / "fax.pdf").exists():
        (folder / "fax.pdf").write_bytes(PDF)
    client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
    options = PushOptions([folder / "fax.pdf"], folder / "out", {"default": steps}, opt_ins=opt_ins_of(pdf=True))
    report = PushReport()
    await push(client, options, report, asyncio.Event())
    return report


async def test_each_page_is_saved_once_and_a_lost_one_comes_back(tmp_path, capsys):
    async with document_office() as world:
        first = await pushed(world, tmp_path, "page:all|flip")
        second = await pushed(world, tmp_path, "page:all|flip")
        next(tmp_path.glob("out/fax-2.*")).unlink()
        third = await pushed(world, tmp_path, "page:all|flip")

    assert (first.done, second.done_before, third.done) == (1, 1, 1)
    assert {path.stem: path.read_text().split()[1] for path in tmp_path.glob("out/fax*")} == {
        f"fax-{page}": f"page:{page}|flip" for page in (1, 2, 3)
    }
    assert capsys.readouterr().err == ""


async def test_a_document_does_not_lose_pages_without_a_word(tmp_path, capsys):
    async with document_office() as world:
        await pushed(world, tmp_path, "flip")
        assert "has 3 pages, and only the first was made" in capsys.readouterr().err

        await pushed(world, tmp_path, "page:2|flip")
        assert capsys.readouterr().err == ""
