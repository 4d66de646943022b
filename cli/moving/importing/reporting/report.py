"""Reports on an import: writes a CSV file with a row for each picture, and shows the progress on the screen."""

import csv
import re
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Literal, NamedTuple, TextIO

import typer

from cli.messages import WrongUsage, escaped, printable
from cli.moving.push.find_files import options_hint
from common.formats import Format

if TYPE_CHECKING:
    from rich.progress import Progress

HEADER = "key,id,link,error"
# How often a line of progress is printed if the output isn't a terminal.
PROGRESS_SECONDS = 10
# A key such as `=cmd()` comes from the source, and a spreadsheet would run it as a formula. This finds the places where
# an apostrophe must be inserted to make it text: the start of a cell, and after a semicolon, which begins a new cell in
# some locales. Tabs and line breaks are escaped before.
FORMULA_START = re.compile(r"""(?:^|(?<=;))(?=[\s"]*[=+\-@'\uff1d\uff0b\uff0d\uff20])""")


class FileOutcome(NamedTuple):
    """What became of one file.

    Attributes:
        error: Why the file has failed, was skipped or has no link. It goes into the report.
        warning: A message that is only printed.
        skipped_format: The format of a file that isn't a picture, if it is known.
        is_private: The file's image is private, and so has no link.
    """

    status: Literal["imported", "replaced", "restored", "there already", "failed", "skipped", "without a picture"]
    key: str
    image_id: str = ""
    link: str = ""
    error: str = ""
    warning: str = ""
    skipped_format: Format | None = None
    is_private: bool = False


class Tally:
    """Counts files by their status, and shows the progress.

    `main_status`: the status that the summary names even if no file has it.
    """

    def __init__(self, main_status: str, total: int = 0) -> None:
        self.total = total
        self.bar: Progress | None = None
        self.counts = Counter({main_status: 0})
        self._last_printed_at = time.monotonic()

    def count(self, status: str, name: str, message: str) -> None:
        """Counts a file, and prints its message unless that is empty."""
        self.counts[status] += 1
        if message:
            # Rich redirects sys.stderr while the bar is shown, so a line written there appears above the bar.
            sys.stderr.write(printable(f"{name}: {message}") + "\n")
        if self.bar:
            self.bar.advance(self.bar.task_ids[0])
        elif time.monotonic() - self._last_printed_at >= PROGRESS_SECONDS:
            self._last_printed_at = time.monotonic()
            typer.echo(self.summary())

    def summary(self) -> str:
        parts = ", ".join(f"{count:,} {status}" for status, count in self.counts.items())
        return f"{self.counts.total():,} of {self.total:,} files: {parts}."


@contextmanager
def progress_bar(tally: Tally) -> Iterator[None]:
    """Gives the tally a bar if the output is a terminal."""
    with ExitStack() as stack:
        if sys.stdout.isatty():
            from rich.progress import BarColumn, MofNCompleteColumn, Progress, TimeRemainingColumn

            tally.bar = stack.enter_context(Progress(BarColumn(None), MofNCompleteColumn(), TimeRemainingColumn()))
            tally.bar.add_task("", total=tally.total)
        yield


class ImportReport(Tally):
    """A tally that also writes a row of CSV for each file."""

    def __init__(self, file: TextIO, total: int) -> None:
        super().__init__("imported", total)
        self._writer = csv.writer(file)
        self._writer.writerow(HEADER.split(","))
        self._skipped_formats: list[Format] = []
        self.private_count = 0

    def note(self, outcome: FileOutcome) -> None:
        """Writes a file's row, counts the file, and prints its error or warning."""
        if outcome.status == "without a picture":
            self._note_no_picture(outcome)
            return
        self.private_count += outcome.is_private
        self._write_row(outcome, outcome.error)
        self.count(outcome.status, outcome.key, f"{outcome.error} {outcome.warning}".strip())

    def _note_no_picture(self, outcome: FileOutcome) -> None:
        formats = [outcome.skipped_format] if outcome.skipped_format else []
        self._skipped_formats += formats
        self._write_row(outcome, f"skipped: {outcome.error or 'it is not a picture'}{options_hint(formats)}")
        # Nothing is printed, because a folder may have thousands of such files, which would bury the failures.
        self.count(outcome.status, outcome.key, message="")

    def _write_row(self, outcome: FileOutcome, error: str) -> None:
        cells = (outcome.key, outcome.image_id, outcome.link, error)
        self._writer.writerow(FORMULA_START.sub("'", escaped(cell)) for cell in cells)

    def summary(self) -> str:
        return f"{super().summary().removesuffix('.')}{options_hint(self._skipped_formats)}."


@contextmanager
def open_report(path: Path, total: int) -> Iterator[ImportReport]:
    """Opens the report for `total` files, and prints its summary at the end.

    Raises WrongUsage if the file can't be written, or exists and isn't an earlier report.
    """
    with ExitStack() as stack:
        try:
            if path.is_file() and not _is_empty_or_report(path):
                raise WrongUsage(f"--out: {path} is not the report of an import; name another file")
            path.parent.mkdir(parents=True, exist_ok=True)
            file = stack.enter_context(path.open("w", encoding="utf-8", errors="replace", newline="", buffering=1))
        except OSError as error:
            raise WrongUsage(f"--out: cannot write to {path}: {error.strerror}") from None
        report = ImportReport(file, total)
        stack.callback(lambda: typer.echo(f"{report.summary()} Ids and links are in {printable(path)}."))
        stack.enter_context(progress_bar(report))
        yield report


def _is_empty_or_report(path: Path) -> bool:
    with path.open("rb") as file:
        first_line = file.readline(100)
    return first_line in (b"", f"{HEADER}\r\n".encode(), f"{HEADER}\n".encode())
