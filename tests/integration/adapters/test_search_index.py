"""The index of trigrams finds what a scan finds, and keeps no text of a deleted image."""

import asyncio
import json
import random
import sqlite3
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from sqlalchemy import select

from common.adapters.sql.connections.sqlite_files import rewrite
from common.adapters.sql.images.listing import search, search_index
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, TEXTS
from common.adapters.sql.schema.migrate import upgrade
from common.domain.images.list_filter import ListFilter
from common.domain.images.search_text import stored_form
from tests.support.rows.builders import image
from tests.support.rows.earlier_rows import insert_row, old_row, on
from tests.support.servers.databases import execute, opened, recorded
from tests.support.servers.old_databases import upgrade_to

HOUR = timedelta(hours=1)
PIECES = [
    "cat",
    "IMG_20",
    "50%",
    'a"b\\c',
    "dog",
    "Straße",
    "cafe\u0301",
    "Œuvre",
    "İzmir",
    "οδός",
    "ёжик",
    "東京都",
    "l\u2019été",
]
PIECES += ["t d", "red  hat", "a\u00a0b", "😀", "ß"]
PIECES += ["Ann\r\n Lee", "x\ty", "Marie\u2011Claire", "Do\u00adnau"]
PIECES += ["ƛɤx", "Łódź", "\uff21\uff22\ufb01", "ab\ufdfacd", "ab" + "\u20d0" * 31 + "cd"]
REFUSE = """CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql \
AS $$ BEGIN RAISE insufficient_privilege; END $$;
CREATE EVENT TRIGGER refuse ON ddl_command_start WHEN TAG IN ('CREATE EXTENSION') EXECUTE FUNCTION refuse()"""


@pytest.fixture(
    params=["sqlite", *(pytest.param(each, marks=pytest.mark.slow) for each in ("C", "C.UTF-8", "refused"))]
)
def kind(request):
    return request.param


@pytest.fixture
async def url(kind, tmp_path, settings):
    """An empty database."""
    if kind == "sqlite":
        yield f"sqlite:///{tmp_path / 'images.db'}"
        return
    server = settings.postgres_url.get_secret_value()
    name = f"test_{uuid4().hex}"
    await execute(
        server, f"CREATE DATABASE {name} TEMPLATE template0 ENCODING UTF8 LOCALE '{kind.replace('refused', 'C')}'"
    )
    try:
        url = urlsplit(server)._replace(path=f"/{name}").geturl()
        if kind == "refused":
            await execute(url, REFUSE)
        yield url
    finally:
        await execute(server, f"DROP DATABASE {name} WITH (FORCE)")


async def test_the_index_finds_what_a_scan_finds(url, kind, monkeypatch):
    monkeypatch.setattr(search_index, "SAMPLE", 4)
    monkeypatch.setattr(search_index, "LONGER", 2)
    rng = random.Random(1)

    def text():
        return "".join(rng.sample(rng.choice([PIECES, PIECES[:5]]), 2))

    async def add(store):
        labels = {"key": f"{text()}/{rng.random()}", "tags": (text(),), "metadata": {"alt": f"\0{text()}"}}
        return (await store.add(image(owner=rng.choice(["alice", "bob"]), filename=text(), **labels), HOUR)).image.id

    def add_old(connection):
        labels = {"tags": json.dumps([text()]), "metadata_json": json.dumps({"alt": f"\0{text()}"}, ensure_ascii=False)}
        row = old_row(owner=rng.choice(["alice", "bob"]), filename=text(), key=f"{text()}/{rng.random()}", **labels)
        insert_row(connection, row)
        return row["id"]

    await upgrade_to(url, "0043")
    ids = await on(url, lambda connection: [add_old(connection) for _ in range(20)])
    await asyncio.to_thread(upgrade, url)
    async with opened(url) as store:
        ids += [await add(store) for _ in range(20)]
        for name in ("filename", "key") * 3:
            await store.execute(
                IMAGES.update().where(IMAGES.c.id == rng.choice(ids)).values({name: f"{text()}{rng.random()}"})
            )
        ran = recorded(store)
        hits = 0
        for word in [*PIECES, *(text()[1:-1].upper() for _ in range(5))]:
            for filters in ({"name": word}, {"words": [word]}):
                wanted = ListFilter(owner=rng.choice([None, "alice"]), oldest_first=rng.random() < 0.5, **filters)
                page = {"before": rng.choice([None, rng.choice(ids)]), "limit": 10}
                with (
                    patch.object(search_index.SearchIndex, "narrow", return_value=None),
                    patch.object(search, "required_parts", return_value=[]),
                ):
                    scanned = await store.page(wanted, **page)
                assert await store.page(wanted, **page) == scanned, wanted
                hits += len(scanned)
        assert hits > 100
        assert (sum(f"LIMIT {search_index.MAX_CANDIDATES + 1}" in each for each, _ in ran) > 15) == (kind != "refused")
        assert not (await store.execute(select(TEXTS).where(TEXTS.c.given.is_not(None)))).all()
        await store.mark_deleted(ids[0], None, HOUR)
        await store.execute(RENDITIONS.delete())
        await store.execute(IMAGES.delete().where(IMAGES.c.id != ids[0]))
        assert not (await store.execute(select(TEXTS))).all()


