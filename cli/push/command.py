"""What the command `push` does with its options."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import typer

from cli.api_client import Login, check_login, connect
from cli.messages import WrongUsage
from cli.push.report import Report
from cli.push.send_files import push
from cli.session import EXIT_FAILED, EXIT_STOPPED, check_steps, service_address
from common.config.settings import Settings
from common.domain.image import DEFAULT_NAME
from common.domain.labels import checked_tags
from common.domain.upload_options import check_name
from common.errors import InvalidParameter


def requested_renditions(processing: str | None, given: Sequence[str]) -> dict[str, str]:
    """Returns steps by name. Raises WrongUsage."""
    texts = [f"{DEFAULT_NAME}={processing or ''}"] if processing is not None or not given else []
    renditions: dict[str, str] = {}
    for text in [*texts, *given]:
        name, has_steps, steps = text.partition("=")
        try:
            check_name(name)
        except InvalidParameter as error:
            raise WrongUsage(f"--{error.detail}") from None
        if steps.strip().lower() == "none":
            raise WrongUsage("none makes no result; to keep only the originals, use image-processor import")
        if name in renditions:
            raise WrongUsage(f"--rendition: the name {name} is given twice")
        renditions[name] = steps if has_steps else f"@{name}"
    return renditions


def requested_tags(given: Sequence[str]) -> tuple[str, ...]:
    """Returns the tags as the service keeps them. Raises WrongUsage."""
    try:
        return checked_tags(given, "tag")
    except InvalidParameter as error:
        raise WrongUsage(f"--{error.detail}") from None


async def run_push(
    settings: Settings,
    url: str | None,
    login: Login,
    given: Sequence[Path],
    out: Path,
    renditions: dict[str, str],
    stop: asyncio.Event,
    *,
    again: bool,
    as_json: bool,
    tags: Sequence[str] = (),
    exclude: Sequence[str] = (),
    pdf: bool = False,
) -> None:
    """Raises typer.Exit with the exit code, RequestFailed and WrongUsage."""
    report = Report(as_json=as_json)
    is_stopped = False
    async with service_address(settings, url, stop) as address:
        await check_login(settings, address, login)
        async with connect(settings, address, login) as client:
            await check_steps(client, renditions.values())
            try:
                is_stopped = not await push(
                    client, given, out, renditions, report, stop, again=again, tags=tags, exclude=exclude, pdf=pdf
                )
            finally:
                report.summarize()
    if is_stopped:
        typer.echo("Stopped. Run the same command again to go on.", err=True)
        raise typer.Exit(EXIT_STOPPED)
    if report.failed:
        raise typer.Exit(EXIT_FAILED)
