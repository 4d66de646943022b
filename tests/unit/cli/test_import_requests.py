"""How many requests `import` needs, and that asking about many files at once stores and skips the right ones."""

import hashlib
import json
from collections import Counter
from unittest.mock import AsyncMock, Mock
from uuid import UUID

import pytest

from cli.messages import WrongUsage
from cli.moving.importing.exports.manifest import MANIFEST
from cli.moving.importing.importer import Importer
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.sources.inputs import open_source
from cli.moving.importing.sources.url_source import UrlList
from cli.moving.importing.storing.fingerprints import Fingerprints
from image_processor_client import AsyncClient
from tests.support.api.gateway import PICTURE

FILES = 120


@pytest.fixture
def run(world, tmp_path):
    """Imports a source, and returns the outcomes and the number of requests."""

    async def imported(source, link="resize:10", **choices):
        requests = []

        async def count(request):
            requests.append(request)

        world.http.event_hooks = {"request": [count]}
        client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
        report = Mock()
        options = ImportOptions({}, link, (), "", verify=False, **choices)
        await Importer(client, None, source, options, tmp_path, Fingerprints(None)).run(report)
        return [call.args[0] for call in report.note.call_args_list], len(requests)

    return imported


@pytest.fixture
def export(world, tmp_path):
    """Opens an export with these lines. A line's `content` is added to the picture's bytes."""

    def opened(lines):
        texts = []
        for number, line in enumerate(lines):
            content = PICTURE + line.get("content", "").encode()
            (tmp_path / f"{number}.jpg").write_bytes(content)
            sha256 = hashlib.sha256(content).hexdigest()
            usual = {"path": f"{number}.jpg", "id": "", "key": None, "filename": "a.jpg", "sha256": sha256}
            texts.append(json.dumps(usual | line))
        (tmp_path / MANIFEST).write_text("\n".join(texts))
        return open_source(world.settings, str(tmp_path), (), ListOptions())

    return opened


def statuses(outcomes):
    return Counter(outcome.status for outcome in outcomes)


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        pytest.param(lambda n: {"key": f"k{n}"}, id="keys"),
        pytest.param(lambda n: {"content": str(n)}, id="different files without keys"),
        pytest.param(lambda n: {"metadata": {"n": [n % 7]}}, id="equal files without keys"),
    ],
)
async def test_a_new_file_takes_two_requests_and_a_hundred_stored_ones_take_one(run, export, line):
    async with export([line(n) for n in range(FILES)]) as source:
        first, first_requests = await run(source)
        again, requests_again = await run(source)

    assert (statuses(first), statuses(again)) == ({"imported": FILES}, {"there already": FILES})
    assert len({each.image_id for each in first}) == FILES
    assert [(each.image_id, each.link) for each in again] == [(each.image_id, each.link) for each in first]
    reads_of_the_trash = 0 if "key" in line(0) else 1
    assert first_requests <= 2 * FILES + 2 + reads_of_the_trash
    assert requests_again == 2


async def test_a_run_that_was_cut_short_gets_only_the_missing_twins(run, export):
    lines = [{"filename": name} for name in ("a.jpg", "b.jpg", "a.jpg", "c.jpg", "a.jpg")]
    async with export(lines[1:3]) as source:
        first, _ = await run(source)
    async with export(lines) as source:
        second, _ = await run(source)

    assert [each.status for each in second] == ["there already"] * 2 + ["imported"] * 3
    assert [each.image_id for each in second[:2]] == [each.image_id for each in reversed(first)]


async def test_a_key_or_a_hash_that_is_wrong_fails_only_its_file(run, export):
    async with export([{"key": "a\n"}, {"key": "b"}, {"sha256": "x"}, {}]) as source:
        outcomes, _ = await run(source)

    assert [each.status for each in outcomes] == ["failed", "imported", "failed", "imported"]


@pytest.mark.slow
async def test_a_file_that_is_named_twice_is_stored_once(run, export):
    async with export([{"key": f"k{n % 101}"} for n in range(103)] + [{"key": "k100"}]) as source:
        outcomes, _ = await run(source)

    assert statuses(outcomes) == {"imported": 101, "there already": 3}


async def test_a_file_that_can_have_no_link_is_still_imported(run, export):
    async with export([{"key": "k"}]) as source:
        (outcome,), _ = await run(source, link="crop:10x10+5000+5000")

    assert (outcome.status, outcome.link) == ("imported", "")
    assert "no link: It is stored, but --link" in outcome.error


@pytest.fixture
def client(world):
    return AsyncClient("http://gateway", lambda: "alice-token", http=world.http)


@pytest.mark.parametrize("key", ["k", None])
@pytest.mark.parametrize("fate", ["trashed", "refused and deleted"])
async def test_a_picture_that_was_removed_is_skipped(client, run, export, key, fate):
    async with export([{"key": key}]) as source:
        [first], _ = await run(source)
        if fate == "trashed":
            await client.trash(first.image_id)
        else:
            await client.refuse_file(first.image_id)
            await client.delete(first.image_id)

        [again], _ = await run(source)

    assert (again.status, again.image_id, again.link) == ("skipped", "", "")
    assert again.error.startswith("skipped: ")
    assert [image async for image in client.images()] == []


