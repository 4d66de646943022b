"""What an upload's `Idempotency-Key` may be."""

import pytest

from tests.support.api.gateway import ALICE, PICTURE, slug


@pytest.mark.parametrize("key", ["", "x" * 256], ids=["empty", "too long"])
async def test_a_key_that_is_empty_or_too_long_is_refused(world, key):
    response = await world.http.post(
        "/api/v1/upload", headers=ALICE | {"Idempotency-Key": key}, files={"image": PICTURE}
    )

    assert slug(response) == (422, "validation")
