"""The client's two classes, used the same way, so that one test serves both."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from itertools import islice
from typing import Any

import httpx

from image_processor_client import AsyncClient, Client


class Either:
    """Has the methods of a client.

    Each is awaited, and those of `Client` run in a thread.
    """

    def __init__(self, client: Client | AsyncClient) -> None:
        self._client = client

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        method = getattr(self._client, name)

        async def call(*args: Any, **kwargs: Any) -> Any:
            result = await asyncio.to_thread(method, *args, **kwargs)
            return await result if inspect.isawaitable(result) else result

        return call

    async def first(
        self, count: int, method: str, *args: Any, only: Callable[[Any], bool] = lambda _: True, **kwargs: Any
    ) -> list[Any]:
        """Returns the first items of an iteration that `only` accepts, and ends it."""
        items = getattr(self._client, method)(*args, **kwargs)
        if isinstance(self._client, Client):
            found = await asyncio.to_thread(lambda: list(islice(filter(only, items), count)))
            items.close()
            return found
        found = []
        async for item in items:
            if only(item):
                found.append(item)
            if len(found) == count:
                break
        await items.aclose()
        return found


def either(kind: type[Client | AsyncClient], url: str, login: Any, transport: Any = None, **limits: Any) -> Either:
    """Builds a sync or an async client behind one interface.

    `transport`: responds in place of the network.
    """
    if transport is not None:
        http = httpx.Client if kind is Client else httpx.AsyncClient
        limits["http"] = http(transport=transport, trust_env=False)
    return Either(kind(url, login, **limits))
