"""Runs the commands for many images: checks their options, opens the installation, and prints the outcome.

These commands work directly on the installation's database, store and queue (its `Ports`), and not through the API.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import typer

from cli.installation import quiet_settings, run_with_ports
from cli.messages import WrongUsage, counted, printable
from cli.pictures.renditions.plans import Plan, carry_out, count_tasks
from cli.pictures.renditions.read_embedded import Reading, totals
from cli.pictures.renditions.report import Report
from cli.pictures.renditions.selection import Selection
from cli.pictures.renditions.verify_files import Verification
from common.adapters.memory import MemoryQueue
from common.domain.images.image import Priority
from common.domain.images.label_checks import checked_key, checked_tags
from common.domain.images.upload_options import check_name
from common.domain.jobs.message import JobMessage
from common.domain.processings.processing import Processing
from common.errors import InvalidParameter, InvalidProcessing, readable_size
from common.ports import Ports
from common.ports.blob_store import Bucket
from gateway.requests.parameters import resolved
from gateway.state import rendition_policy

# The code by which shells report Ctrl-C.
EXIT_INTERRUPTED = 130


class _DiscardingQueue(MemoryQueue):
    """Stands in for the queue of `serve` or `standalone`, which is in the server's memory."""

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        """Drops the message, which no worker could read from this process's memory."""


class Filters(NamedTuple):
    """The options that select images, as the user has given them."""

    owner: str | None = None
    tags: list[str] | None = None
    key_prefix: str | None = None
    since: datetime | None = None
    until: datetime | None = None

    def check_not_empty(self) -> None:
        """Checks that no option is empty, as it is after an unset shell variable. Raises WrongUsage if one is."""
        for option, text in self._text_options():
            if text is not None and not text.strip():
                raise WrongUsage(f"{option} is empty. Give it a value, or leave it out to select all images.")

    def to_selection(self) -> Selection:
        """Raises InvalidParameter for a key prefix or a tag that no image can have."""
        return Selection(
            owner=self.owner,
            key_prefix=checked_key(self.key_prefix, "--key-prefix"),
            tags=checked_tags(self.tags or ()),
            since=_in_utc(self.since),
            until=_in_utc(self.until),
        )

    def describe(self) -> str:
        """Returns the given options, as in `--owner ann, --tag red`."""
        options = [*self._text_options(), ("--since", self.since), ("--until", self.until)]
        return ", ".join(f"{option} {value}" for option, value in options if value)

    def _text_options(self) -> list[tuple[str, str | None]]:
        tags = [("--tag", tag) for tag in self.tags or ()]
        return [("--owner", self.owner), ("--key-prefix", self.key_prefix), *tags]


