"""The command line. Expected errors are printed as one line; the exit code is 2 for wrong settings and options, else 1.

Each command imports what it needs when it runs, so that it doesn't pay for the others, and the help pays for none.
"""

import asyncio
import gc
import signal
import sys
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from importlib.metadata import version
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from uuid import UUID

import typer
import uvloop

from cli import failed, released, renditions, webhooks
from cli.errors import FORESEEN, last_words
from cli.installation import DATA, configure_logging, quiet_settings, settings_for
from cli.scratch import scratch_folder
from cli.suggestions import Commands
from common.domain.link import canonical_linked
from common.domain.processing import DEFAULT
from common.observability.tracing import exporting, propagate_w3c_alone

if TYPE_CHECKING:
    from common.config.settings import Settings

OUT = Annotated[Path, typer.Option(metavar="DIR", help="where to write results; replaces nothing but earlier results")]
PROCESSING = Annotated[
    str | None, typer.Option(metavar="STEPS", help=f"what to do, as in 'resize:400x400:fill|format:webp'; default: {DEFAULT}")
]
RENDITION = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME=STEPS", help="one of several pictures to make, as in 'thumb=resize:200x200:fill'; repeatable"),
]
GATEWAY = Annotated[
    str | None,
    typer.Option(help="address of the gateway; default: the service on this machine, which is started if it isn't running"),
]
TAG = Annotated[list[str] | None, typer.Option(metavar="TEXT", help="a tag for every image; repeatable")]
EXCLUDE = Annotated[
    list[str] | None, typer.Option(metavar="PATTERN", help="files or folders to leave out, as in '*.tif' or drafts; repeatable")
]
CLIENT_ID = Annotated[
    str | None, typer.Option(envvar="IMAGE_PROCESSOR_CLIENT_ID", metavar="ID", help="a backend's client, or the user's public one")
]
CLIENT_SECRET = Annotated[
    str | None, typer.Option(envvar="IMAGE_PROCESSOR_CLIENT_SECRET", metavar="SECRET", help="log in as that backend, not as a user")
]

app = typer.Typer(
    name="image-processor",
    cls=Commands,
    help="Runs the image processor, and helps to look after it. Settings come from the environment, .env and config.yaml.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
)
app.add_typer(failed.app, name="failed")
app.add_typer(renditions.app, name="renditions")
app.add_typer(webhooks.app, name="webhooks")
app.add_typer(released.app)


def _print_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"image-processor {version('image-processor')}")
        raise typer.Exit


@app.callback()
def _options(
    _: Annotated[bool, typer.Option("--version", callback=_print_version, is_eager=True, help="print the version")] = False,
) -> None:
    pass


def main() -> None:
    propagate_w3c_alone()
    try:
        app()
    except FORESEEN as error:
        line, code = last_words(error)
        typer.echo(line, err=True)
        sys.exit(code)


def run(name: str, settings: "Settings", program: Callable[[asyncio.Event], Awaitable[None]]) -> None:
    """Runs a program to its end. SIGTERM and SIGINT set the event that it gets. `name` is the service's name in traces."""
    configure_logging(settings.log_level, settings.log_format)
    gc.freeze()  # what the imports made stays anyway, and searching it for garbage stops everything else

    async def until_signal() -> None:
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        await program(stop)

    try:
        with scratch_folder(), exporting(settings.otel_exporter_otlp_endpoint, name):
            uvloop.run(until_signal())
    except* FORESEEN as group:
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        raise error from None


@app.command()
def gateway() -> None:
    """Run the HTTP gateway."""
    from common.config.settings import load

    settings = load()
    from cli.gateway import run_gateway

    run_gateway(settings)


@app.command()
def worker() -> None:
    """Run a worker, which renders pictures. Run as many workers as you need."""
    from common.config.settings import load

    settings = load()
    from common.wiring import open_ports
    from worker.app import open_renderer, run_worker

    async def program(stop: asyncio.Event) -> None:
        async with open_ports(settings) as ports, open_renderer(settings) as renderer:
            await run_worker(settings, ports, renderer, stop)

    run("worker", settings, program)


@app.command()
def standalone(
    pictures: Annotated[list[Path] | None, typer.Argument(metavar="[IMAGE]...", help="pictures to process")] = None,
    port: Annotated[
        int | None, typer.Option(min=1, max=65535, help="port to listen on, on loopback; default: GATEWAY_PORT, 3000")
    ] = None,
    data: Annotated[
        Path | None, typer.Option(metavar="DIR", help="database, objects and signing key; default: DATA_DIR, data")
    ] = None,
    out: OUT = Path("processed"),
    processing: PROCESSING = None,
    once: Annotated[bool, typer.Option("--once", help="exit when the pictures are done")] = False,
    source: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME=FOLDER", help="show its pictures at /s/NAME/PATH?w=400; also takes an address; repeatable"),
    ] = None,
) -> None:
    """Run everything in this one process, without other services, to try it out or to develop."""
    from cli.sources import with_sources
    from cli.standalone import embedded_settings, run_standalone

    settings = with_sources(embedded_settings(port, data), source or [])
    run("standalone", settings, lambda stop: run_standalone(settings, pictures or [], out, processing, stop, once=once))


