"""Fetches the realm's keys over HTTP, and caches them while Keycloak is unavailable."""

import asyncio
import math
import time
from collections.abc import Callable, Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
from jose.backends.base import Key

from common.adapters.hedging import hedge
from common.adapters.keycloak.key_fallback import SharedKeys
from common.adapters.keycloak.key_set import Keys, public_entries, read_jwks
from common.errors import Unavailable
from common.observability.telemetry import JWKS_FETCHES, JWKS_KEYS, log
from common.ports.issuer import IssuerKeyStore
from common.runtime.connections import DIRECT, trusting

# Replaces the cooldown while there are no keys.
RETRY_SECONDS = 0.5
# anyio raises AttributeError if a connection is closed as soon as it is open.
_FETCH_ERRORS = (httpx.HTTPError, httpx.InvalidURL, OSError, ValueError, AttributeError)


class RemoteJwks:
    """A cache of the issuer's keys.

    It fetches them when they are first needed, when they are `refresh_seconds` old, and when a token names an unknown
    key.

    Only one fetch runs at a time, and `cooldown_seconds` pass before the next one, so made-up tokens can't flood
    Keycloak. Tokens with a known key never wait for a fetch. After a failed fetch the old keys stay in use. `clock` is
    monotonic, in seconds.

    While there are no keys, every caller waits for a fetch instead, so tokens work as soon as Keycloak does. Those
    fetches are RETRY_SECONDS apart.

    Each fetched key set goes to `store`. It is read only after a failed fetch, and only if there are no keys yet.
    """

    _trusting = staticmethod(trusting)

    def __init__(
        self,
        url: str,
        refresh_seconds: float,
        cooldown_seconds: float,
        timeout_seconds: float,
        clock: Callable[[], float] = time.monotonic,
        ca_file: Path | None = None,
        store: IssuerKeyStore | None = None,
    ) -> None:
        self._url = url
        self._refresh_seconds = refresh_seconds
        self._cooldown_seconds = cooldown_seconds
        self._timeout_seconds = timeout_seconds
        self._clock = clock
        self._shared = SharedKeys(store, url) if store else None
        self._keys: Keys | None = None
        self._fetched_at = -math.inf
        self._ended_at = -math.inf
        self._probed_at = -math.inf
        self._responds = False
        self._failure = "not asked yet"
        self._fetching: asyncio.Task[None] | None = None
        self._client = httpx.AsyncClient(timeout=timeout_seconds, mounts=DIRECT, verify=self._trusting(ca_file))

    async def find(self, kid: str) -> Mapping[str, Key] | None:
        return (await self._current(must_fetch=self._keys is None or kid not in self._keys)).get(kid)

    async def check(self) -> None:
        """Checks that the issuer responds, and raises Unavailable if it doesn't.

        Old keys still verify tokens then, but nobody can log in.

        The result may be `cooldown_seconds` old. Checks also keep an idle gateway's keys fresh.
        """
        await self._current(must_fetch=self._keys is None)
        if self._clock() >= max(self._probed_at, self._ended_at) + self._cooldown_seconds:
            await self._probe()
        if not self._responds:
            raise Unavailable("identity provider", self._failure)

    async def close(self) -> None:
        if self._fetching is not None:
            self._fetching.cancel()
            await asyncio.wait([self._fetching])
        if self._shared:
            await self._shared.close()
        await self._client.aclose()

    async def _probe(self) -> None:
        """Notes whether the issuer responds.

        A fetch would start the cooldown, during which tokens with a new key are refused.
        """
        self._probed_at = self._clock()
        try:
            read_jwks(await hedge(self._download, self._timeout_seconds))
        except _FETCH_ERRORS as error:
            self._responds = False
            self._failure = f"{self._url}: {error!r}"
        except asyncio.CancelledError:
            self._responds = False
            self._failure = f"{self._url}: no response in time"
            raise
        else:
            self._responds = True

    async def _fetched(self) -> None:
        """Waits for the running fetch, or for a new one if one may start.

        Cancelling a caller doesn't stop the fetch.
        """
        self._start_fetch()
        if self._fetching is not None:
            await asyncio.wait([self._fetching])

    async def _current(self, *, must_fetch: bool) -> Keys:
        if must_fetch:
            await self._fetched()
        elif self._clock() >= self._fetched_at + self._refresh_seconds:
            self._start_fetch()
        if self._keys is None:
            raise Unavailable("identity provider", self._failure)
        return self._keys

    def _start_fetch(self) -> None:
        if self._fetching is None and (self._keys is None or self._clock() >= self._ended_at + self._cooldown_seconds):
            self._fetching = asyncio.create_task(self._fetch())

    async def _fetch(self) -> None:
        if self._keys is None and (pause := self._ended_at + RETRY_SECONDS - self._clock()) > 0:
            await asyncio.sleep(pause)
        started = self._clock()
        try:
            async with asyncio.timeout(self._timeout_seconds):
                document = await hedge(self._download, self._timeout_seconds)
            self._keys = read_jwks(document)
            JWKS_KEYS.set(len(self._keys))
            self._fetched_at = self._clock()
            self._responds = True
            JWKS_FETCHES.labels("ok").inc()
            if self._shared:
                self._shared.save(self._to_store(document), lambda: timedelta(seconds=self._clock() - started))
        except _FETCH_ERRORS as error:
            self._responds = False
            self._failure = f"{self._url}: {error!r}"
            JWKS_FETCHES.labels("failed").inc()
            log.warning("the realm's keys could not be fetched", reason=self._failure, have_keys=self._keys is not None)
            await self._fall_back()
        finally:
            self._ended_at = self._clock()
            self._fetching = None

    async def _fall_back(self) -> None:
        """Stored keys count as old, so the fetches go on."""
        if self._keys is None and self._shared and (stored := await self._shared.load()):
            try:
                self._keys = self._from_store(stored)
                JWKS_KEYS.set(len(self._keys))
            except ValueError as error:
                log.warning("the issuer's stored keys could not be read", reason=repr(error))
            else:
                log.info("using the issuer's stored keys", keys=len(self._keys))

    def _to_store(self, document: bytes) -> dict[str, Any]:
        return {"keys": public_entries(document)}

    def _from_store(self, stored: bytes) -> Keys:
        return read_jwks(stored)

    async def _download(self) -> bytes:
        return await self._get(self._url)

    async def _get(self, url: str) -> bytes:
        return (await self._client.get(url)).raise_for_status().content
