"""Commands of the first release, which scripts may still call: `dead …`, and `accounts` alone.

The help doesn't list them.

`dead` goes by the rows, as `failed` does. Only `dead purge` works on the broker's messages.
"""

import asyncio
import json
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, Any
from uuid import UUID

import typer

from cli.failed.command import NEWER, parse_age, to_json, to_row
from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import RequestFailed, WrongUsage, counted, printable
from common.domain.images.rendition import FailureCode
from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage, dead_letter_headers, encode
from common.errors import Unavailable

if TYPE_CHECKING:
    from common.ports import Ports

# The last ones are RabbitMQ's, for messages that belong to no failed image.
CODES = (*FailureCode, "rejected", "delivery_limit", "expired", "maxlen", "unknown")

app = Commands()
dead = Commands("The earlier name of `failed`.")
app.add_typer(dead, name="dead", hidden=True)

REASONS = Annotated[
    list[str] | None, typer.Option("--reason", metavar="CODE", help="only with this error code; repeatable")
]
OLDER = Annotated[
    timedelta | None, typer.Option(parser=parse_age, metavar="AGE", help="only what failed longer ago, such as 7d")
]
IMAGES = Annotated[list[UUID] | None, typer.Option("--image", metavar="ID", help="only this image; repeatable")]
LIMIT = Annotated[int | None, typer.Option(min=1, metavar="N", help="at most this many")]
ALL = Annotated[bool, typer.Option("--all", help="all of them")]
ROWS = Annotated[bool, typer.Option("--rows", help="the newest upload first; default: the oldest failure first")]
YES = Annotated[bool, typer.Option("--yes", "-y", help="do not ask")]
DRY_RUN = Annotated[bool, typer.Option("--dry-run", help="only say what would be done")]
AS_JSON = Annotated[bool, typer.Option("--json", help="print JSON")]


@dataclass(frozen=True, slots=True)
class DeadFilter:
    reasons: list[str] | None
    older_than: timedelta | None
    newer_than: timedelta | None
    images: list[UUID] | None

    def __post_init__(self) -> None:
        if not set(self.reasons or ()) <= set(CODES):
            raise WrongUsage(f"--reason must be one of {', '.join(CODES)}.")

    def check_for_change(self, *, everything: bool) -> None:
        if everything == bool(self.reasons or self.images or (self.older_than, self.newer_than) != (None, None)):
            raise WrongUsage("Say which: either by --reason, --older-than, --newer-than and --image, or by --all.")

    def includes(self, image_id: UUID | None, reason: str, age: timedelta | None) -> bool:
        return (
            (not self.reasons or reason in self.reasons)
            and (not self.images or image_id in self.images)
            and (self.older_than is None or (age is not None and age > self.older_than))
            and (self.newer_than is None or (age is not None and age < self.newer_than))
        )

    async def find(self, ports: "Ports", *, newest_first: bool) -> list[Job]:
        from cli.failed.retry_failed import FailedFilter, find_failed

        criteria = FailedFilter(ids=frozenset(self.images or ()), skips_cancelled=not self.reasons)
        now = await ports.upkeep.now()
        failed = find_failed(ports, criteria)
        found = [row async for row in failed if self.includes(row.image_id, _reason(row), now - row.updated_at)]
        return found if newest_first else sorted(found, key=lambda row: row.updated_at)


@dead.command("list")
def list_(
    reason: REASONS = None,
    older_than: OLDER = None,
    newer_than: NEWER = None,
    image: IMAGES = None,
    limit: LIMIT = None,
    rows: ROWS = False,
    as_json: AS_JSON = False,
    data: DATA = None,
) -> None:
    """List failed images: as a table on a terminal, and otherwise one JSON object a line."""
    selection = DeadFilter(reason, older_than, newer_than, image)
    found = run_with_ports(
        quiet_settings(data), lambda ports: selection.find(ports, newest_first=rows or bool(data)), only_reads=True
    )
    for row in found[:limit]:
        typer.echo(json.dumps(_summary(row)) if as_json or not sys.stdout.isatty() else to_row(row))


@dead.command()
def show(image: Annotated[UUID, typer.Argument(metavar="ID")], as_json: AS_JSON = False, data: DATA = None) -> None:
    """Show an image's row, and why it failed."""

    async def read(ports: "Ports") -> tuple[Job | None, list[Job]]:
        return await ports.images.job(image), await DeadFilter(None, None, None, [image]).find(
            ports, newest_first=False
        )

    row, failed = run_with_ports(quiet_settings(data), read, only_reads=True)
    if row is None or row.deleted:
        raise RequestFailed(f"There is no image {image}.")
    body = encode(JobMessage(job_id=image, request_id=row.request_id)).decode()
    letters = [_summary(each) | {"headers": dead_letter_headers(each), "body": body} for each in failed]
    # Scripts subtract `forgiven` from `attempts`, which now starts from 0 after a retry.
    whole = {"image": json.loads(to_json(row)) | {"forgiven": 0}, "letters": letters}
    typer.echo(json.dumps(whole, indent=None if as_json else 2))


