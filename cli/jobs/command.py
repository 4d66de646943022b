"""`image-processor jobs`: lists, retries and cancels jobs. It needs only the database."""

import json
import sys
from typing import Annotated

import typer

from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.jobs.changes import OWNER, cancel, retry
from cli.messages import counted, printable
from common.domain.report import ListedState

app = Commands("List, retry and cancel jobs.")


@app.command("list")
def list_(
    state: Annotated[ListedState, typer.Option(help="which jobs")] = ListedState.WAITING,
    owner: Annotated[str | None, OWNER] = None,
    limit: Annotated[int, typer.Option(min=1, max=10_000, metavar="N", help="list at most this many")] = 100,
    as_json: Annotated[bool, typer.Option("--json", help="print JSON lines on a terminal, too")] = False,
    data: DATA = None,
) -> None:
    """List the jobs that `status` counts.

    Prints a table on a terminal, and otherwise one JSON object a line."""
    from gateway.jobs.list_jobs import list_jobs

    jobs, more = run_with_ports(quiet_settings(data), lambda ports: list_jobs(ports, state, owner, None, limit), only_reads=True)
    if is_table := sys.stdout.isatty() and not as_json:
        typer.echo(f"{'IMAGE':36}  {'SINCE':20}  ATTEMPTS  {'OWNER':36}  FILE" if jobs else f"No {state} jobs.")
    for job in jobs:
        row = f"{job.image_id}  {job.since:%Y-%m-%d %H:%M:%SZ}  {job.attempts:8}  {job.owner:36}  {job.filename}"
        retry = f"Next attempt: {job.next_attempt_at:%H:%M:%SZ}" if job.next_attempt_at else None
        notes = "  ".join(filter(None, (job.processing, job.worker and f"on {job.worker}", job.last_error, retry)))
        typer.echo(f"{printable(row)}\n    {printable(notes)}" if is_table else json.dumps(job.model_dump(mode="json")))
    if more:
        typer.echo(f"The list ends after {counted(limit, 'job')}. Use --limit or --owner to see others.", err=True)


app.command()(retry)
app.command()(cancel)
