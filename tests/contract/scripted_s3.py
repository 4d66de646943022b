"""An S3 server that responds as a test says."""

from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager

import pytest

from common.adapters.minio import MinioBlobStore
from common.errors import Unavailable
from tests.support.servers.sockets import http_response

# For stores that are silent. The others get so long that the test's own timeout comes first.
LIMIT_SECONDS = 1.0
DONE = http_response("200 OK")


def s3_error(status: str, code: str) -> bytes:
    return http_response(status, f"<Error><Code>{code}</Code><Message>no</Message></Error>".encode())


@asynccontextmanager
async def store_at(endpoint: str, concurrency: int = 4, seconds: float = 3600) -> AsyncIterator[MinioBlobStore]:
    store = MinioBlobStore(endpoint, "access", "secret-key", "us-east-1", seconds, concurrency)
    try:
        yield store
    finally:
        await store.close()


async def unavailable(call: Awaitable[None]) -> str:
    """Returns the reason."""
    with pytest.raises(Unavailable) as raised:
        await call
    assert raised.value.service == "object store"
    return raised.value.reason