async def test_the_upgrade_adds_tidy_forms_and_keeps_those_that_earlier_programs_look_for(url, kind):
    names = {"Marie\u2011Claire": "marie-claire", "Ann \n Lee": "ann lee", "Do\u00adnau": "donau", "plain": "plain"}
    await upgrade_to(url, "0043")
    await on(url, lambda connection: [insert_row(connection, old_row(filename=name)) for name in names])
    await upgrade_to(url, "0081")

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        for name, word in names.items():
            [found] = await store.page(ListFilter(words=[word]), before=None, limit=9)
            assert found.filename == name
            forms = (await store.execute(select(TEXTS.c.forms).where(TEXTS.c.image_id == found.id))).scalar()
            assert kind == "refused" or stored_form(name) in forms


async def test_text_from_another_program_is_found(sqlite_url, monkeypatch):
    monkeypatch.setattr(search_index, "SAMPLE", 1)
    async with opened(sqlite_url) as store:
        await store.add(image(), HOUR)
        with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"))) as other, other:
            other.execute("UPDATE images SET filename = 'café'")
        assert len(await store.page(ListFilter(words=["cafe"]), before=None, limit=9)) == 1


async def test_a_rewritten_file_has_no_trigram_of_a_deleted_image(sqlite_url):
    async with opened(sqlite_url) as store:
        await store.add(image(filename="東京都"), HOUR)
        await store.execute(RENDITIONS.delete())
        await store.execute(IMAGES.delete())
    file = Path(sqlite_url.removeprefix("sqlite:///"))
    rewrite(file)
    assert "京都".encode() not in await asyncio.to_thread(file.read_bytes)


async def test_a_word_with_too_many_candidates_finds_all_its_images(sqlite_url, monkeypatch):
    monkeypatch.setattr(search_index, "SAMPLE", 1)
    monkeypatch.setattr(search_index, "MAX_CANDIDATES", 2)
    async with opened(sqlite_url) as store:
        for _ in range(5):
            await store.add(image(filename="zebra"), HOUR)
        assert len(await store.page(ListFilter(words=["zebra"]), before=None, limit=9)) == 5


async def test_many_hits_far_down_the_list_need_no_scan(sqlite_url, monkeypatch):
    monkeypatch.setattr(search_index, "SAMPLE", 1)
    monkeypatch.setattr(search_index, "LONGER", 2)
    monkeypatch.setattr(search_index, "MAX_CANDIDATES", 2)
    async with opened(sqlite_url) as store:
        for filename in ["zebra"] * 5 + ["horse"]:
            await store.add(image(filename=filename), HOUR)
        ran = recorded(store)

        assert len(await store.page(ListFilter(words=["zebra"]), before=None, limit=9)) == 5
        [page] = [statement for statement, _ in ran if "searched_form" in statement]
        assert "image_trigrams" in page
