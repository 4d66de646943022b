"""`image-processor status`: prints the workers, the waiting jobs and the recent failures.

These figures are the "overview" that a gateway serves at GET /api/v1/overview. This command reads them from the
database, so it also works while no gateway runs.
"""

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

import typer

from cli.installation import run_with_ports
from cli.messages import RequestFailed, counted, printable, with_name
from common.config.settings import Settings
from common.domain.sign_of_life import Hold
from common.errors import Unavailable, WrongConfiguration, readable_size
from common.ports import Ports
from common.usecases.mark_store import HOLD_FINDINGS, advice_for
from gateway.accounts.read_names import known_names
from gateway.overview.read_overview import Overview, read_overview, read_sources

BROKER_TIMEOUT_SECONDS = 5.0
STORE_TIMEOUT_SECONDS = 2.0


def run_status(settings: Settings, *, as_json: bool) -> None:
    """Prints the overview.

    Raises NotMigrated, or RequestFailed if the database is unavailable.
    """
    try:
        overview, names_by_account = run_with_ports(
            settings, partial(_read_status, is_one_process=settings.is_one_process), only_reads=True
        )
    except Unavailable as error:
        data_hint = "" if settings.is_one_process else " For `serve` or `standalone`, give --data DIR."
        raise RequestFailed(
            f"The database can't be read ({error.reason}). `image-processor doctor` says what to do.{data_hint}"
        ) from error
    if as_json:
        # `services` has a gateway's checks of its own connections, which this command doesn't make.
        typer.echo(overview.model_dump_json(exclude={"services"}))
    else:
        typer.echo("\n".join(printable(line) for line in _report_lines(overview, names_by_account)))


async def _read_status(ports: Ports, *, is_one_process: bool) -> tuple[Overview, dict[str, str]]:
    """Returns the overview, and the display names of the accounts in it.

    It also checks the message broker, and adds an outage to the summary. The figures alone wouldn't reveal that outage,
    because workers then take their jobs from the database. And it adds why nothing is deleted, if that is so.
    """
    overview = await read_overview(ports, await read_sources(ports), is_one_process=is_one_process)
    try:
        await asyncio.wait_for(ports.queue.check(), BROKER_TIMEOUT_SECONDS)
    except Unavailable, WrongConfiguration, TimeoutError:
        summary = overview.summary
        advice = f"{summary.advice or ''} `image-processor doctor` says what is wrong with the broker.".lstrip()
        overview.summary = replace(summary, text=f"{summary.text}; the broker can't be used", advice=advice)
    if hold := await _deletion_hold(ports):
        summary = overview.summary
        advice = f"{summary.advice or ''} {advice_for(hold)}".lstrip()
        overview.summary = replace(summary, text=f"{summary.text}; {HOLD_FINDINGS[hold]}", advice=advice)
    return overview, await known_names(ports, (row.account for row in overview.accounts))


async def _deletion_hold(ports: Ports) -> Hold | None:
    """Returns None if the store doesn't respond, because this command needs only the database."""
    try:
        return await asyncio.wait_for(ports.blobs.deletion_hold(), STORE_TIMEOUT_SECONDS)
    except Unavailable, WrongConfiguration, TimeoutError:
        return None


def _report_lines(overview: Overview, names_by_account: dict[str, str]) -> Iterator[str]:
    yield from filter(None, (overview.summary.text, overview.summary.advice))
    yield ""
    yield from _job_lines(overview)
    if overview.workers:
        yield ""
        yield from _worker_table(overview)
    if overview.accounts:
        yield ""
        yield "Accounts with the most waiting jobs:"
        for row in overview.accounts:
            yield f"  {with_name(row.account, names_by_account.get(row.account))}: {row.waiting:,}"
    if overview.sources:
        yield ""
        yield "Cached by sources:"
        for source in overview.sources:
            yield f"  {source.name}: {readable_size(source.cached_bytes)} of {readable_size(source.max_bytes)}"
    if overview.failures:
        yield ""
        yield "Failures, which `image-processor failed list` shows:"
        for failure in overview.failures:
            yield f"  {failure.code}: {counted(failure.jobs, 'rendition')} of {counted(failure.images, 'image')}"


def _job_lines(overview: Overview) -> Iterator[str]:
    jobs = overview.jobs
    oldest = f" (the oldest for {jobs.oldest_wait_seconds:,} s)" if jobs.waiting else ""
    yield (
        f"Jobs:      {jobs.waiting:,} waiting{oldest}, {jobs.running:,} running, "
        f"{jobs.delayed:,} delayed, {jobs.failed:,} failed"
    )
    completed = sum(minute.completed for minute in overview.minutes)
    failed = sum(minute.failed for minute in overview.minutes)
    variants = sum(minute.variants for minute in overview.minutes)
    yield f"Last hour: {completed:,} completed, {failed:,} failed, {variants:,} variants"


def _worker_table(overview: Overview) -> Iterator[str]:
    width = max(len("WORKER"), *(len(worker.name) for worker in overview.workers))
    yield f"{'WORKER':{width}}  BUSY  PROCESSES  VERSION  SANDBOX  STARTED"
    for worker in overview.workers:
        sandbox = "yes" if worker.is_sandboxed else "no"
        started = f"{worker.started_at:%Y-%m-%d %H:%M} UTC"
        fault = f"  {worker.fault}" if worker.fault else ""
        yield (
            f"{worker.name:{width}}  {worker.busy:4.0%}  {worker.processes:9}  "
            f"{worker.version:7}  {sandbox:7}  {started}{fault}"
        )
        # These are the fonts, plugins and the like that this worker has, and another worker lacks.
        for ability in worker.differences:
            yield f"  has {ability}"
