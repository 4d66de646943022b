"""Who gets an image key when retried replacements were accepted under different holders."""

import pytest

from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.image_keys import has_lost_target
from tests.contract.keyed_images import KEY, add, end, holder, new, replacing
from tests.support.rows.image_stores import HOUR

TRASH = Change(trashed=True)
RESTORE = Change(trashed=False)
REMOVALS = ("deleted", "trashed", "moved")


async def remove(images, image, how):
    if how == "deleted":
        await images.mark_deleted(image.id, None, HOUR)
    else:
        await images.change(image.id, None, TRASH if how == "trashed" else Change(key=f"old/{image.id}", sets_key=True))


async def retried_chain(images, *, is_cancelled=True, clocks_agree=True):
    """Returns four versions.

    The second has the key. The third was to replace the first, and the fourth the second.
    """
    first = await add(images, "a")
    second, third = sorted((new(each) for each in "bc"), key=lambda each: each.id, reverse=not clocks_agree)
    for each in second, third:
        await images.add(each, HOUR, asks_to_replace=True)
    await end(images, second)
    fourth = await replacing(images, "d")
    for each in third, fourth:
        await (images.cancel(each.id) if is_cancelled else end(images, each, well=False))
        assert await images.retry_failed(each.id)
    return first, second, third, fourth


@pytest.mark.parametrize("case", [{}, {"is_cancelled": False}, {"clocks_agree": False}], ids=str)
async def test_the_last_version_gets_the_key(images, case):
    *_, third, fourth = await retried_chain(images, **case)

    for each in third, fourth:
        await end(images, each)
        assert await holder(images) == each.id


@pytest.mark.parametrize("how", REMOVALS)
async def test_earlier_versions_may_be_removed_meanwhile(images, how):
    first, second, third, fourth = await retried_chain(images)
    await end(images, third)
    for each in first, second:
        await remove(images, each, how)
    await end(images, fourth)

    assert await holder(images) == fourth.id


def test_the_ids_decide_once_the_rows_of_earlier_versions_are_gone():
    first = uuid7()
    second = uuid7()
    third = new("c", replaces=first)

    assert not has_lost_target(new("d", replaces=second), third, [third.id])
    assert has_lost_target(new("d", replaces=uuid7()), third, [third.id])


@pytest.mark.parametrize("how", REMOVALS)
async def test_no_retry_gets_the_key_of_a_removed_picture(images, how):
    await add(images, "e")
    await end(images, unrelated := await replacing(images, "f"))
    await images.change(unrelated.id, None, TRASH)
    _, second, third, fourth = await retried_chain(images)
    await remove(images, second, how)

    await end(images, third)
    assert await images.by_key("alice", KEY) is None
    await images.change(unrelated.id, None, RESTORE)
    await end(images, fourth)
    assert await holder(images) == unrelated.id


@pytest.mark.parametrize("is_restored", [False, True])
async def test_a_deleted_pictures_retry_does_not_displace_a_version_that_took_the_free_key(images, is_restored):
    await add(images, "a")
    second, third = [await replacing(images, each) for each in "bc"]
    await end(images, second)
    if is_restored:
        await end(images, third)
        await images.change(third.id, None, TRASH)
        await images.change(second.id, None, Change(key=KEY, sets_key=True, trashed=False))
    await end(images, fourth := await replacing(images, "d"), well=False)
    await remove(images, second, "deleted")
    await (images.change(third.id, None, RESTORE) if is_restored else end(images, third))

    await images.retry_failed(fourth.id)
    await end(images, fourth)

    assert await holder(images) == third.id
