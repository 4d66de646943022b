"""Fetches of one path that overlap, on two gateways: the fetch that began last wins, whenever it ends.

tests/contract/test_fetch_order.py tries many more orders.
"""

import pytest

from tests.support.by_path.held_fetches import FAILING, GONE, held_service, outcome


@pytest.fixture
async def service():
    async with held_service() as service:
        yield service


@pytest.fixture
async def copied(service):
    assert await service.get() == "old"
    return service


async def on_both(service):
    return [await service.get(gateway) for gateway in (0, 1)]


async def test_a_new_version_does_not_join_a_first_fetch_from_before(service):
    await service.begin()
    service.origin.has = "new"

    assert await service.get(version="2") == "new"
    assert await on_both(service) == ["new", "new"]


async def test_the_older_of_two_revalidations_loses_although_it_ends_last(copied):
    copied.origin.has = "new"
    _, older = await copied.begin(0, "2")
    copied.origin.has = "third"
    assert await copied.get(1, "3", leaving=[older]) == "third"

    await copied.finish()

    assert await on_both(copied) == ["third", "third"]


@pytest.mark.parametrize("purging", [0, 1])
async def test_a_request_after_a_purge_does_not_get_the_404_of_a_fetch_from_before(service, purging):
    service.origin.has = GONE
    await service.begin()
    service.origin.has = "new"
    await service.purge(purging)

    assert await service.get() == "new"
    assert await on_both(service) == ["new", "new"]


async def test_a_revalidation_does_not_bring_back_a_deleted_copy(copied):
    copied.origin.has = "new"
    await copied.begin(0, "2")
    copied.origin.has = GONE
    await copied.delete(1)

    await copied.finish()

    assert await copied.holder() is None
    assert await on_both(copied) == [GONE, GONE]


async def test_an_older_404_does_not_delete_a_copy_that_a_newer_fetch_has_confirmed(copied):
    copy = await copied.holder()
    copied.origin.has = GONE
    _, older = await copied.begin(0, "2")
    copied.origin.has = "old"
    assert await copied.get(1, "3", leaving=[older]) == "old"

    await copied.finish()

    assert await on_both(copied) == ["old", "old"]
    assert (await copied.holder()).id == copy.id


async def test_an_older_304_does_not_show_a_pinned_copy_that_a_newer_404_has_hidden(copied):
    await copied.pin()
    _, older = await copied.begin(0, "2")
    copied.origin.has = GONE
    assert await copied.get(1, "3", leaving=[older]) == GONE

    await copied.finish()

    assert await on_both(copied) == [GONE, GONE]


@pytest.mark.parametrize("has_copy", [False, True])
@pytest.mark.parametrize("news", ["purge", "purge on the other gateway", "version"])
async def test_a_request_does_not_wait_for_a_fetch_from_before_a_purge_or_its_version(service, news, has_copy):
    if has_copy:
        await service.get()
        await service.purge()
    _, hanging = await service.begin()
    service.origin.has = "new"
    if news != "version":
        await service.purge(0 if news == "purge" else 1)

    assert await service.get(0, "2" if news == "version" else "", leaving=[hanging]) == "new"


@pytest.mark.parametrize(("trouble", "failure"), [(GONE, GONE), (FAILING, 502)])
async def test_a_new_version_asks_once_although_a_failure_is_remembered(service, trouble, failure):
    service.origin.has = trouble
    for version, fetches in (("", 1), ("", 1), ("2", 2), ("2", 2), ("", 2)):
        assert (await service.get(0, version), len(service.origin.fetches)) == (failure, fetches)
    service.origin.has = "new"

    assert await service.get(0, "3") == "new"


@pytest.mark.parametrize("later", ["404", "purge", "deletion"])
async def test_a_waiting_replacement_does_not_take_the_path_after_a_later(copied, later):
    copied.origin.has = "new"
    request, fetch = await copied.begin(0, "2")
    await copied.end(fetch)
    assert len(copied.replacements) == 1
    copied.origin.has = GONE
    if later == "404":
        _, fetch = await copied.begin(1, "3")
        await copied.end(fetch)
    else:
        await (copied.purge if later == "purge" else copied.delete)(1)

    await copied.finish()

    assert await on_both(copied) == [GONE, GONE]
    assert outcome(request) == GONE
