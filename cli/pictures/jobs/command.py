"""`image-processor jobs`: lists, retries and cancels jobs.

A job makes one picture from an uploaded image. The commands need only the database, so they work while the gateway or
the broker is down. `retry` and `cancel` are defined in `changes`.
"""

import json
import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated
from uuid import UUID

import typer

from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import counted, printable, with_name
from cli.pictures.jobs.changes import OWNER, cancel, retry
from common.domain.jobs.report import ListedState

if TYPE_CHECKING:
    from common.domain.images.image import Image
    from common.ports import Ports
    from gateway.jobs.list_jobs import JobResource

UUID_LENGTH = 36

app = Commands("List, retry and cancel jobs.")


@dataclass(frozen=True, slots=True)
class JobPage:
    """The jobs to list, with their owners' names by account, and their images by id."""

    jobs: list[JobResource]
    has_more: bool
    owner_names: dict[str, str]
    images: dict[UUID, Image]


@app.command("list")
def list_(
    state: Annotated[ListedState, typer.Option(help="which jobs")] = ListedState.WAITING,
    owner: Annotated[str | None, OWNER] = None,
    limit: Annotated[int, typer.Option(min=1, max=10_000, metavar="N", help="list at most this many")] = 100,
    as_json: Annotated[bool, typer.Option("--json", help="print JSON lines on a terminal, too")] = False,
    data: DATA = None,
) -> None:
    """List the jobs that `status` counts.

    Prints a table on a terminal, and otherwise one JSON object a line, with the image's `key` and `tags`."""
    page = run_with_ports(quiet_settings(data), lambda ports: _read_page(ports, state, owner, limit), only_reads=True)
    if as_json or not sys.stdout.isatty():
        for job in page.jobs:
            typer.echo(_to_json(job, page.images.get(job.image_id)))
    elif page.jobs:
        _print_table(page)
    else:
        typer.echo(f"No {state} jobs.")
    if page.has_more:
        typer.echo(f"The list ends after {counted(limit, 'job')}. Use --limit or --owner to see others.", err=True)


async def _read_page(ports: Ports, state: ListedState, owner: str | None, limit: int) -> JobPage:
    from gateway.accounts.read_names import known_names
    from gateway.jobs.list_jobs import list_jobs

    jobs, cursor = await list_jobs(ports, state, owner, None, limit)
    owner_names = await known_names(ports, (job.owner for job in jobs))
    images = await ports.catalog.images_by_id([job.image_id for job in jobs])
    return JobPage(jobs, has_more=bool(cursor), owner_names=owner_names, images={image.id: image for image in images})


def _print_table(page: JobPage) -> None:
    """Prints two lines for each job: its columns, and its notes."""
    owner_labels = {job.owner: with_name(job.owner, page.owner_names.get(job.owner)) for job in page.jobs}
    owner_width = max(UUID_LENGTH, *map(len, owner_labels.values()))
    typer.echo(f"{'IMAGE':{UUID_LENGTH}}  {'SINCE':20}  ATTEMPTS  {'OWNER':{owner_width}}  FILE")
    for job in page.jobs:
        since = f"{job.since:%Y-%m-%d %H:%M:%SZ}"
        typer.echo(
            printable(
                f"{job.image_id}  {since}  {job.attempts:8}  {owner_labels[job.owner]:{owner_width}}  {job.filename}"
            )
        )
        typer.echo(f"    {printable(_format_notes(job))}")


def _format_notes(job: JobResource) -> str:
    """Returns the job's steps, worker, last error and next attempt, as far as it has them."""
    notes = []
    if job.processing:
        notes.append(job.processing)
    if job.worker:
        notes.append(f"on {job.worker}")
    if job.last_error:
        notes.append(job.last_error)
    if job.next_attempt_at:
        notes.append(f"Next attempt: {job.next_attempt_at:%H:%M:%SZ}")
    return "  ".join(notes)


def _to_json(job: JobResource, image: Image | None) -> str:
    """Returns the job as JSON, with its image's key and tags. `image` is None for an image just deleted."""
    labels = {"key": image.key if image else None, "tags": image.tags if image else ()}
    return json.dumps(job.model_dump(mode="json") | labels)


app.command()(retry)
app.command()(cancel)
