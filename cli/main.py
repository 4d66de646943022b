"""The entry point of `image-processor`: it lists all commands, and defines those that run or check the service.

Expected errors are printed as one line; the exit code is 2 for wrong settings and options, else 1.

Importing the whole service takes seconds. So each command imports what it needs inside its function, and `--help` stays
fast. A command's docstring is its help text; a backslash at a line's end only wraps the source.
"""

import gc
import sys
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from cli import client_commands
from cli.access import audit
from cli.access.accounts import command as accounts
from cli.access.keys import command as keys
from cli.client_commands import OUT, PROCESSING
from cli.copying import command as copying
from cli.help import Commands
from cli.installation import DATA, configure_logging, quiet_settings, settings_for
from cli.messages import EXPECTED_ERRORS, message_and_exit_code
from cli.pictures import webhooks
from cli.pictures.failed import command as failed
from cli.pictures.jobs import command as jobs
from cli.pictures.renditions import command as renditions
from cli.server import face_models
from common.observability.propagators import propagate_w3c_alone
from common.runtime.optional_imports import import_structlog, skip_httpx_command

app = Commands(
    "Stores, resizes and converts pictures. To try it, run `image-processor standalone`.\n\n"
    "Settings come from the environment, .env and config.yaml.",
    name="image-processor",
)
app.add_typer(client_commands.app)
app.add_typer(copying.app)
app.add_typer(failed.app, name="failed")
app.add_typer(jobs.app, name="jobs")
app.add_typer(keys.app, name="keys")
app.add_typer(accounts.app, name="accounts")
app.command()(audit.audit)
app.add_typer(face_models.app, name="models")
app.add_typer(renditions.app, name="renditions")
app.command()(renditions.verify)
app.command()(renditions.read_embedded)
app.add_typer(webhooks.app, name="webhooks")

CHECK = Annotated[bool, typer.Option("--check", help="only check that the settings allow a start; needs no service")]


def _print_version(is_requested: bool) -> None:
    if is_requested:
        from common.runtime.distribution import installed_version

        typer.echo(f"image-processor {installed_version()}")
        raise typer.Exit


@app.callback()
def _global_options(
    _: Annotated[
        bool, typer.Option("--version", callback=_print_version, is_eager=True, help="print the version")
    ] = False,
) -> None:
    pass  # Typer needs this callback to declare the options that come before any command.


def main() -> None:
    """Runs the command that the arguments name, and turns an expected error into one line and an exit code."""
    propagate_w3c_alone()  # This must run before any command imports FastAPI.
    skip_httpx_command()
    try:
        app()
    except EXPECTED_ERRORS as error:
        message, exit_code = message_and_exit_code(error)
        typer.echo(message, err=True)
        sys.exit(exit_code)


@app.command()
def gateway(check: CHECK = False) -> None:
    """Run the HTTP gateway."""
    import_structlog()
    from cli.running import run
    from common.config.settings import load
    from gateway.url_settings import check_url_settings

    settings = load()
    check_url_settings(settings)
    if check:
        from cli.server.check_start import check_gateway

        run("gateway", settings, lambda _: check_gateway(settings))
        return
    from cli.server.gateway import run_gateway

    run_gateway(settings)


@app.command()
def worker(check: CHECK = False) -> None:
    """Run a worker, which renders pictures.

    Run as many workers as you need."""
    import_structlog()
    import asyncio

    from cli.running import run
    from common.config.settings import load

    settings = load()
    if check:
        from cli.server.check_start import check_worker

        run("worker", settings, lambda _: check_worker(settings))
        return
    from common.wiring import open_ports
    from worker.app import open_renderer, run_worker

    async def program(stop: asyncio.Event) -> None:
        async with open_ports(settings, for_worker=True) as ports, open_renderer(settings) as renderer:
            gc.freeze()  # Spare the garbage collector the libraries that were imported since `run` froze the rest.
            await run_worker(settings, ports, renderer, stop)

    run("worker", settings, program)


