"""How much a caller has stored, and what happens at the limit."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from common.errors import readable_size
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, RESULT, World, running, slug, unavailable

USAGE = "/api/v1/usage"
OF_ALICE = {"owner": "alice", "account": "alice", "role": "user"}
QUOTA = len(PICTURE) * 3 // 2
# The result is expected to have no bytes to speak of.
SMALL = "resize:1"


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with running(max_stored_bytes=QUOTA) as world:
        yield world


async def usage(world: World, who: dict[str, str], **query: str) -> dict[str, Any]:
    response = await world.http.get(USAGE, headers=who, params=query)
    assert response.status_code == 200, response.text
    found: dict[str, Any] = response.json()
    return found


async def test_an_upload_over_the_limit_is_refused_until_something_is_deleted(world: World) -> None:
    first = await world.uploaded(processing=SMALL)

    refused = await world.upload(processing=SMALL)

    assert slug(refused) == (409, "quota-exceeded")
    assert f"stored {readable_size(len(PICTURE))} of {readable_size(QUOTA)}," in refused.json()["detail"]
    assert await usage(world, ALICE) == OF_ALICE | {
        "images": 1,
        "stored_bytes": len(PICTURE),
        "max_stored_bytes": QUOTA,
    }
    assert (await world.http.delete(f"/api/v1/images/{first}", headers=ALICE)).status_code == 200
    assert await usage(world, ALICE) == OF_ALICE | {"images": 0, "stored_bytes": 0, "max_stored_bytes": QUOTA}
    await world.uploaded(processing=SMALL)


async def test_the_result_counts_before_it_is_there(world: World) -> None:
    assert slug(await world.upload()) == (409, "quota-exceeded")
    await world.uploaded(processing=SMALL)


async def test_without_a_limit_there_is_none() -> None:
    async with running() as world:
        await world.completed()
        assert await usage(world, ALICE) == OF_ALICE | {
            "images": 1,
            "stored_bytes": len(PICTURE) + len(RESULT),
            "max_stored_bytes": None,
        }


async def test_somebody_elses_usage_is_for_admins(world: World) -> None:
    await world.uploaded(processing=SMALL)

    assert (
        (await usage(world, ADMIN, owner="alice"))["images"]
        == (await usage(world, ALICE, owner="alice"))["images"]
        == 1
    )
    assert (await usage(world, ADMIN))["images"] == (await usage(world, BOB))["images"] == 0
    assert (await usage(world, ADMIN, owner="alice")).items() >= {"owner": "alice", "account": "root"}.items()
    # whether or not somebody else is anybody
    for owner in ("alice", "nobody"):
        assert slug(await world.http.get(USAGE, headers=BOB, params={"owner": owner})) == (403, "forbidden")


async def test_the_database_is_unavailable(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.images, "usage", unavailable)

    assert slug(await world.get(USAGE)) == (503, "unavailable")
