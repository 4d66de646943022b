"""A path remembers a file that was closed there, so that neither its origin nor an import shows that again."""

import pytest

from tests.contract.keyed_images import on_sql
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.publisher import KEY, after, publishing
from tests.support.by_path.sources import CAT, NEW

pytestmark = on_sql
REDACTED = {"processing": "redact:10x10+5+5"}
CLOSINGS = {
    "redacted": REDACTED,
    "embargoed": {"public_from": after(days=1)},
    "ending": {"public_until": after(days=1)},
}


@pytest.fixture
async def alice(images):
    async with publishing(images) as publisher:
        yield publisher


async def delete(alice, image):
    (await alice.http.delete(f"/api/v1/images/{image['id']}", headers=ALICE)).raise_for_status()


async def move(alice, image):
    await alice.change(image, key="shop/elsewhere.jpg")


async def replace_and_move(alice, _image):
    await move(alice, await alice.upload(NEW, replace="true", **REDACTED))


async def purge(alice, **options):
    response = await alice.http.post("/api/v1/purges", json={"url": CAT} | options, headers=ALICE)
    return response.raise_for_status().json()["detail"]


async def at_path(alice):
    alice.restart()
    [status] = await alice.statuses(CAT)
    return status


async def imported(alice, **form):
    response = await alice.send(respect_trash="true", **form)
    return response.is_success or slug(response)[1]


@pytest.mark.parametrize(
    ("closing", "leave"),
    [("redacted", delete), ("redacted", move), ("embargoed", delete), ("ending", move), ("ending", replace_and_move)],
)
async def test_a_file_stays_out_of_the_path_that_it_has_left_closed(alice, closing, leave):
    await leave(alice, await alice.upload(**CLOSINGS[closing]))
    assert "purge with force" in await purge(alice)
    assert await at_path(alice) == 404
    assert await imported(alice) == "trashed-file"

    await purge(alice, force=True)
    assert await at_path(alice) == 200


@pytest.mark.parametrize("leave", [delete, move])
async def test_the_origins_file_follows_an_upload_that_was_plain_and_public(alice, leave):
    await leave(alice, await alice.upload(public_from=after(days=-1)))
    assert await at_path(alice) == 200


@pytest.mark.parametrize(("word", "status"), [("restore", 200), ("upload", 200), ("upload another", 404)])
async def test_only_publishing_that_very_file_ends_the_record(alice, word, status):
    image = await alice.change(await alice.upload(), trashed=True)
    if word == "restore":
        holder = await alice.change(image, trashed=False)
    else:
        holder = await (alice.upload() if word == "upload" else alice.upload(NEW))
    await delete(alice, holder)
    assert await at_path(alice) == status


async def test_a_deleted_copy_whose_window_has_ended_is_not_fetched_again(alice):
    await delete(alice, await alice.change(await alice.copy(), public_until=after(days=-1)))
    assert await at_path(alice) == 404


async def test_an_embargoed_copy_stays_out_after_an_upload_has_had_its_path(alice):
    await alice.change(await alice.copy(), public_from=after(days=1))
    await alice.change(await alice.upload(NEW), trashed=True)
    assert await at_path(alice) == 404


@pytest.mark.parametrize(("labels", "status"), [({"public_from": after(days=1)}, 404), ({}, 200)])
async def test_a_copy_is_restored_with_its_labels_after_a_takedown_is_lifted(alice, labels, status):
    copy = await alice.change(await alice.copy(), tags=["cat"], **labels)
    await alice.take_down(copy)
    (await alice.http.delete(f"/api/v1/hidden-files/{copy['id']}", headers=ALICE)).raise_for_status()
    assert await at_path(alice) == status

    restored = await alice.change(copy, trashed=False, public_from=None)
    assert (restored["key"], restored["tags"]) == (KEY, ["cat"])
    assert await at_path(alice) == 200


@pytest.mark.parametrize("key", [KEY, None])
async def test_an_import_skips_what_the_account_has_trashed_under_any_key(alice, key):
    image = await alice.upload(key=key)
    await move(alice, image)
    await alice.change(image, trashed=True)
    assert await imported(alice, key=key) == "trashed-file"

    await delete(alice, image)
    assert await imported(alice, key=key) == "trashed-file"

    await alice.upload(key="shop/again.jpg")
    assert await imported(alice, key=key) is True


async def test_an_import_skips_a_file_that_was_moved_away_and_then_embargoed(alice):
    image = await alice.upload()
    await move(alice, image)
    await alice.change(image, public_from=after(days=1))
    assert await imported(alice) == "trashed-file"
    assert await imported(alice, key="shop/never-there.jpg") is True
    assert await imported(alice) is True
