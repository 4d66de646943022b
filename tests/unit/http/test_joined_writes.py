"""A response's head goes out with its body, and never waits for a body that comes later."""

import asyncio
from unittest.mock import Mock, call

import pytest

from gateway.server import JoinedWrites


@pytest.fixture
def transport():
    return Mock(is_closing=lambda: False)


async def test_a_head_and_its_body_are_one_write(transport):
    writes = JoinedWrites(transport)
    for data in (b"head", b"body", b"more"):
        writes.write(data)
    await asyncio.sleep(0)

    assert transport.mock_calls == [call.writelines([b"head", b"body"]), call.write(b"more")]


async def test_a_head_does_not_wait_for_a_later_body(transport):
    JoinedWrites(transport).write(b"head")
    await asyncio.sleep(0)

    assert transport.mock_calls == [call.writelines([b"head"])]


async def test_a_head_is_sent_before_the_connection_closes(transport):
    writes = JoinedWrites(transport)
    writes.write(b"head")
    writes.close()

    assert transport.mock_calls == [call.writelines([b"head"]), call.close()]


async def test_nothing_is_written_to_a_connection_that_has_closed_meanwhile(transport):
    JoinedWrites(transport).write(b"head")
    transport.is_closing = lambda: True
    await asyncio.sleep(0)

    assert transport.mock_calls == []
