"""`image-processor standalone`: runs the whole service in one process, on loopback only, for trying it out.

The process holds the gateway, worker, database, objects, queue, cache and token issuer. It first processes the pictures
on its command line, as `push` would. After a restart, even after `kill -9`, unfinished images go on, because the queue
is filled again from the database.
"""

import asyncio
import hashlib
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import typer

from cli.api.api_client import DEMO_PASSWORD, DEMO_USER, connect, token_url_of
from cli.messages import RequestFailed
from cli.moving.push.command import with_default
from cli.moving.push.report import PushReport
from cli.moving.push.send_files import PushOptions, push
from cli.one_process.demo_service import standalone_service
from cli.one_process.example_url import how_to_see
from cli.one_process.service import address_of
from cli.one_process.settings import on_free_port, service_using
from cli.one_process.started_here import noted_as_started_here
from cli.server.gateway import GIL_SWITCH_SECONDS
from common.config.settings import Settings
from common.domain.images.image import DEFAULT_NAME
from common.domain.processings.processing import DEFAULT
from common.domain.steps import Grayscale
from common.errors import WrongConfiguration
from common.runtime.http_server import listen
from common.runtime.stop_signals import mark_working
from image_processor_client import AsyncClient, ImageProcessorError, Password


async def run_standalone(
    settings: Settings,
    pictures: list[Path],
    out: Path,
    processing: str | None,
    stop: asyncio.Event,
    *,
    once: bool,
    sample: Path | None = None,
    listener: socket.socket | None = None,
) -> None:
    """Runs the service, and processes the pictures.

    Args:
        out: the folder for the results.
        processing: the steps to apply, as in `resize:400`. None means the default.
        once: return when the pictures are done, instead of serving until `stop` is set.
        sample: a picture to process if there are no `pictures`. Later starts reuse its image instead of uploading it.
        listener: the socket for the settings' port, if the caller has opened it.

    Raises RequestFailed if `once` is set and a picture failed.
    """
    sys.setswitchinterval(GIL_SWITCH_SECONDS)
    used_sample = None if pictures else sample
    paths = [used_sample] if used_sample else pictures

    all_succeeded = True
    async with _start_or_reuse_service(settings, stop, listener, once=once) as address:
        if paths:
            options = _push_options(settings, paths, out, processing)
            try:
                all_succeeded = await _push_pictures(settings, address, options, used_sample, stop)
            except RequestFailed as error:
                if once:
                    raise
                # Keep serving: if the cause is a full quota, the user needs the running service to delete images.
                typer.echo(str(error), err=True)
        if not once:
            typer.echo(start_message(settings))
            await stop.wait()
            typer.echo("Finishing the pictures that are being made …", err=True)
    if once and not all_succeeded:
        raise RequestFailed("Some pictures failed.")


def _push_options(settings: Settings, pictures: list[Path], out: Path, processing: str | None) -> PushOptions:
    # An empty processing leaves the steps to the service's default. If there is none, use the built-in steps.
    if not processing and not settings.default_renditions:
        processing = DEFAULT
    # The results are made again even if they exist, to show that the service works.
    return PushOptions(pictures, out, {DEFAULT_NAME: processing or ""}, again=True)


async def _push_pictures(
    settings: Settings, address: str, options: PushOptions, sample: Path | None, stop: asyncio.Event
) -> bool:
    """Sends the pictures as the demo user, and saves the results. Returns whether all of them succeeded."""
    token_url = token_url_of(f"{address}/realms/{settings.keycloak_realm}")
    login = Password(DEMO_USER, DEMO_PASSWORD, token_url=token_url)
    report = PushReport()
    async with connect(settings, address, login) as client:
        options = await with_default(client, options)
        if sample:
            options = replace(options, stored_ids=await _stored_sample(client, sample))
        has_finished = await push(client, options, report, stop)
    return has_finished and not report.failed


async def _stored_sample(client: AsyncClient, sample: Path) -> dict[Path, str]:
    """Returns `{sample: image id}` if a previous run has uploaded the sample and the image still exists, else `{}`.

    Raises RequestFailed.
    """
    try:
        sha256 = hashlib.sha256(await asyncio.to_thread(sample.read_bytes)).hexdigest()
        # `earlier=False` leaves out the old versions of replaced images.
        images = [image async for image in client.images("completed", name=sample.name, sha256=sha256, earlier=False)]
    except (OSError, ImageProcessorError) as error:
        raise RequestFailed(str(error)) from None
    # The sample may also be in a source's folder. The service's cached copy of that file isn't the upload.
    ids = [image["id"] for image in images if DEFAULT_NAME in image["renditions"] and not image["is_copy"]]
    return {sample: ids[-1]} if ids else {}


@asynccontextmanager
async def _start_or_reuse_service(
    settings: Settings, stop: asyncio.Event, listener: socket.socket | None, *, once: bool
) -> AsyncIterator[str]:
    """Runs the service, and yields its address.

    With `once`, a service that already runs on the data folder does the work, and any free port will do.
    """
    running_address = service_using(settings.data_dir) if once else None
    if running_address:
        mark_working()
        yield running_address
        return
    if once and not listener and not _is_port_free(settings):
        settings = on_free_port(settings)
    # The note lets `image-processor token` find this service from the current directory, whatever its port.
    with noted_as_started_here(settings.data_dir):
        async with standalone_service(settings, stop, address_of(settings), listener):
            yield address_of(settings)


def _is_port_free(settings: Settings) -> bool:
    try:
        listen(settings.gateway_host, settings.gateway_port, "--port").close()
    except WrongConfiguration:
        return False
    return True


def start_message(settings: Settings) -> str:
    """Returns the instructions that a user sees once the service runs."""
    url = address_of(settings)
    return f"""
The service is running. Open {url} in a browser, and drop pictures on the page.
{how_to_see(settings)}
To upload from a terminal ({url}/docs describes the API):

  TOKEN=$(curl -s -d grant_type=password -d client_id={settings.keycloak_client_id} -d username=user -d \
password=password \\
    {settings.issuer}/protocol/openid-connect/token | grep -o '"access_token":"[^"]*' | cut -d'"' -f4)
  curl -s -H "Authorization: Bearer $TOKEN" -H "Prefer: wait=30" -F image=@samples/sample.jpg {url}/api/v1/images

{_result_hint(settings)}

The service keeps its data in the folder {settings.data_dir}. Ctrl-C stops it."""


def _result_hint(settings: Settings) -> str:
    """Explains what the example's upload returns, which depends on the configured default processing."""
    link = "`result.url` in the response is a link that anybody can open."
    option = "-F processing=resize:800"
    default = settings.default_renditions.get(DEFAULT_NAME)
    if default is None:
        return f"That only stores the file. Add {option}, and {link}"
    is_gray = any(isinstance(step, Grayscale) for step in default.steps)
    return f"{link}\nThe default result is gray. For colour, add {option}." if is_gray else link