@pytest.mark.parametrize("key", ["k", None])
async def test_a_picture_that_was_moved_and_trashed_comes_back_only_if_asked(client, run, export, key):
    async with export([{"key": key}]) as source:
        [first], _ = await run(source)
        await client.move(first.image_id, "elsewhere")
        await client.trash(first.image_id)

        [again], _ = await run(source)
        [included], _ = await run(source, include_closed=True)

    assert (again.status, "--include-closed" in again.error) == ("skipped", True)
    assert [image["id"] async for image in client.images()] == [included.image_id]


async def test_a_replacement_uncovers_only_if_asked(world, client, run, export, monkeypatch):
    old_id = str(await world.completed(key="k", processing="redact:10x10+0+0"))

    async def completed(self, image_id, _seconds):
        await world.complete(UUID(image_id))
        return await self.get(image_id)

    monkeypatch.setattr(AsyncClient, "wait", completed)
    async with export([{"key": "k", "content": "a new caption"}]) as source:
        [refused], _ = await run(source, replace=True)
        kept = [image["id"] async for image in client.images()]
        [replaced], _ = await run(source, replace=True, uncover=True)

    assert (refused.status, refused.image_id, refused.link, kept) == ("failed", old_id, "", [old_id])
    assert "--uncover" in refused.error
    assert (replaced.status, (await client.get(replaced.image_id))["key"]) == ("replaced", "k")


@pytest.mark.parametrize("replace", [False, True])
async def test_a_changed_file_is_imported_and_the_trashed_one_still_skipped(client, run, export, replace):
    async with export([{"key": "k"}]) as source:
        [first], _ = await run(source)
    await client.trash(first.image_id)
    async with export([{"key": "k", "content": "new"}]) as source:
        [changed], _ = await run(source)
    async with export([{"key": "k"}]) as source:
        [again], _ = await run(source, replace=replace)

    assert (changed.status, again.status) == ("imported", "skipped")
    assert [image["id"] async for image in client.images()] == [changed.image_id]


@pytest.mark.parametrize("key", ["k", None])
async def test_the_upload_has_the_window_and_a_later_one_stays(client, run, export, key):
    line = {"key": key, "public_from": "2090-01-01T00:00:00Z", "public_until": "2091-01-01T00:00:00Z"}
    async with export([line]) as source:
        [first], _ = await run(source)
        imported = await client.get(first.image_id)
        await client.update(first.image_id, public_until="2095-01-01T00:00:00Z")
        [again], _ = await run(source, replace=True)

    assert (imported["public_from"][:4], imported["public_until"][:4]) == ("2090", "2091")
    assert (again.status, "window" in again.warning) == ("there already", True)
    assert (await client.get(first.image_id))["public_until"][:4] == "2095"


async def test_a_later_list_narrows_the_window_and_never_widens_it(world, client, run, tmp_path, monkeypatch):
    (picture := tmp_path / "a.jpg").write_bytes(PICTURE)
    monkeypatch.setattr(UrlList, "fetch", AsyncMock(return_value=picture))
    monkeypatch.setattr(UrlList, "fingerprint", AsyncMock(return_value=""))
    listed = tmp_path / "list.csv"
    seen = []
    for window in (",", "2090-01-01T00:00:00Z,", "2089-01-01T00:00:00Z,2091-01-01T00:00:00Z", ","):
        listed.write_text(f"url,public_from,public_until\nhttp://localhost/a.jpg,{window}\n")
        async with open_source(world.settings, str(listed), (), ListOptions()) as source:
            [outcome], _ = await run(source)
        image = await client.get(outcome.image_id)
        seen.append((outcome.status, *(image[edge] and image[edge][:4] for edge in ("public_from", "public_until"))))

    assert seen == [
        ("imported", None, None),
        ("there already", "2090", None),
        ("there already", "2090", "2091"),
        ("there already", "2090", "2091"),
    ]


@pytest.mark.parametrize(
    ("member", "cause"),
    [
        ({"publicFrom": "2090-01-01T00:00:00Z"}, "publicFrom: seems meant to protect"),
        ({"isPrivate": True}, "isPrivate: seems meant to protect"),
        ({"public_from": "2090-01-01 09:00-12:00"}, "public_from: .*span"),
    ],
)
async def test_an_edited_manifest_that_would_lose_a_protection_is_refused(export, member, cause):
    with pytest.raises(WrongUsage, match=f"line 1 .*{cause}"):
        async with export([member]) as source:
            await anext(source.entries())


async def test_a_picture_that_is_stored_without_its_key_keeps_its_window(client, run, export):
    hiding = {"first_rendition": "default", "renditions": {"default": "flip"}, "hides": {"default": ["area"]}}
    window = {"public_from": "2090-01-01T00:00:00Z", "public_until": "2091-01-01T00:00:00Z"}
    async with export([{"key": "k"} | hiding | window]) as source:
        [outcome], _ = await run(source)

    [image] = [each async for each in client.images()]
    assert (outcome.status, outcome.image_id, outcome.link) == ("failed", image["id"], "")
    assert image["key"] is None
    assert (image["public_from"], image["public_until"]) == (window["public_from"], window["public_until"])
