"""Shares the issuer's last known keys between gateways.

The store is only a fallback, so its errors go no further than the log.
"""

import asyncio
import json
from collections.abc import Callable
from datetime import timedelta
from typing import Any

from common.observability.telemetry import log
from common.ports.issuer import MAX_DOCUMENT_CHARACTERS, IssuerKeyStore

# The document may be stale, as in a restored backup. The issuer may have retired its keys since.
MAX_AGE = timedelta(hours=24)
LOAD_SECONDS = 2.0
RETRY_SECONDS = 10.0


class SharedKeys:
    """The stored document of one address."""

    def __init__(self, store: IssuerKeyStore, address: str) -> None:
        self._store = store
        self._address = address
        self._saving: asyncio.Task[None] | None = None

    def save(self, content: dict[str, Any], age: Callable[[], timedelta]) -> None:
        """Saves in the background, and retries until it succeeds or newer content replaces it."""
        document = json.dumps(content)
        if len(document) > MAX_DOCUMENT_CHARACTERS:
            log.warning("the issuer's keys are too large to be shared", characters=len(document))
            document = "{}"  # the earlier document may hold retired keys
        if self._saving is not None:
            self._saving.cancel()
        self._saving = asyncio.create_task(self._save(document, age))

    async def load(self) -> bytes | None:
        """Returns the document, or None if there is no recent one or the store doesn't respond promptly."""
        try:
            async with asyncio.timeout(LOAD_SECONDS):
                document = await self._store.load(self._address, MAX_AGE)
        except Exception as error:  # noqa: BLE001 - also a missing table, before the migration
            log.warning("the issuer's stored keys could not be read", reason=repr(error))
            return None
        return document.encode() if document else None

    async def close(self) -> None:
        if self._saving is not None:
            self._saving.cancel()
            await asyncio.wait([self._saving])

    async def _save(self, document: str, age: Callable[[], timedelta]) -> None:
        report = log.warning
        while True:
            try:
                await self._store.save(self._address, document, age)
            except Exception as error:  # noqa: BLE001 - also a missing table, before the migration
                report("the issuer's keys could not be stored yet", reason=repr(error))
                report = log.debug
                await asyncio.sleep(RETRY_SECONDS)
            else:
                return