@dead.command()
def redrive(
    reason: REASONS = None,
    older_than: OLDER = None,
    newer_than: NEWER = None,
    image: IMAGES = None,
    everything: ALL = False,
    limit: LIMIT = None,
    rows: ROWS = False,
    dry_run: DRY_RUN = False,
    yes: YES = False,
    data: DATA = None,
) -> None:
    """Process failed images again, with all their attempts."""
    from cli.failed.retry_failed import retry_failed

    selection = DeadFilter(reason, older_than, newer_than, image)
    settings = quiet_settings(data)
    selection.check_for_change(everything=everything)

    async def retry(ports: "Ports", is_dry: bool) -> list[str]:
        found = await selection.find(ports, newest_first=rows or bool(data))
        return [_reason(row) for row in found[:limit] if is_dry or await retry_failed(ports, row.id)]

    _change(
        lambda is_dry: run_with_ports(settings, lambda ports: retry(ports, is_dry)), "image", "sent again", dry_run, yes
    )


@dead.command()
def purge(
    reason: REASONS = None,
    older_than: OLDER = None,
    newer_than: NEWER = None,
    image: IMAGES = None,
    everything: ALL = False,
    limit: LIMIT = None,
    dry_run: DRY_RUN = False,
    yes: YES = False,
    data: DATA = None,
) -> None:
    """Remove messages from RabbitMQ's queue images.dead. Their images stay failed, and stay in the list."""
    from common.adapters.rabbitmq.broker_address import broker_at
    from common.adapters.rabbitmq.dead_letters import purge_dead

    selection = DeadFilter(reason, older_than, newer_than, image)
    settings = quiet_settings(data)
    selection.check_for_change(everything=everything)
    if data is not None or settings.broker != "rabbitmq":
        raise WrongUsage("Only RabbitMQ keeps dead letters, so there is nothing to purge.")
    broker = broker_at(
        settings.rabbitmq_url.get_secret_value(), settings.tls_ca_file, declares=settings.rabbitmq_declare
    )

    def remove(is_dry: bool) -> list[str]:
        return asyncio.run(
            purge_dead(broker, selection.includes, limit, settings.service_timeout_seconds, dry_run=is_dry)
        )

    _change(remove, "dead letter", "removed", dry_run, yes)


def _change(work: Callable[[bool], list[str]], what: str, done: str, dry_run: bool, yes: bool) -> None:
    """Says what would be done, asks, and does it.

    `work` gets whether it is a dry run, and returns a reason for each thing.
    """

    def tell(reasons: list[str], verb: str) -> bool:
        counts = ", ".join(f"{count} {printable(reason)}" for reason, count in Counter(reasons).most_common())
        typer.echo(f"{counted(len(reasons), what)} {verb} ({counts})." if reasons else f"No {what} matches.")
        return bool(reasons)

    if not (yes or dry_run or sys.stdin.isatty()):
        raise WrongUsage("There is no terminal to ask on: add --yes, or --dry-run to see what would be done.")
    if dry_run:
        tell(work(True), f"would be {done}")
    elif yes or (tell(work(True), f"would be {done}") and typer.confirm("Go on?")):
        tell(work(False), done)


def _reason(row: Job) -> str:
    return row.failure.code if row.failure else "unknown"


def _summary(row: Job) -> dict[str, Any]:
    fields = json.loads(to_json(row))
    return {
        "image_id": str(row.image_id),
        "reason": _reason(row),
        "detail": fields["failure"]["detail"],
        "died_at": fields["updated_at"],
    } | {name: fields[name] for name in ("attempts", "first_error", "last_error", "request_id")}


def accounts(
    context: typer.Context,
    remove: Annotated[
        str | None, typer.Option(hidden=True, help="instead, drop an account that is no longer used")
    ] = None,
    wait: Annotated[float, typer.Option(hidden=True, min=0, help="seconds to retry if a service is unavailable")] = 0,
) -> None:
    """`accounts` without a subcommand: makes the programs' accounts, with the rights in accounts/.

    Safe to run again.

    It works on the services whose administrator you name, also with _FILE: POSTGRES_ADMIN_URL and POSTGRES_OWNER_URL
    (the role that migrates), REDIS_ADMIN_URL, RABBITMQ_ADMIN_URL (the management API) and optionally
    RABBITMQ_MONITORING_URL (a user who only counts messages), MINIO_ADMIN_ACCESS_KEY and MINIO_ADMIN_SECRET_KEY.
    """
    if context.invoked_subcommand:
        if remove or wait:
            raise WrongUsage(f"--remove and --wait don't go with `accounts {context.invoked_subcommand}`.")
        return
    from cli.admin_credentials import VARIABLES, open_accounts

    known = open_accounts(quiet_settings(None))
    deadline = time.monotonic() + wait
    if not known:
        variables = ", ".join(VARIABLES.values())
        raise WrongUsage(
            f"Add `list` or `erase NAME`. To make the programs' own accounts, set {variables}, or some of them."
        )
    if all(remove in each.in_use for each in known.values()):
        raise WrongUsage(f"--remove: {remove} is in use.")
    are_unavailable = False
    for service, variable in VARIABLES.items():
        if service not in known:
            typer.echo(f"{service}: left as it is; {variable} is not set.")
        while service in known:
            try:
                typer.echo(f"{service}: {known[service].apply(remove)}.")
                break
            except Unavailable as error:
                if time.monotonic() >= deadline:
                    typer.echo(f"{service}: not done ({error.reason}).", err=True)
                    are_unavailable = True
                    break
                time.sleep(1)
    if are_unavailable:
        raise RequestFailed("Not all of it was done. The same command does the rest.")