class Session:
    """One run of a command for many images.

    Args:
        data: The folder of --data.
        name: The name of the rendition that the command is about, which is only validated here.

    Attributes:
        selection: The images that the filters select.
        policy: The installation's rules for renditions.
    """

    def __init__(self, data: Path | None, filters: Filters, name: str | None = None) -> None:
        filters.check_not_empty()
        with _as_bad_parameter():
            if name is not None:
                check_name(name)
            self.selection = filters.to_selection()
        self._filters = filters
        self._settings = quiet_settings(data)
        self.policy = rendition_policy(self._settings)
        if self._settings.is_one_process:
            # This process can't publish to the queue in the server's memory. But the server itself queues every job
            # whose message is overdue, so make new jobs overdue at once.
            self.policy = replace(self.policy, stale_after=timedelta(0))

    def parse_steps(self, text: str) -> Processing:
        """Parses steps or a preset's name from the command line. Raises typer.BadParameter."""
        with _as_bad_parameter():
            return resolved(text, self._settings)

    def run[T](self, work: Callable[[Ports], Awaitable[T]], *, only_reads: bool = False, resume_hint: str = "") -> T:
        """Opens the installation, and runs `work` with its ports. Exits at Ctrl-C.

        After Ctrl-C, the user is told to run the same command again. `resume_hint` ends that sentence, as in
        " with `--made-before …`".
        """

        def run_work(ports: Ports) -> Awaitable[T]:
            if self._settings.is_one_process:
                ports = replace(ports, queue=_DiscardingQueue())
            return work(ports)

        try:
            return run_with_ports(self._settings, run_work, only_reads=only_reads)
        except KeyboardInterrupt:
            if not only_reads:
                _print_to_stderr(
                    f"Paused. The workers finish what is queued. To go on, run the same command again{resume_hint}."
                )
            raise typer.Exit(EXIT_INTERRUPTED) from None

    def warn_if_empty(self, selected: int) -> None:
        if not selected:
            _print_to_stderr(
                f"Warning: There are no such images. Check {self._filters.describe() or '--data or the settings'}."
            )

    def preview(self, plan: Plan, verb: str) -> int:
        """Prints what the plan would change, and returns the number of pictures."""
        report = terminal_report()
        groups = self.run(lambda ports: count_tasks(ports, plan, self.selection, report), only_reads=True)
        self.warn_if_empty(report.selected)
        _print_lines(
            f"{counted(len(groups), 'picture')} would be {verb}, "
            f"{report.unchanged:,} unchanged, {len(report.skipped):,} skipped."
        )
        for steps, count in groups.pictures.most_common():
            _print_lines(f"  {counted(count, 'image')}, {readable_size(groups.bytes[steps])}: {steps}")
        _print_lines(*report.causes())
        return len(groups)

    def apply(self, plan: Plan, verb: str, resume_hint: str = "") -> None:
        """Carries out the plan, prints the totals, and exits. `verb` names the change, as in "updated"."""
        report = terminal_report()
        try:
            self.run(lambda ports: carry_out(ports, plan, self.selection, report), resume_hint=resume_hint)
        except typer.Exit:
            _print_lines(*report.totals(verb))
            raise
        self.warn_if_empty(report.selected)
        _print_lines(*report.totals(verb))
        raise typer.Exit(1 if report.failed else 0)

    def read_embedded(self) -> None:
        """Has the selected images' files read, prints the totals, and exits with 1 if one couldn't be read."""
        report = terminal_report()
        with_position = self._settings.read_position
        try:
            self.run(lambda ports: Reading(ports, report, with_position=with_position).run(self.selection))
        except typer.Exit:
            _print_lines(*totals(report))
            raise
        self.warn_if_empty(report.selected)
        _print_lines(*totals(report))
        raise typer.Exit(1 if report.failed else 0)

    def verify(self, *, reads_data: bool, repairs: bool) -> None:
        """Checks the selected images' files, prints the findings, and exits with 1 if a file stays damaged."""
        report = terminal_report()
        raw_folder = self._settings.location_of(Bucket.RAW)

        async def work(ports: Ports) -> Verification:
            verification = Verification(
                ports, report, self.policy.stale_after, reads_data=reads_data, raw_folder=raw_folder
            )
            await verification.run(self.selection, repairs=repairs)
            return verification

        verification = self.run(work, only_reads=not repairs)
        self.warn_if_empty(report.selected)
        damaged_originals = verification.damaged[Bucket.RAW]
        damaged_results = verification.damaged[Bucket.PROCESSED]
        self._print_damage(verification, report, repairs=repairs)
        unrepaired = damaged_results - report.done - len(report.skipped)
        raise typer.Exit(1 if damaged_originals or unrepaired > 0 else 0)

    def _print_damage(self, verification: Verification, report: Report, *, repairs: bool) -> None:
        """Prints how many files are damaged, and what the operator should do next."""
        damaged_originals = verification.damaged[Bucket.RAW]
        damaged_results = verification.damaged[Bucket.PROCESSED]
        _print_lines(
            f"{counted(verification.checked, 'file')} checked. "
            f"Damaged: {counted(damaged_originals, 'original')}, {counted(damaged_results, 'result')}."
        )
        if (damaged_originals or damaged_results) and self._settings.missing_files_may_return:
            _print_lines(
                "A degraded cluster may deny good files. "
                "Before you restore any, check that all its nodes are up and healed."
            )
        if damaged_results and repairs:
            _print_lines(*report.totals("repaired"))
        elif damaged_results:
            _print_lines("Add --repair to make the results again.")
        if damaged_originals:
            _print_lines("Restore each original as described above. Its results can be repaired after that.")


def terminal_report() -> Report:
    """Returns a report that prints findings to stdout, and progress to stderr."""
    return Report(_print_lines, _print_to_stderr)


def _in_utc(time: datetime | None) -> datetime | None:
    return time.replace(tzinfo=UTC) if time else None


@contextmanager
def _as_bad_parameter() -> Iterator[None]:
    try:
        yield
    except (InvalidParameter, InvalidProcessing) as error:
        raise typer.BadParameter(error.detail) from None


def _print_lines(*lines: str) -> None:
    for line in lines:
        typer.echo(printable(line))


def _print_to_stderr(line: str) -> None:
    typer.echo(printable(line), err=True)