@app.command()
def migrate() -> None:
    """Bring the database to this version's revision. Safe to run again, and by several at once."""
    from common.config.settings import load
    from common.wiring import migrate as upgrade

    settings = load()
    configure_logging(settings.log_level, settings.log_format)
    upgrade(settings)
    typer.echo("The database is up to date.")


@app.command()
def doctor(
    data: DATA = None,
    as_json: Annotated[bool, typer.Option("--json", help="one JSON object a line")] = False,
) -> None:
    """Check every service that this installation needs, and say what to do if something is wrong. Exits with 1 if a check
    failed. If POSTGRES_URL isn't set and `standalone` is running on DATA_DIR, that is checked."""
    from cli.doctor import run_doctor, running_embedded_folder

    settings = quiet_settings(data or running_embedded_folder())
    if not asyncio.run(run_doctor(settings, as_json=as_json)):
        raise typer.Exit(1)


@app.command()
def sweep(
    data: DATA = None,
    grace: Annotated[
        float | None,
        typer.Option(
            min=0,
            metavar="SECONDS",
            help="how long an object must belong to no image; default: SWEEP_GRACE_SECONDS, or 0 with --dry-run",
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only say what would be removed")] = False,
    however_many: Annotated[
        bool, typer.Option("--however-many", help="remove objects even if the database doesn't know a large part of them")
    ] = False,
) -> None:
    """Remove objects that belong to no image, and list images whose objects are gone. The workers do this regularly by themselves.

    Use a grace that is shorter than an upload takes only while there are no uploads. Exits with 1 if the database doesn't know a
    large part of the objects; then nothing is removed."""
    from cli.sweep import run_sweep

    settings = settings_for(data)
    configure_logging("critical", settings.log_format)
    if grace is None:
        grace = 0 if dry_run else settings.sweep_grace_seconds
    run_sweep(settings, grace, dry_run=dry_run, however_many=however_many)


@app.command()
def sign(
    image_id: Annotated[UUID, typer.Argument(metavar="ID", help="the image")],
    steps: Annotated[str, typer.Argument(metavar="STEPS", help="the processing, as in 'resize:400x300:fill|format:auto'")],
    expires_in: Annotated[int | None, typer.Option(min=1, metavar="SECONDS", help="when the link ends; default: never")] = None,
    data: DATA = None,
) -> None:
    """Print a link by which anybody can see a picture made from an image. The picture is made when the link is first used."""
    expires_at = None if expires_in is None else datetime.now(UTC) + timedelta(seconds=expires_in)
    typer.echo(settings_for(data).link(image_id, canonical_linked(steps.replace("/", "|")), expires_at))


class Dialect(StrEnum):
    IMGPROXY = "imgproxy"
    THUMBOR = "thumbor"
    IMGIX = "imgix"


@app.command()
def check_urls(
    files: Annotated[list[Path], typer.Argument(metavar="FILE...", help="access logs or lists of URLs, also in gzip; - for stdin")],
    dialect: Annotated[Dialect | None, typer.Option(help="whose URLs these are; default: each URL tells")] = None,
) -> None:
    """Say which share of the URLs of imgproxy, thumbor or imgix can be served, and what stands in the way. Fetches nothing.

    It needs no settings. With sources and keys, it also judges origins and signatures.

    Exit codes: 0 after a report, 1 if a file is damaged or there are no picture URLs, 2 for wrong options."""
    from cli.check_urls import run_check_urls
    from common.config.settings import load

    if not run_check_urls(load().site, files, dialect):
        raise typer.Exit(1)


@app.command()
def token(
    user: Annotated[str, typer.Option(help="user name in the realm")] = "user",
    password: Annotated[str, typer.Option(envvar="KEYCLOAK_PASSWORD", help="their password")] = "password",  # noqa: S107 - the demo user's
    url: Annotated[
        str | None,
        typer.Option(
            help="address of Keycloak or of the service; default: the issuer you have set, a running standalone, or Keycloak"
        ),
    ] = None,
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Print an access token for a user, or with --client-id and --client-secret for a backend."""
    from cli.connection import login_of, token_from_issuer
    from common.config.settings import load

    settings = load()
    typer.echo(asyncio.run(token_from_issuer(settings, url, login_of(settings, user, password, client_id, client_secret))))


@app.command()
def push(
    given: Annotated[list[Path], typer.Argument(metavar="PATH...", help="pictures, and folders with pictures")],
    out: OUT = Path("processed"),
    processing: PROCESSING = None,
    rendition: RENDITION = None,
    tag: TAG = None,
    exclude: EXCLUDE = None,
    again: Annotated[bool, typer.Option("--again", help="also make what is there already, even over your edits")] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="one JSON object a file, with its id and links; the last has the sums")
    ] = False,
    url: GATEWAY = None,
    user: Annotated[str, typer.Option(help="user name in the realm")] = "user",
    password: Annotated[str, typer.Option(envvar="KEYCLOAK_PASSWORD", help="their password")] = "password",  # noqa: S107 - the demo user's
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Send pictures and whole folders, wait for the results and write them to a folder.

    FOLDER/a/cat.jpg becomes DIR/a/cat.jpg. With --rendition, it becomes DIR/NAME/a/cat.jpg for each NAME. Several folders keep
    their names below DIR. A number is added to names that are taken, as in cat-2.jpg. Of two new files, the first in the
    alphabet gets the plain name, but HEIC comes last. Hidden files, @eaDir, #recycle and $RECYCLE.BIN are left out.

    If this was interrupted, run it again. It goes on, and only sends what is new or has changed, also after folders were
    moved. --tag also tags what was sent before, and sends it again if its image is gone or unknown.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.connection import login_of
    from cli.push.command import run_push, wanted_renditions, wanted_tags
    from common.config.settings import load

    settings = load()
    login = login_of(settings, user, password, client_id, client_secret)
    renditions, tags = wanted_renditions(processing, rendition or []), wanted_tags(tag or [])
    run(
        "push",
        settings.model_copy(update={"log_level": "error"}),
        lambda stop: run_push(
            settings, url, login, given, out, renditions, stop, again=again, as_json=as_json, tags=tags, exclude=exclude or []
        ),
    )


@app.command("import")
def import_(
    source: Annotated[str, typer.Argument(metavar="SOURCE", help="s3://BUCKET/PREFIX, a folder, or a text or CSV file with URLs")],
    out: Annotated[Path, typer.Option(metavar="FILE", help="the report: a CSV of key, id, link and error")] = Path("imported.csv"),
    tag: TAG = None,
    exclude: EXCLUDE = None,
    key_prefix: Annotated[str | None, typer.Option(metavar="TEXT", help="what every key begins with, as in old-shop/")] = None,
    link: Annotated[str, typer.Option(metavar="STEPS", help="what the report's links show")] = "resize:1600:down|format:auto",
    processing: Annotated[str, typer.Option(metavar="STEPS", help="a picture to make at once")] = "none",
    rendition: RENDITION = None,
    verify: Annotated[bool, typer.Option("--verify", help="fetch what is there already, and report what differs")] = False,
    replace: Annotated[bool, typer.Option("--replace", help="fetch what is there already, and replace what differs")] = False,
    encoding: Annotated[str | None, typer.Option(metavar="NAME", help="of a list that isn't Unicode, as in cp1252")] = None,
    url_column: Annotated[list[str] | None, typer.Option(metavar="NAME", help="a list's column of URLs; may be repeated")] = None,
    key_column: Annotated[
        str | None, typer.Option(metavar="NAME", help="a list's column that names the picture or product")
    ] = None,
    url: GATEWAY = None,
    user: Annotated[str, typer.Option(help="user name in the realm")] = "user",
    password: Annotated[str, typer.Option(envvar="KEYCLOAK_PASSWORD", help="their password")] = "password",  # noqa: S107 - the demo user's
    client_id: CLIENT_ID = None,
    client_secret: CLIENT_SECRET = None,
) -> None:
    """Copy a collection of pictures into the service, and write each one's id and link to a CSV.

    A CSV as the source is a product export of Shopify or WooCommerce, or has the columns url, key and tags; others become metadata.
    A bucket is read with your AWS credentials, AWS_REGION and AWS_ENDPOINT_URL.
    If this was interrupted, run it again: it goes by key, and stores nothing twice.
    With --replace, a changed file takes over its key, tags and metadata. The old image and its links stay.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options or an unreadable list, 130 after Ctrl-C."""
    from cli.connection import login_of
    from cli.importing.columns import ListOptions
    from cli.importing.command import run_import
    from cli.importing.sources import open_source
    from cli.importing.storing import Wanted
    from cli.push.command import wanted_renditions, wanted_tags
    from common.config.settings import load
    from common.domain.labels import MAX_TAGS

    settings = load()
    login = login_of(settings, user, password, client_id, client_secret)
    steps = None if processing.strip().lower() == "none" else processing
    renditions = wanted_renditions(steps, rendition or []) if steps or rendition else {}
    wanted = Wanted(renditions, link.replace("/", "|"), wanted_tags(tag or []), key_prefix or "", verify, replace)
    options = ListOptions(encoding, url_column or [], key_column, MAX_TAGS - len(wanted.tags))
    opening = open_source(settings, source, exclude or [], options)
    quiet = settings.model_copy(update={"log_level": "error"})
    run("import", quiet, lambda stop: run_import(settings, url, login, opening, wanted, out, stop))
