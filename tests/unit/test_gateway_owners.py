"""The owners of linked images are found in few queries, and take limited memory."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from common.domain.ids import uuid7
from common.errors import Unavailable
from gateway.owners import Owners


async def test_a_crowd_shares_one_query_whose_answer_is_remembered() -> None:
    ids = [uuid7() for _ in range(100)]
    images = AsyncMock(owners=AsyncMock(return_value={ids[0]: "alice"}))
    owners = Owners(images)

    for _ in range(2):
        assert await asyncio.gather(*map(owners.find, ids)) == ["alice"] + [None] * 99

    images.owners.assert_awaited_once_with(set(ids))


async def test_a_query_that_failed_is_repeated_for_the_next_client() -> None:
    image_id = uuid7()
    owners = Owners(AsyncMock(owners=AsyncMock(side_effect=[Unavailable("database", "away"), {image_id: "alice"}])))

    with pytest.raises(Unavailable):
        await owners.find(image_id)

    assert await owners.find(image_id) == "alice"


async def test_only_so_many_images_wait_and_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.owners.MOST_WANTED", 2)
    monkeypatch.setattr("gateway.owners.MOST_KNOWN", 2)
    ids = [uuid7() for _ in range(3)]
    owners = Owners(AsyncMock(owners=AsyncMock(side_effect=lambda wanted: dict.fromkeys(wanted, "alice"))))

    *found, refused = await asyncio.gather(*map(owners.find, ids), return_exceptions=True)

    assert isinstance(refused, Unavailable)
    assert [*found, await owners.find(ids[2])] == ["alice"] * 3
    assert [owners.known(each) for each in ids].count(None) == 1
