"""The commands `jobs retry` and `jobs cancel`, which change many jobs, a page at a time."""

import shlex
import sys
from collections.abc import Awaitable, Callable
from datetime import datetime
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from uuid import UUID

import typer

from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import WrongUsage, counted
from common.domain.accounts.principal import COMMAND, is_subject
from common.domain.images.rendition import FailureCode
from common.domain.jobs.job_selection import JobSelection
from common.domain.times import parsed_time

if TYPE_CHECKING:
    from common.config.settings import Settings
    from common.ports import Ports

# Retries, cancels or counts the page of jobs after a cursor. Returns how many jobs the page had, and the cursor of the
# next page, or None after the last page.
PageAction = Callable[["Ports", JobSelection, UUID | None], Awaitable[tuple[int, UUID | None]]]


class State(StrEnum):
    # The states from which a job can be retried.
    FAILED = "failed"
    DELAYED = "delayed"


def parse_account(text: str) -> str:
    if not is_subject(text):
        raise typer.BadParameter(
            "must name an account. `image-processor status` shows those with the most waiting jobs."
        )
    return text


def parse_time(text: str) -> datetime:
    try:
        return parsed_time(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


OWNER = typer.Option(parser=parse_account, metavar="ACCOUNT", help="only this account's jobs")
time_option = partial(typer.Option, parser=parse_time, metavar="TIME")


def retry(
    state: Annotated[State, typer.Option(help="which jobs")] = State.FAILED,
    owner: Annotated[str | None, OWNER] = None,
    code: Annotated[
        FailureCode | None, typer.Option("--code", metavar="CODE", help="only this error; default: any but cancelled")
    ] = None,
    failed_since: Annotated[
        datetime | None, time_option(help="only failures since then, such as 2027-01-31T14:00Z")
    ] = None,
    failed_until: Annotated[datetime | None, time_option(help="only failures up to then")] = None,
    data: DATA = None,
) -> None:
    """Retry failed or delayed jobs now."""
    from common.usecases.retry_jobs import retry_page

    selection = JobSelection(
        state=state.value, owner=owner, code=code, failed_since=failed_since, failed_until=failed_until
    )
    job_count = _apply_to_all_pages(quiet_settings(data), partial(retry_page, actor=COMMAND), selection)
    typer.echo(f"{counted(job_count, f'{state.value} job')} queued again.")


def cancel(
    owner: Annotated[str, OWNER],
    tag: Annotated[str | None, typer.Option("--tag", metavar="TAG", help="only images with this tag")] = None,
    since: Annotated[datetime | None, time_option(help="only uploads since then, such as 2027-01-31T14:00Z")] = None,
    until: Annotated[datetime | None, time_option(help="only uploads before then")] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only count the jobs")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="do not ask for confirmation")] = False,
    data: DATA = None,
) -> None:
    """Cancel an account's waiting and delayed jobs. No file is deleted."""
    from gateway.jobs.cancel_jobs import cancel_page, jobs_to_cancel

    if not (yes or dry_run or sys.stdin.isatty()):
        raise WrongUsage("There is no terminal to ask on: add --yes, or --dry-run to count the jobs.")
    settings = quiet_settings(data)
    selection = jobs_to_cancel(owner, tag, since, until, _database_time(settings))
    cancel_one_page = partial(cancel_page, actor=COMMAND)
    count_one_page = partial(cancel_one_page, dry_run=True)
    job_count = _apply_to_all_pages(settings, count_one_page, selection)
    typer.echo(f"{counted(job_count, 'job')} to cancel.")
    if dry_run or not job_count:
        return
    if not (yes or typer.confirm("Cancel them?")):
        return

    # The undo command retries the jobs that were cancelled from now on. The time is read after the question, so that
    # the command leaves alone the jobs that somebody else has cancelled meanwhile.
    undo_command = _undo_command(owner, data, since=_database_time(settings))
    typer.echo(f"If this run is interrupted, undo it with: {shlex.join(undo_command)}")
    cancelled = _apply_to_all_pages(settings, cancel_one_page, selection)
    typer.echo(f"{counted(cancelled, 'job')} cancelled.")
    undo_command.append(f"--failed-until={_database_time(settings).isoformat()}")
    typer.echo(f"To undo this: {shlex.join(undo_command)}")


def _undo_command(owner: str, data: Path | None, since: datetime) -> list[str]:
    """Returns the command that retries the account's jobs that were cancelled since that time."""
    command = ["image-processor", "jobs", "retry"]
    if data:
        command.append(f"--data={data}")
    return [*command, "--code=cancelled", f"--owner={owner}", f"--failed-since={since.isoformat()}"]


def _database_time(settings: Settings) -> datetime:
    """Returns the time by the clock that stamps the jobs, from which this machine's clock may differ."""
    return run_with_ports(settings, lambda ports: ports.upkeep.now())


def _apply_to_all_pages(settings: Settings, page_action: PageAction, selection: JobSelection) -> int:
    """Calls `page_action` for each page of the selection, and returns the sum of its counts."""

    async def apply_to_all(ports: Ports) -> int:
        total, cursor = await page_action(ports, selection, None)
        while cursor:
            page_count, cursor = await page_action(ports, selection, cursor)
            total += page_count
        return total

    return run_with_ports(settings, apply_to_all)