@app.command()
def standalone(
    pictures: Annotated[list[Path] | None, typer.Argument(metavar="[IMAGE]...", help="pictures to process")] = None,
    port: Annotated[
        int | None,
        typer.Option(
            min=0,
            max=65535,
            help="port to listen on, on loopback; 0 takes a free one and prints its address; "
            "default: GATEWAY_PORT, 3000",
        ),
    ] = None,
    data: Annotated[
        Path | None, typer.Option(metavar="DIR", help="database, objects and signing key; default: DATA_DIR, data")
    ] = None,
    out: OUT = Path("processed"),
    processing: PROCESSING = None,
    once: Annotated[bool, typer.Option("--once", help="exit when the pictures are done")] = False,
    source: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=FOLDER",
            help="a folder or web address whose pictures are shown at /s/NAME/PATH; "
            "its URLs may use any effect without a signature; repeatable",
        ),
    ] = None,
    sample_folder: Annotated[
        Path | None, typer.Option("--samples", hidden=True, help="for scripts/quickstart: the source without --source")
    ] = None,
    sample_picture: Annotated[
        Path | None, typer.Option("--sample", hidden=True, help="for scripts/quickstart: the picture without IMAGE")
    ] = None,
) -> None:
    """Try everything in one process, on this machine alone.

    It needs no other service, and logs a demo user in. For production, use `serve`."""
    import_structlog()
    from cli.one_process.free_port import announce_free_port, port_of
    from cli.one_process.settings import standalone_settings
    from cli.one_process.source_options import with_sample_source, with_trial_sources
    from cli.running import run
    from cli.server.standalone import run_standalone
    from common.config.overridden_settings import warn_of_overridden
    from common.config.settings import load_draft
    from gateway.url_settings import check_url_settings

    listener = None
    if port == 0:
        listener = announce_free_port("127.0.0.1")
        port = port_of(listener)
    settings = standalone_settings(port, data)
    check_url_settings(settings)
    settings = with_trial_sources(settings, source or [])
    if sample_folder and not source:
        settings = with_sample_source(settings, sample_folder)
    # `standalone` replaces some of the user's settings, such as the object store. Tell the user which.
    configured = load_draft(mode="embedded", gateway_port=settings.gateway_port, data_dir=settings.data_dir)
    warn_of_overridden(configured, settings, "with `standalone`")
    run(
        "standalone",
        settings,
        lambda stop: run_standalone(
            settings, pictures or [], out, processing, stop, once=once, sample=sample_picture, listener=listener
        ),
    )


@app.command()
def serve(
    data: Annotated[
        Path | None, typer.Option(metavar="DIR", help="database, pictures and link key; default: DATA_DIR, data")
    ] = None,
    url: Annotated[
        str | None, typer.Option(help="this server's own public address; required; default: PUBLIC_URL")
    ] = None,
    host: Annotated[str | None, typer.Option(help="address to listen on; default: GATEWAY_HOST, 127.0.0.1")] = None,
    port: Annotated[
        int | None,
        typer.Option(
            min=0,
            max=65535,
            help="port to listen on; 0 takes a free one and prints its address, which is then the default of --url; "
            "default: GATEWAY_PORT, 3000",
        ),
    ] = None,
    source: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=ORIGIN", help="a folder, bucket or address, whose URLs need a signature; repeatable"
        ),
    ] = None,
    public_source: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME=ORIGIN", help="like --source, but its URLs may resize without a signature"),
    ] = None,
) -> None:
    """Run everything on one server, in production.

    Put a proxy for TLS in front of it."""
    import_structlog()
    from cli.server.serve import run_serve

    run_serve(data, url, host, port, source or [], public_source or [])


@app.command()
def migrate(
    major: Annotated[
        bool, typer.Option("--major", help="also upgrade a database of 1.x; first stop its programs, and make a backup")
    ] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only check that nothing stands in the way")] = False,
) -> None:
    """Bring the database to this version's revision.

    You can run it again, and on several machines at once.

    A database of 1.x that has images or running programs needs --major. Without it, the command changes nothing there,
    and exits with 3."""
    from cli.server.migrate import run_migrate
    from common.config.settings import load

    settings = load()
    configure_logging(settings.log_level, settings.log_format)
    run_migrate(settings, is_major=major, dry_run=dry_run)


@app.command()
def status(
    data: DATA = None,
    as_json: Annotated[bool, typer.Option("--json", help="print the JSON of GET /api/v1/overview")] = False,
) -> None:
    """Show the workers, and whether they keep up.

    It finds the installation as `doctor` does, and needs only its database."""
    from cli.server.doctor.command import running_data_folder
    from cli.server.status import run_status

    run_status(quiet_settings(data or running_data_folder()), as_json=as_json)


