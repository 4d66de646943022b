"""A list is imported again without the record of its fingerprints, as on another machine."""

from unittest.mock import Mock

import httpx
import pytest

from cli.moving.importing.importer import Importer
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.sources import url_source
from cli.moving.importing.storing.fingerprints import Fingerprints
from cli.moving.push.send_files import UPLOADS_AT_ONCE
from image_processor_client import AsyncClient
from tests.support.api.gateway import PICTURE

SITE = "http://127.0.0.1:1"


async def imported(world, folder, urls, respond):
    """Imports the URLs from a site that `respond` plays, and returns their outcomes."""
    (folder / "list.txt").write_text("\n".join(urls))
    options = ImportOptions({}, "resize:10", (), "", verify=False, replace=False)
    client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
    report = Mock()
    async with httpx.AsyncClient(transport=httpx.MockTransport(respond)) as http:
        source = url_source.UrlList(folder / "list.txt", ListOptions(), http, (), 10**7)
        await Importer(client, None, source, options, folder, Fingerprints(None)).run(report)
    return [call.args[0] for call in report.note.call_args_list]


def serving(content):
    async def body():
        yield content

    return lambda _: httpx.Response(200, content=body())


@pytest.mark.slow
async def test_a_silent_host_is_not_asked_for_every_stored_picture(world, tmp_path, monkeypatch):
    monkeypatch.setattr(url_source, "PAUSES_SECONDS", ())
    urls = [f"{SITE}/{number}.jpg" for number in range(3 * UPLOADS_AT_ONCE)]
    await imported(world, tmp_path, urls, serving(PICTURE))
    silence = Mock(side_effect=httpx.ReadTimeout(""))

    outcomes = await imported(world, tmp_path, urls, silence)

    assert {(each.status, "not compared" in each.warning) for each in outcomes} == {("there already", True)}
    assert silence.call_count <= UPLOADS_AT_ONCE


async def test_a_page_in_place_of_a_stored_picture_is_no_change(world, tmp_path):
    [first] = await imported(world, tmp_path, [f"{SITE}/cat.jpg"], serving(PICTURE))

    [again] = await imported(world, tmp_path, [f"{SITE}/cat.jpg"], serving(b"<html>We have moved.</html>"))

    assert (again.status, again.image_id) == ("there already", first.image_id)
    assert "not compared" in again.warning


async def test_the_owners_replacements_are_no_change_of_the_source(world, tmp_path):
    [first] = await imported(world, tmp_path, [f"{SITE}/cat.jpg"], serving(PICTURE))
    for edit in (b"1", b"2"):
        latest = await world.completed(content=PICTURE + edit, key=first.key, replace="true")

    [again] = await imported(world, tmp_path, [f"{SITE}/cat.jpg"], serving(PICTURE))
    [changed] = await imported(world, tmp_path, [f"{SITE}/cat.jpg"], serving(PICTURE + b"3"))

    assert (again.status, again.image_id) == ("there already", str(latest))
    assert changed.status == "failed"
