"""Verifies API keys against a copy of their table, and passes other tokens on to the issuer's verifier.

The whole table is read, at most twice a second, so neither right keys nor wrong ones cause a query each. A key is
refused only by a read that began after its request, so a new key works at once. A key is accepted only by a recent
read, so a revocation holds even for a gateway that can't reach the database: it raises Unavailable instead.
"""

import asyncio
import math
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, date, datetime
from typing import TYPE_CHECKING

from common.domain.accounts.api_key import PREFIX, SECRET, ApiKey, hash_of
from common.domain.accounts.principal import Principal
from common.errors import NotMigrated, Unauthorized, Unavailable, WrongConfiguration
from common.ports.issuer import TokenVerifier
from common.runtime.coalescer import Coalescer

if TYPE_CHECKING:
    from common.adapters.sql.accounts.api_keys import ApiKeyStore

MIN_READ_INTERVAL_SECONDS = 0.5
# An older copy is refreshed in the background.
FRESH_SECONDS = 1.5
# With an older copy, requests wait for the next one.
MAX_AGE_SECONDS = 3.0
PAGE_TIMEOUT_SECONDS = 1.0
_DATABASE_ERRORS = (Unavailable, NotMigrated, WrongConfiguration)


class ApiKeyVerifier:
    """Verifies API keys.

    `issuer` verifies whatever isn't a key; without one, only keys work.
    `clock` returns seconds since 1970.
    """

    def __init__(
        self, store: ApiKeyStore, issuer: TokenVerifier | None, clock: Callable[[], float] = time.time
    ) -> None:
        self._store = store
        self._issuer = issuer
        self._clock = clock
        self._keys: dict[str, tuple[ApiKey, Principal]] = {}  # by hash
        self._reads_begun = self._read_number = 0
        self._read_at = self._tried_at = -math.inf  # when the last successful read began, and the last read
        self._reading = Coalescer[None, None](self._read)
        self._used: set[str] = set()  # hashes of the keys that were used since the last read
        self._noting = Coalescer[tuple[str, date], None](self._note_use)

    async def verify(self, token: str) -> Principal:
        if not token.startswith(PREFIX):
            if self._issuer is None:
                raise Unauthorized(f"This service takes only API keys, which begin with {PREFIX}.")
            return await self._issuer.verify(token)
        found = await self._find(hash_of(token)) if SECRET.fullmatch(token) else None
        if found is None:
            raise Unauthorized("The API key is wrong, or was revoked.")
        key, principal = found
        now = self._clock()
        if now >= principal.expires_at:
            raise Unauthorized("The API key has expired.")
        if key.secret_hash not in self._used:
            self._used.add(key.secret_hash)
            if (today := datetime.fromtimestamp(now, UTC).date()) > (key.last_used_on or date.min):
                with self._noting.join((key.secret_hash, today)):
                    pass
        return principal

    async def check(self) -> None:
        if self._issuer is not None:
            await self._issuer.check()

    async def has_keys(self) -> bool:
        if not self._keys or self._age() > MAX_AGE_SECONDS:
            with suppress(TimeoutError, *_DATABASE_ERRORS):
                async with asyncio.timeout(PAGE_TIMEOUT_SECONDS):
                    await self._reading.run(None)
        return any(self._clock() < principal.expires_at for _, principal in self._keys.values())

    async def close(self) -> None:
        for task in self._reading.tasks:
            task.cancel()
        await asyncio.gather(*self._reading.tasks, *self._noting.tasks, return_exceptions=True)

    def _age(self) -> float:
        return asyncio.get_running_loop().time() - self._read_at

    async def _find(self, secret_hash: str) -> tuple[ApiKey, Principal] | None:
        earlier_reads = self._reads_begun
        while self._read_number <= earlier_reads and (secret_hash not in self._keys or self._age() > MAX_AGE_SECONDS):
            await self._reading.run(None)
        if self._age() > FRESH_SECONDS:
            with self._reading.join(None):
                pass
        return self._keys.get(secret_hash)

    async def _read(self, _: None) -> None:
        now = asyncio.get_running_loop().time
        await asyncio.sleep(max(0, self._tried_at + MIN_READ_INTERVAL_SECONDS - now()))
        self._tried_at = now()
        self._reads_begun += 1
        self._keys = {key.secret_hash: (key, key.principal()) for key in await self._store.all_api_keys()}
        self._read_at, self._read_number = self._tried_at, self._reads_begun
        self._used.clear()

    async def _note_use(self, use: tuple[str, date]) -> None:
        """If this fails, the key's first use after the next read tries again."""
        with suppress(*_DATABASE_ERRORS):
            await self._store.note_api_key_use(*use)
