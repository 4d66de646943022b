"""An IssuerKeyStore in memory, by the event loop's clock."""

import asyncio

from common.ports.issuer import MAX_DOCUMENT_CHARACTERS


class FakeIssuerKeyStore:
    def __init__(self):
        self.rows = {}

    async def save(self, address, document, age):
        fetched_at = asyncio.get_running_loop().time() - age().total_seconds()
        if address not in self.rows or self.rows[address][1] < fetched_at:
            self.rows[address] = document, fetched_at

    async def load(self, address, max_age):
        if address not in self.rows:
            return None
        document, fetched_at = self.rows[address]
        is_recent = asyncio.get_running_loop().time() - fetched_at <= max_age.total_seconds()
        return document if is_recent and len(document) <= MAX_DOCUMENT_CHARACTERS else None
