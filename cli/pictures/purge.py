"""The command `purge`: asks the service to forget the pictures of a source's paths."""

import asyncio
from collections.abc import Sequence

import typer

from cli.api.api_client import Login
from cli.api.session import EXIT_FAILED, EXIT_STOPPED, logged_in
from cli.messages import RequestFailed
from cli.running import finishes
from common.config.settings import Settings
from image_processor_client import AsyncClient, ImageProcessorError, Refused

_ADVICE = "A purge covers one file, and no folder. To show a file again that you have closed there, add --force."


async def run_purge(
    settings: Settings, url: str | None, login: Login, pictures: Sequence[str], stop: asyncio.Event, *, force: bool
) -> None:
    """Purges the pictures at these URLs. With `force`, their paths also forget the files that were closed there.

    Raises typer.Exit with the exit code, RequestFailed and WrongUsage.
    """
    async with logged_in(settings, url, login, stop) as client:
        if not await finishes(_purge_all(client, pictures, force=force), stop):
            raise typer.Exit(EXIT_STOPPED)


async def _purge_all(client: AsyncClient, pictures: Sequence[str], *, force: bool) -> None:
    """Purges each URL and prints its cache tags.

    If one is refused, the others are still purged.
    """
    has_failed = False
    for picture in pictures:
        try:
            tags = await client.purge(picture, force=force)
            typer.echo(" ".join([picture, *tags]))
            if not force and all(tag.startswith("k-") for tag in tags):  # an image's tag is its id
                typer.echo(f"Nothing was stored for {picture}. {_ADVICE}", err=True)
        except Refused as error:
            has_failed = True
            typer.echo(f"Not purged: {picture}: {error.detail}", err=True)
        except ImageProcessorError as error:
            raise RequestFailed(f"Not purged: {picture}, nor any after it: {error}") from None
    if has_failed:
        raise typer.Exit(EXIT_FAILED)
