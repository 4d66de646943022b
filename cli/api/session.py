"""Finds the service for a command such as `push`, `import` or `export`, and logs in to it.

If no service runs on this machine, the command runs one in its own process until it is done. The exit codes and the
checks that these commands share are here too.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import typer

from cli.api.api_client import Login, check_login, connect, is_service, with_scheme
from cli.messages import RequestFailed, WrongUsage
from cli.one_process.settings import on_free_port, service_using
from common.config.settings import Settings
from common.runtime.stop_signals import mark_working
from image_processor_client import AsyncClient, ImageProcessorError, Refused

EXIT_FAILED = 1
EXIT_STOPPED = 130


class FoundService(NamedTuple):
    """The service that a command uses. If it `is_temporary`, it runs only until the command is done."""

    address: str
    is_temporary: bool = False


@asynccontextmanager
async def logged_in(
    settings: Settings,
    url: str | None,
    login: Login,
    stop: asyncio.Event,
    *,
    only_reads: bool = False,
    needs_admin: bool = False,
) -> AsyncIterator[AsyncClient]:
    """Finds or starts the service, and yields a client that is logged in to it.

    `only_reads` and `needs_admin` are passed to `check_login`.

    Raises RequestFailed and WrongUsage.
    """
    async with (
        found_service(settings, url, stop) as service,
        logged_in_at(settings, service.address, login, only_reads=only_reads, needs_admin=needs_admin) as client,
    ):
        yield client


@asynccontextmanager
async def logged_in_at(
    settings: Settings, address: str, login: Login, *, only_reads: bool = False, needs_admin: bool = False
) -> AsyncIterator[AsyncClient]:
    """Yields a client that is logged in to the service at `address`."""
    await check_login(settings, address, login, only_reads=only_reads, needs_admin=needs_admin)
    mark_working()  # From here on, Ctrl-C lets the command finish its current work instead of ending the process.
    async with connect(settings, address, login) as client:
        yield client


async def own_account(client: AsyncClient) -> str | None:
    """Returns the `owner` filter that limits a list of images to the logged-in account's own.

    An admin needs this filter, because an admin's lists include other people's images. Returns None if the service
    forbids the filter, as it does for users whose lists have only their own images anyway.
    """
    try:
        owner = await client.account()
        # Request the first page only to learn whether the filter is allowed.
        async with aclosing(client.images(owner=owner)) as images:
            await anext(images, None)
    except ImageProcessorError as error:
        if isinstance(error, Refused) and error.status == 403:
            return None
        raise RequestFailed(str(error)) from None
    return owner


def exit_if_incomplete(*, is_done: bool, failed: int) -> None:
    """Ends the command with an exit code if it was stopped, or if files have failed."""
    if not is_done:
        typer.echo("Stopped. Run the same command again to go on.", err=True)
        raise typer.Exit(EXIT_STOPPED)
    if failed:
        raise typer.Exit(EXIT_FAILED)


async def check_steps(client: AsyncClient, processings: Iterable[str]) -> None:
    """Asks the service to validate each processing, such as `resize:400|format:webp`, before any picture is sent.

    Otherwise a typo would be reported once for every picture.

    Raises WrongUsage and RequestFailed.
    """
    try:
        for steps in processings:
            await client.check(steps)
    except ImageProcessorError as error:
        if isinstance(error, Refused) and error.slug == "invalid-processing":
            raise WrongUsage(error.detail) from None
        raise RequestFailed(str(error)) from None


@asynccontextmanager
async def found_service(settings: Settings, url: str | None, stop: asyncio.Event) -> AsyncIterator[FoundService]:
    """Yields the service at `url`, the one on this machine, or else a temporary one that runs during the block.

    Raises typer.Exit if `stop` is set before the data folder is free.
    """
    default_address = f"http://localhost:{settings.gateway_port}"
    if url or is_service(default_address):
        yield FoundService(with_scheme(url or default_address))
        return
    # These imports load the whole service, which takes seconds. Only a temporary service needs them.
    from cli.one_process.demo_service import standalone_service
    from cli.one_process.service import address_of

    temporary_settings = on_free_port(settings)
    # Only one service may use a data folder. If another has locked it, use that service, or wait until it has ended.
    holder_address = await _wait_for_folder(temporary_settings.data_dir, stop)
    if holder_address:
        yield FoundService(holder_address)
        return
    typer.echo(
        f"No service responds at {default_address}, so this runs one until it is done. "
        f"It keeps the pictures in {temporary_settings.data_dir}.",
        err=True,
    )
    async with standalone_service(temporary_settings, stop):
        yield FoundService(address_of(temporary_settings), is_temporary=True)


async def _wait_for_folder(data: Path, stop: asyncio.Event) -> str | None:
    """Waits while another process uses the data folder.

    Returns that process's address as soon as it serves others. Returns None when the folder is free.

    Raises typer.Exit if `stop` is set first.
    """
    has_told_user = False
    while not stop.is_set():
        address = service_using(data)
        if address is None:
            return None
        # The address is "" if the lock's holder is another command's temporary service, which can't be shared.
        if address and is_service(address):
            return address
        if not has_told_user:
            typer.echo(f"Another process is using {data}. Waiting until it has ended …", err=True)
            has_told_user = True
        await asyncio.sleep(0.5)
    raise typer.Exit(EXIT_STOPPED)
