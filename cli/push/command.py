"""What the command `push` does with its options."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import typer

from cli.api_client import Login, check_login, connect, is_service, with_scheme
from cli.embedded.settings import on_free_port, service_using
from cli.messages import RequestFailed, WrongUsage
from cli.push import push
from cli.push.report import Report
from common.config.settings import Settings
from common.domain.image import DEFAULT_NAME
from common.domain.labels import checked_tags
from common.domain.upload_options import check_name
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, ImageProcessorError, Refused

EXIT_FAILED, EXIT_STOPPED = 1, 130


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


async def check_steps(client: AsyncClient, processings: Iterable[str]) -> None:
    """Raises WrongUsage, so that a mistake in the steps doesn't fail each picture. Raises RequestFailed, too."""
    try:
        for steps in processings:
            await client.check(steps)
    except ImageProcessorError as error:
        if isinstance(error, Refused) and error.slug == "invalid-processing":
            raise WrongUsage(error.detail) from None
        raise RequestFailed(str(error)) from None


@asynccontextmanager
async def service_address(settings: Settings, url: str | None, stop: asyncio.Event) -> AsyncIterator[str]:
    """Yields the address of the service: the given one, that of the one on this machine, or else of one that runs only for this."""
    usual = f"http://localhost:{settings.gateway_port}"
    if url or is_service(usual):
        yield with_scheme(url or usual)
        return
    # This loads the whole service.
    from cli.standalone import address_of, embedded_service

    own = on_free_port(settings)
    is_told = False
    while (other := service_using(own.data_dir)) is not None and not stop.is_set():
        if other and is_service(other):
            yield other
            return
        if not is_told:
            typer.echo(f"Another process is using {own.data_dir}. Waiting until it has ended …", err=True)
            is_told = True
        await asyncio.sleep(0.5)
    typer.echo(
        f"No service responds at {usual}, so this runs one until it is done. It keeps the pictures in {own.data_dir}.", err=True
    )
    async with embedded_service(own, stop):
        yield address_of(own)
