"""Defines `Client` for blocking code, and `AsyncClient` for asyncio.

`Operations` has the methods, as coroutines. `AsyncClient` inherits them, and `Client` wraps each in a blocking call.
"""

from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import wraps
from typing import Any, Concatenate, Self

import httpx

from image_processor_client.network import AsyncNetwork, BlockingNetwork, run_blocking
from image_processor_client.operations import Operations
from image_processor_client.service import Login, Service
from image_processor_client.turns import POOL
from image_processor_client.waiting import MAX_LONG_POLL_SECONDS

# The timeout must outlast a long poll, during which the service sends nothing.
TIMEOUT_SECONDS = 2 * MAX_LONG_POLL_SECONDS


class AsyncClient(Operations):
    """A client for asyncio.

    Use it in an `async with` statement, or `close` it at the end.

    The arguments are those of `Client`. `http` is an httpx.AsyncClient, and a function that returns a token may be
    asynchronous.
    """

    def __init__(
        self,
        url: str,
        login: Login | None,
        *,
        http: httpx.AsyncClient | None = None,
        max_attempts: int = 10,
        max_seconds: float = 120,
    ) -> None:
        network = AsyncNetwork(http or httpx.AsyncClient(timeout=TIMEOUT_SECONDS, limits=POOL))
        super().__init__(Service(network, url, login, max_attempts, max_seconds))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def _blocking[**P, T](
    method: Callable[Concatenate[Operations, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    """Turns a coroutine method of `Operations` into a blocking method of `Client`."""

    @wraps(method)
    def call(client: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run_blocking(method(client._operations, *args, **kwargs))

    return call


def _blocking_iterator[**P, T](
    method: Callable[Concatenate[Operations, P], AsyncGenerator[T]],
) -> Callable[Concatenate[Client, P], Iterator[T]]:
    """Turns an asynchronous generator method of `Operations` into a generator method of `Client`."""

    @wraps(method)
    def iterate(client: Client, /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        items = method(client._operations, *args, **kwargs)
        try:
            with suppress(StopAsyncIteration):
                while True:
                    yield run_blocking(items.__anext__())
        finally:
            run_blocking(items.aclose())

    return iterate


class Client:
    """A client for programs without asyncio.

    Threads may share it. Use it in a `with` statement, or `close` it.

    All its methods raise Refused if the service responds with an error, and Unreachable if it doesn't respond.

    Args:
        url: Where the service is, as in `http://localhost:3000`.
        login: An ApiKey or its text, a Password, ClientCredentials, or a function that returns a valid access token,
            which is called before each request. None means the API key in IMAGE_PROCESSOR_KEY.
        http: An httpx.Client of your own, for proxies, certificates or time limits. `close` closes it too.
        max_attempts: How often a request is sent while the service is busy or doesn't respond.
        max_seconds: For how long those attempts go on.
    """

    def __init__(
        self,
        url: str,
        login: Login | None,
        *,
        http: httpx.Client | None = None,
        max_attempts: int = 10,
        max_seconds: float = 120,
    ) -> None:
        network = BlockingNetwork(http or httpx.Client(timeout=TIMEOUT_SECONDS, limits=POOL))
        self._operations = Operations(Service(network, url, login, max_attempts, max_seconds))

    upload = _blocking(Operations.upload)
    upload_direct = _blocking(Operations.upload_direct)
    begin_upload = _blocking(Operations.begin_upload)
    complete_upload = _blocking(Operations.complete_upload)
    send_file = _blocking(Operations.send_file)
    add_without_original = _blocking(Operations.add_without_original)
    import_url = _blocking(Operations.import_url)
    create_ticket = _blocking(Operations.create_ticket)
    delete_ticket = _blocking(Operations.delete_ticket)
    update = _blocking(Operations.update)
    move = _blocking(Operations.move)
    trash = _blocking(Operations.trash)
    restore = _blocking(Operations.restore)
    get_with_etag = _blocking(Operations.get_with_etag)
    get = _blocking(Operations.get)
    wait = _blocking(Operations.wait)
    images = _blocking_iterator(Operations.images)
    folders = _blocking_iterator(Operations.folders)
    links = _blocking_iterator(Operations.links)
    sources = _blocking(Operations.sources)
    purge = _blocking(Operations.purge)
    retry = _blocking(Operations.retry)
    take_down = _blocking(Operations.take_down)
    take_down_url = _blocking(Operations.take_down_url)
    refuse_file = _blocking(Operations.refuse_file)
    hidden_files = _blocking_iterator(Operations.hidden_files)
    allow_file = _blocking(Operations.allow_file)
    retry_all = _blocking(Operations.retry_all)
    overview = _blocking(Operations.overview)
    usage = _blocking(Operations.usage)
    account = _blocking(Operations.account)
    accounts = _blocking_iterator(Operations.accounts)
    get_account = _blocking(Operations.get_account)
    set_quota = _blocking(Operations.set_quota)
    erase_account = _blocking(Operations.erase_account)
    audit = _blocking_iterator(Operations.audit)
    tags = _blocking_iterator(Operations.tags)
    download = _blocking(Operations.download)
    save = _blocking(Operations.save)
    create_archive = _blocking(Operations.create_archive)
    pages = _blocking(Operations.pages)
    add_rendition = _blocking(Operations.add_rendition)
    remake = _blocking(Operations.remake)
    delete_rendition = _blocking(Operations.delete_rendition)
    preview = _blocking(Operations.preview)
    steps = _blocking(Operations.steps)
    read_url = _blocking(Operations.read_url)
    source_url = _blocking(Operations.source_url)
    link = _blocking(Operations.link)
    check = _blocking(Operations.check)
    default_processing = _blocking(Operations.default_processing)
    delete = _blocking(Operations.delete)
    delete_images = _blocking(Operations.delete_images)
    delete_original = _blocking(Operations.delete_original)
    events = _blocking_iterator(Operations.events)
    events_page = _blocking(Operations.events_page)
    create_webhook = _blocking(Operations.create_webhook)
    webhooks = _blocking_iterator(Operations.webhooks)
    get_webhook = _blocking(Operations.get_webhook)
    update_webhook = _blocking(Operations.update_webhook)
    delete_webhook = _blocking(Operations.delete_webhook)
    test_webhook = _blocking(Operations.test_webhook)
    deliveries = _blocking_iterator(Operations.deliveries)
    retry_delivery = _blocking(Operations.retry_delivery)
    token = _blocking(Operations.token)
    close = _blocking(Operations.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
