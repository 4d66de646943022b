"""`image-processor takedown`: takes a picture down, checks that it is gone, and says what remains."""

import asyncio
from asyncio import sleep
from uuid import UUID

import httpx
import typer

from cli.api.api_client import Login
from cli.api.session import exit_if_incomplete, logged_in
from cli.messages import RequestFailed, WrongUsage, printable
from cli.pictures.visitor import (
    WHERE_IT_REMAINS,
    find_problems,
    links_of,
    path_urls,
    problem_lines,
    purge_advice,
    visitor_client,
)
from cli.running import finishes
from common.config.settings import Settings
from image_processor_client import AsyncClient, ImageProcessorError, Refused, Takedown


def requested_picture(text: str) -> UUID | str:
    """Returns an image's id, or a URL. Raises WrongUsage."""
    text = text.strip()
    if text.lower().startswith(("http://", "https://")):
        return text
    try:
        return UUID(text)
    except ValueError:
        raise WrongUsage("PICTURE must be an image's id, or a whole URL that begins with http:// or https://") from None


async def run_takedown(
    settings: Settings, url: str | None, login: Login, picture: UUID | str, reason: str | None, stop: asyncio.Event
) -> None:
    """Takes down the picture with this id or URL.

    Raises typer.Exit with the exit code, RequestFailed and WrongUsage.
    """
    async with logged_in(settings, url, login, stop) as client, visitor_client(settings) as visitor:
        try:
            is_done = await finishes(_take_down(client, visitor, picture, reason), stop)
        except ImageProcessorError as error:
            raise RequestFailed(f"{printable(error)}\nThe picture may still be public.") from None
    exit_if_incomplete(is_done=is_done, failed=0)


async def _take_down(client: AsyncClient, visitor: httpx.AsyncClient, picture: UUID | str, reason: str | None) -> None:
    if isinstance(picture, UUID):
        urls = await _urls_of(client, str(picture))
        takedown = await client.take_down(str(picture), reason)
    else:
        urls = {picture}
        takedown = await client.take_down_url(picture, reason)
    # Before the wait, because the user may interrupt that.
    _print_ended(takedown)
    _print_remaining(takedown)

    # An earlier request could reach a gateway that doesn't know yet, and put the picture into a cache.
    typer.echo(f"Waiting {takedown['effective_in']:g} seconds, until all gateways know …")
    await sleep(takedown["effective_in"])
    problems = await find_problems(visitor, urls)
    for url in sorted(urls - problems.keys()):
        typer.echo(f"gone: {printable(url)}")
    if not urls:
        typer.echo("No URL of it is known, so none was checked. To check one, repeat the command with that URL.")

    if problems:
        lines = problem_lines(problems, takedown["tags"])
        raise RequestFailed("\n".join([*lines, "Then repeat the command to check again."]))


async def _urls_of(client: AsyncClient, image_id: str) -> set[str]:
    """Returns the links and paths of an image. An earlier takedown may have deleted it, if it was a source's copy."""
    try:
        image = await client.get(image_id)
    except Refused as error:
        if error.slug != "not-found":
            raise
        return set()
    links = links_of(image)
    # An admin's list of sources doesn't say whose they are, so such a path could show another account's picture.
    if image["owner"] != await client.account():
        return links
    return links | await path_urls(client, image)


def _print_ended(takedown: Takedown) -> None:
    for image in takedown["ended"]:
        state = "deleted" if image["is_deleted"] else "in the trash"
        key = f" {printable(image['key'])}" if image["key"] else ""
        kind = " (a source's copy)" if image["is_copy"] else ""
        typer.echo(f"{state}: {image['id']}{key}{kind}")
    hidden_file = takedown["hidden_file"]
    sources = "all sources" if hidden_file["binds_all"] else "its sources"
    owner = hidden_file["owner"]
    refusers = f"The account {printable(owner)} and {sources}" if owner else "All sources"
    typer.echo(f"{refusers} refuse the file, until the takedown {hidden_file['image_id']} is lifted.")


def _print_remaining(takedown: Takedown) -> None:
    lines = ["What remains:", *(printable(use["detail"]) for use in takedown["remaining"])]
    lines.append(f"Caches may still hold other URLs of it. {purge_advice(takedown['tags'])}")
    typer.echo("\n- ".join([*lines, *WHERE_IT_REMAINS]))
