"""How slowly an upload may come in.

By a clock that skips the time in which nothing happens.
"""

import asyncio
from collections.abc import AsyncIterator

import pytest

from common.errors import BadRequest
from gateway.http.multipart import receive_form
from gateway.http.spool import BudgetedSpool, MemoryBudget
from gateway.requests.uploads import FIELDS
from tests.support.virtual_time import VirtualLoop

HEAD = b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n'
END = b"\r\n--x--\r\n"
LIMIT = 10 << 20


def received(pauses: list[float], piece: bytes) -> tuple[int, float]:
    """Returns the size of a picture whose pieces come after these pauses, and when it was there."""

    async def body() -> AsyncIterator[bytes]:
        yield HEAD
        for pause in pauses:
            await asyncio.sleep(pause)
            yield piece
        yield END

    async def receive() -> tuple[int, float]:
        began = asyncio.get_running_loop().time()
        try:
            with BudgetedSpool(MemoryBudget(0)) as spool:
                form = await receive_form(body(), "multipart/form-data; boundary=x", None, LIMIT, FIELDS, spool)
                return form.size_bytes, asyncio.get_running_loop().time() - began
        except BadRequest:
            return 0, asyncio.get_running_loop().time() - began

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(receive())


@pytest.mark.parametrize(
    "pauses", [[10.0] * 1000, [1.0] * 100 + [29.0] * 100, [60.0]], ids=["a byte every 10 s", "slower", "none"]
)
def test_a_client_that_only_holds_its_place_soon_loses_it(pauses: list[float]) -> None:
    size, seconds = received(pauses, b"\xff")

    assert size == 0
    assert seconds < 40


@pytest.mark.parametrize("begins_after", [0.0, 25.0])
def test_a_phone_with_a_poor_connection_gets_its_10_mb_through(begins_after: float) -> None:
    # given 10 KiB a second, with a tunnel of 20 seconds in the middle
    pauses = [begins_after, *[1.0] * 500, 20.0, *[1.0] * 522]

    size, seconds = received(pauses, bytes(10 << 10))

    assert size == LIMIT
    assert seconds > 1000
