"""Files that must not come back into an account."""

import pytest

from common.domain.images.change import Change
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import IdempotencyKey
from common.errors import FileHidden
from tests.contract.keyed_images import COPY, TWO, add, end, holder, new, on_sql, replacing
from tests.support.rows.image_stores import HOUR

ONCE = IdempotencyKey(text="once", fingerprint="same")


async def refuse(images, image):
    hidden = HiddenFile(image_id=image.id, owner=image.owner, sha256=image.sha256)
    await images.add_hidden_file(hidden)
    return hidden


async def hide(images):
    """Returns the original, which is an earlier version now, and its copy."""
    old = await add(images, "a")
    await refuse(images, old)
    copy = await replacing(images, "b")
    await end(images, copy)
    return old, copy


@pytest.mark.parametrize("key", ["shop/red.jpg", "free.jpg", None])
@pytest.mark.parametrize("processings", [TWO[:1], TWO, ()])
@pytest.mark.parametrize("options", [{}, {"max_stored_bytes": 10**12}, {"key": ONCE}])
async def test_an_upload_of_the_file_is_refused_and_others_are_not(images, key, processings, options):
    old, _ = await hide(images)
    await images.mark_deleted(old.id, None, HOUR)
    await images.remove(old.id)
    again = new("a", *processings, key=key)

    with pytest.raises(FileHidden, match=f"DELETE /api/v1/hidden-files/{old.id}"):
        await images.add(again, HOUR, **options)

    assert await images.get(again.id) is None
    of_bob = new("a", *processings, owner="bob", key=key)
    await images.add(of_bob, HOUR, **options)
    assert len((await images.get(of_bob.id)).renditions) == len(processings)


async def test_an_owners_hidden_files_are_listed_in_pages(images):
    own = [await refuse(images, new(content)) for content in "abc"]
    await refuse(images, new("a", owner="bob"))
    first, second, third = sorted(own, key=lambda each: each.image_id)

    assert await images.list_hidden_files([first.owner], after=None, limit=2) == [first, second]
    assert await images.list_hidden_files([first.owner], after=second.image_id, limit=2) == [third]


async def test_a_sync_cannot_overtake_the_waiting_copy(images):
    await refuse(images, await add(images, "a"))
    copy = await replacing(images, "b")
    with pytest.raises(FileHidden):
        await replacing(images, "a")
    await end(images, copy)
    assert await holder(images) == copy.id


async def test_a_replacement_that_was_hidden_while_it_waited_gets_no_key(images):
    current = await add(images, "b")
    waiting = await replacing(images, "a")
    await refuse(images, waiting)
    await end(images, waiting)
    assert await holder(images) == current.id


async def test_the_original_is_neither_moved_nor_restored(images):
    old, copy = await hide(images)
    for change in (Change(key="free", sets_key=True), Change(key="shop/red.jpg", sets_key=True, overwrites=True)):
        with pytest.raises(FileHidden):
            await images.change(old.id, None, change)

    await images.change(copy.id, None, Change(trashed=True))
    await images.change(copy.id, None, Change(trashed=False))
    assert (await images.get(old.id)).is_trashed
    with pytest.raises(FileHidden):
        await images.change(old.id, None, Change(trashed=False))


async def test_a_sources_copy_is_refused_too(images):
    await refuse(images, new("a"))
    with pytest.raises(FileHidden):
        await add(images, "a", copy=COPY)


async def test_allowing_a_file_removes_all_of_the_owners_records_of_it(images):
    hidden = await refuse(images, new("a"))
    await refuse(images, new("a"))
    others = [await refuse(images, new("b")), await refuse(images, new("a", owner="bob"))]

    await images.remove_hidden_file(hidden)

    assert (await add(images, "a")).key
    assert [await images.hidden_file(each.image_id) for each in others] == others


async def test_a_copy_of_an_unknown_file_refuses_every_replacement_wherever_it_moves(images):
    copy = (await images.add(new("b", key="before"), HOUR)).image
    other = (await images.add(new("c", key="other"), HOUR)).image
    hidden = HiddenFile(image_id=copy.id, owner=copy.owner, sha256=None)
    await images.add_hidden_file(hidden)
    await images.change(copy.id, None, Change(key="shop/red.jpg", sets_key=True))

    for content, processings in (("a", ()), ("b", TWO)):
        with pytest.raises(FileHidden, match=f"any replacement.*{copy.id}"):
            await replacing(images, content, *processings)
    with pytest.raises(FileHidden):
        await images.change(other.id, None, Change(key="shop/red.jpg", sets_key=True, overwrites=True))
    assert (await replacing(images, "b")).id == copy.id

    await images.remove_hidden_file(hidden)
    assert (await replacing(images, "a")).replaces == copy.id


@on_sql
async def test_an_erasure_removes_the_accounts_records(images):
    of_alice = await refuse(images, new("a"))
    of_bob = await refuse(images, new("a", owner="bob"))

    assert await images.has_data("alice")
    await images.begin_erasure("alice")
    while await images.remove_records("alice", 10):
        pass

    assert [await images.hidden_file(each.image_id) for each in (of_alice, of_bob)] == [None, of_bob]
