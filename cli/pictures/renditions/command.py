"""The commands `image-processor renditions`, `verify` and `read-embedded`.

Each command imports its code when it runs, so that other commands don't load the gateway. The commands' docstrings are
their help texts.
"""

from contextlib import aclosing
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated

import typer

from cli.help import Commands
from cli.installation import DATA
from cli.messages import WrongUsage, counted

if TYPE_CHECKING:
    from cli.pictures.renditions.add_to_all import Totals
    from common.ports import Ports

app = Commands("Add, change, remake or remove the renditions of many images.")

TIME_FORMATS = ["%Y-%m-%d", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%dT%H:%M:%S.%f"]
PROGRESS_BAR_STEPS = 1000

NAME = Annotated[str, typer.Argument(help="the rendition's name, as in thumb")]
OWNER = Annotated[str | None, typer.Option(metavar="ACCOUNT", help="only this account's images")]
TAGS = Annotated[list[str] | None, typer.Option(help="only images with this tag; repeat it to require several")]
KEY_PREFIX = Annotated[str | None, typer.Option(metavar="TEXT", help="only images whose keys begin with this")]
SINCE = Annotated[
    datetime | None,
    typer.Option(formats=TIME_FORMATS, metavar="DATE", help="only uploads since then, as in 2026-01-31 (UTC)"),
]
UNTIL = Annotated[datetime | None, typer.Option(formats=TIME_FORMATS, metavar="DATE", help="only uploads before then")]
FORCE = Annotated[
    bool,
    typer.Option(
        "--force",
        help="don't skip pictures that hide something, or that would lose a watermark, a text, "
        "or their own crop, rotate, page or second",
    ),
]
DRY_RUN = Annotated[
    bool, typer.Option("--dry-run", help="change nothing; count the pictures and bytes, grouped by their steps")
]


@app.command()
def add(
    name: NAME,
    processing: Annotated[
        str, typer.Argument(help="its steps, as in 'resize:200x200:fill|format:webp', or a preset as @NAME")
    ],
    force: FORCE = False,
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Give every stored image one more rendition.

    It queues the jobs at low priority, and doesn't wait for them. You can stop it and run it again, because it skips
    images that have the rendition with these steps.

    If an image has this name with other steps, the name gets the new steps, and has no picture until they are done. To
    keep the old picture until then, use `renditions update`. Both commands skip a picture that would lose something by
    the new steps, unless you give --force."""
    from cli.pictures.renditions.add_to_all import add_to_all
    from cli.pictures.renditions.session import Filters, Session, terminal_report
    from common.domain.processings.presets import names_preset

    session = Session(data, Filters(owner, tag, key_prefix, since, until), name)
    steps = session.parse_steps(processing)
    latest_totals: Totals | None = None

    async def run(ports: Ports) -> None:
        nonlocal latest_totals
        started_at = datetime.now(UTC)
        first_upload_time = session.selection.since
        totals_per_page = add_to_all(
            ports,
            name,
            steps,
            session.policy,
            session.selection,
            force=force,
            is_preset=names_preset(processing),
            on_skip=terminal_report().print_about,
        )
        with typer.progressbar(length=PROGRESS_BAR_STEPS, label=f"Adding {name}") as bar:
            async with aclosing(totals_per_page) as progress:
                async for totals in progress:
                    latest_totals = totals
                    first_upload_time = first_upload_time or totals.last_upload_time
                    bar.update(_bar_position(totals.last_upload_time, first_upload_time, started_at) - bar.pos)
            bar.update(PROGRESS_BAR_STEPS - bar.pos)

    try:
        session.run(run)
        if latest_totals is None:
            session.warn_if_empty(selected=0)
    finally:
        # Also after Ctrl-C or an error, say how far the command has come.
        if latest_totals is not None:
            typer.echo(_summary(latest_totals))


def _bar_position(upload_time: datetime, start: datetime, end: datetime) -> int:
    """Estimates the progress by where an upload's time lies between `start` and `end`.

    The number of images is unknown, but they are visited in the order of their uploads.
    """
    whole_seconds = max((end - start).total_seconds(), 1.0)
    return round(PROGRESS_BAR_STEPS * (upload_time - start).total_seconds() / whole_seconds)


def _summary(totals: Totals) -> str:
    skipped = f"; {totals.skipped} skipped" if totals.skipped else ""
    refused = f", and {counted(totals.refused, 'image')} can't have it" if totals.refused else ""
    return f"{counted(totals.added, 'image')} will get it; {totals.already_present} had it already{skipped}{refused}."


@app.command()
def update(
    name: NAME,
    steps: Annotated[
        str | None, typer.Argument(metavar="[STEPS]", help="its new steps; default: the preset NAME")
    ] = None,
    existing: Annotated[bool, typer.Option("--existing", help="skip images that don't have this name")] = False,
    force: FORCE = False,
    dry_run: DRY_RUN = False,
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Give every image this rendition with these steps, and wait.

    Each old picture stays until the new one is stored. Ctrl-C pauses, and the same command goes on.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.pictures.renditions.plans import Update
    from cli.pictures.renditions.session import Filters, Session
    from common.domain.processings.presets import names_preset

    if steps is not None and not steps.strip():
        raise WrongUsage("STEPS is empty. Give the steps, or leave them out to use the preset.")
    session = Session(data, Filters(owner, tag, key_prefix, since, until), name)
    text = steps or f"@{name}"
    plan = Update(
        name,
        session.parse_steps(text),
        session.policy,
        only_existing=existing,
        force=force,
        is_preset=names_preset(text),
    )
    typer.echo("Links to the old steps keep working.")
    if dry_run:
        session.preview(plan, "updated")
    else:
        session.apply(plan, "updated")


@app.command()
def remake(
    name: Annotated[
        str | None, typer.Argument(metavar="[NAME]", help="the rendition's name; default: all names")
    ] = None,
    made_before: Annotated[
        datetime | None,
        typer.Option(formats=TIME_FORMATS, metavar="TIME", help="only pictures made before then (UTC); default: now"),
    ] = None,
    force: Annotated[
        bool,
        typer.Option("--force", help="also remake pictures with redact:faces, although a face may be missed this time"),
    ] = False,
    dry_run: DRY_RUN = False,
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Make renditions again, each with its own steps, and wait.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.pictures.renditions.plans import RemakeAll
    from cli.pictures.renditions.session import Filters, Session

    session = Session(data, Filters(owner, tag, key_prefix, since, until), name)
    requested_cutoff = made_before.replace(tzinfo=UTC) if made_before else None
    now = datetime.now(UTC)
    # With a time in the future, a second run would remake the pictures of the first.
    cutoff = min(requested_cutoff, now) if requested_cutoff else now
    plan = RemakeAll(name, cutoff, session.policy, force)
    if dry_run:
        session.preview(plan, "remade")
    else:
        # To resume, a second run needs the same cutoff. By default it would take a later "now", and start over.
        resume_hint = "" if cutoff == requested_cutoff else f" with `--made-before {cutoff.strftime(TIME_FORMATS[-1])}`"
        session.apply(plan, "remade", resume_hint)


@app.command()
def remove(
    name: NAME,
    yes: Annotated[bool, typer.Option("--yes", help="don't ask first")] = False,
    force: Annotated[bool, typer.Option("--force", help="also remove renditions that hide an area or faces")] = False,
    dry_run: DRY_RUN = False,
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Remove a rendition's name, and free its picture.

    An image's first rendition stays. A picture that can't be made again only loses its name.

    Exit codes: 0 if all went well, 1 if something failed, 2 for wrong options, 130 after Ctrl-C."""
    from cli.pictures.renditions.plans import Remove
    from cli.pictures.renditions.session import Filters, Session

    session = Session(data, Filters(owner, tag, key_prefix, since, until), name)
    plan = Remove(name, session.policy, force)
    if dry_run:
        session.preview(plan, "removed")
        return
    if not yes:
        picture_count = session.preview(plan, "removed")
        if not picture_count:
            return
        typer.confirm("Remove them? (--yes skips this question)", abort=True)
    session.apply(plan, "removed")


def verify(
    read_data: Annotated[
        bool, typer.Option("--read-data", help="read every file, and compare its checksum too")
    ] = False,
    repair: Annotated[bool, typer.Option("--repair", help="make damaged results again, and wait")] = False,
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Find lost and damaged files, and repair results.

    It compares the size of each original and result with the size in the database. That includes the pictures of links
    and the images in the trash, but not what a source can fetch or make again. Without --repair, it changes nothing.

    Exits with 1 if a file stays damaged."""
    from cli.pictures.renditions.session import Filters, Session

    session = Session(data, Filters(owner, tag, key_prefix, since, until))
    session.verify(reads_data=read_data, repairs=repair)


def read_embedded(
    owner: OWNER = None,
    tag: TAGS = None,
    key_prefix: KEY_PREFIX = None,
    since: SINCE = None,
    until: UNTIL = None,
    data: DATA = None,
) -> None:
    """Read the captions, keywords and dates of stored images.

    New uploads get them by themselves. This reads the files from before 2.2, and counts the pages of their TIFFs.
    With READ_POSITION=true, it also reads the files that were read without that.
    The workers read a few files at a time, so uploads don't wait. Stop it with Ctrl-C, and run it again to go on.

    Exit codes: 0 if all went well, 1 if a file couldn't be read, 2 for wrong options, 130 after Ctrl-C."""
    from cli.pictures.renditions.session import Filters, Session

    Session(data, Filters(owner, tag, key_prefix, since, until)).read_embedded()