@app.command()
def doctor(
    data: DATA = None,
    as_json: Annotated[bool, typer.Option("--json", help="one JSON object a line")] = False,
    source: Annotated[
        list[str] | None, typer.Option(metavar="NAME=ORIGIN", help="a source to check, as given to `serve`; repeatable")
    ] = None,
    public_source: Annotated[
        list[str] | None, typer.Option(metavar="NAME=ORIGIN", help="a public source to check, as given to `serve`")
    ] = None,
) -> None:
    """Check the installation, and say what to do about faults.

    It checks the services that the settings name. If POSTGRES_URL isn't set, and `serve` or a running `standalone` \
uses DATA_DIR,
    it checks that server instead, with the `--source` options of its last start.

    Exits with 1 if a check failed."""
    import asyncio

    from cli.one_process.source_options import with_named_and_recorded_sources
    from cli.server.doctor.command import run_doctor, running_data_folder

    settings = quiet_settings(data or running_data_folder())
    settings = with_named_and_recorded_sources(settings, source or [], public_source or [])
    has_passed = asyncio.run(run_doctor(settings, as_json=as_json))
    if not has_passed:
        raise typer.Exit(1)


@app.command()
def sweep(
    data: DATA = None,
    grace: Annotated[
        float | None,
        typer.Option(
            min=0,
            metavar="SECONDS",
            help=(
                "how long to wait before an object without an image is removed; "
                "default: SWEEP_GRACE_SECONDS, or 0 with --dry-run"
            ),
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only say what would be removed")] = False,
    however_many: Annotated[
        bool,
        typer.Option("--however-many", help="remove objects even if the database doesn't know a large part of them"),
    ] = False,
) -> None:
    """Remove stored objects that belong to no image.

    It also lists images whose objects are gone. The workers do both regularly by themselves.

    An original that the database has never known may be an upload that a restored backup lacks. So the command sets it
    aside for TRASH_DAYS instead of removing it.

    An upload stores its file before its row, so for a moment the file belongs to no image. \
A short --grace could remove that
    file, so use one only while nobody uploads.

    If the database doesn't know a large part of the objects, it may be the wrong one. \
The command then removes nothing, and
    exits with 1."""
    from cli.pictures.sweep import run_sweep

    settings = settings_for(data)
    configure_logging("critical", settings.log_format)  # The command prints its own report.
    if grace is None:
        grace = 0 if dry_run else settings.sweep_grace_seconds
    run_sweep(settings, grace, dry_run=dry_run, however_many=however_many)


@app.command()
def sign(
    target: Annotated[
        str,
        typer.Argument(
            metavar="URL_OR_ID", help="a source's URL, whole or from /s/ on; or the id of an image, for a link"
        ),
    ],
    steps: Annotated[
        str | None,
        typer.Argument(metavar="[STEPS]", help="after an id: the processing, as in 'resize:400|format:auto'"),
    ] = None,
    expires_in: Annotated[
        int | None,
        typer.Option(min=1, max=10**10, metavar="SECONDS", help="seconds until the URL stops working; default: never"),
    ] = None,
    private: Annotated[
        bool, typer.Option("--private", help="no CDN or proxy may cache the link; needs --expires-in")
    ] = False,
    data: DATA = None,
) -> None:
    """Sign a source's URL, or make a link to an uploaded image.

    Put a URL in quotes, as in `sign '/s/photos/sample.jpg?w=400&blur=20'`. It is printed with its signature, \
which replaces an
    earlier one. Anybody who has the result can see the picture.

    It needs the service's signing key, from LINK_KEYS or from the folder of `serve` or `standalone`."""
    from cli.sign import sign as sign_target

    typer.echo(sign_target(target, steps, expires_in, data, private=private))


class Dialect(StrEnum):
    """The other image services whose URL syntax `check-urls` knows."""

    IMGPROXY = "imgproxy"
    THUMBOR = "thumbor"
    IMGIX = "imgix"
    CLOUDINARY = "cloudinary"


@app.command()
def check_urls(
    files: Annotated[
        list[Path], typer.Argument(metavar="FILE...", help="access logs or lists of URLs, also in gzip; - for stdin")
    ],
    dialect: Annotated[
        Dialect | None, typer.Option(help=f"one of {', '.join(Dialect)}; default: guessed from each URL")
    ] = None,
) -> None:
    """Say how many of another service's URLs can be served.

    It knows the URLs of imgproxy, thumbor, imgix and Cloudinary, and gives the reason for each kind that can't be \
served.

    It fetches nothing, and needs no settings. If you have set sources and signing keys, \
it also checks that each picture's
    address belongs to a source, and that each signature is right.

    Exit codes: 0 after a report, 1 if a file is damaged or there are no picture URLs, 2 for wrong options."""
    from cli.moving.check_urls.command import run_check_urls
    from common.config.settings import load

    if not run_check_urls(load(), files, dialect):
        raise typer.Exit(1)
