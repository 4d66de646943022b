"""What IssuerKeyStore promises, of every adapter and the fake."""

from uuid import uuid4

import pytest

from common.adapters.sql.accounts.issuer_keys import SqlIssuerKeyStore
from common.adapters.sql.connections.database import Database
from common.ports.issuer import MAX_DOCUMENT_CHARACTERS
from tests.support.access.fake_issuer_keys import FakeIssuerKeyStore
from tests.support.rows.image_stores import HOUR


@pytest.fixture
def store(images):
    return SqlIssuerKeyStore(images) if isinstance(images, Database) else FakeIssuerKeyStore()


@pytest.fixture
def address():
    return f"http://localhost/{uuid4()}"


async def test_the_latest_fetch_wins_in_any_order(store, address):
    for document, hours in [("first", 3), ("latest", 1), ("delayed", 2)]:
        await store.save(address, document, lambda hours=hours: hours * HOUR)

    assert await store.load(address, 9 * HOUR) == "latest"
    assert await store.load(f"{address}/other", 9 * HOUR) is None


async def test_a_document_that_is_too_old_or_too_long_is_not_loaded(store, address):
    await store.save(address, "x" * MAX_DOCUMENT_CHARACTERS, lambda: 2 * HOUR)
    assert await store.load(address, 3 * HOUR)
    assert await store.load(address, HOUR) is None

    await store.save(address, "x" * (MAX_DOCUMENT_CHARACTERS + 1), lambda: HOUR)
    assert await store.load(address, 3 * HOUR) is None
