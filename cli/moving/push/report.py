"""Reports on `push`: a progress bar on a terminal, otherwise a line for each picture, or JSON for programs."""

import json
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from cli.messages import counted, printable
from cli.moving.push.find_files import options_hint
from cli.moving.push.notes import SavedResult
from common.errors import readable_size
from common.formats import Format

if TYPE_CHECKING:
    from rich.progress import Progress

# The summary repeats at most this many failures, because all were shown when they happened.
MAX_REPEATED_FAILURES = 20


class PushReport:
    """Counts and prints what becomes of each file.

    `has_links`: whether the service outlasts the command, so that its links can be opened.
    """

    def __init__(self, *, as_json: bool = False, has_links: bool = True) -> None:
        self._as_json = as_json
        self._has_links = has_links
        self.may_have_bar = sys.stdout.isatty() and not as_json
        self._progress: Progress | None = None
        self._started = time.monotonic()
        self.done = 0
        self.done_before = 0
        self.no_pictures = 0
        self.skipped = 0
        self.failed = 0
        self._bytes_before = 0
        self._bytes_after = 0
        self._skipped_formats: list[Format] = []
        self._failures: list[str] = []

    @contextmanager
    def bar(self, total: int) -> Iterator[None]:
        """Shows a progress bar in place of the lines."""
        from rich.progress import (
            BarColumn,
            MofNCompleteColumn,
            Progress,
            ProgressColumn,
            Task,
            TextColumn,
            TimeRemainingColumn,
        )
        from rich.text import Text

        class Rate(ProgressColumn):
            def render(self, task: Task) -> Text:
                return Text(f"{task.speed:.1f}/s" if task.speed else "")

        columns = (
            BarColumn(None),
            MofNCompleteColumn(),
            TextColumn("pictures"),
            Rate(),
            TimeRemainingColumn(),
            TextColumn("left"),
        )
        with Progress(*columns, speed_estimate_period=60) as self._progress:
            self._progress.add_task("", total=total)
            yield
        self._progress = None

    def note_done(self, source: Path, results: Mapping[str, SavedResult], seconds: float) -> None:
        """Counts and reports a picture whose results this run has written."""
        self.done += 1
        bytes_before = source.stat().st_size
        bytes_after = sum(result.path.stat().st_size for result in results.values())
        self._bytes_before += bytes_before
        self._bytes_after += bytes_after
        self._print_outcome(
            f"{source} → {', '.join(str(result.path) for result in results.values())} in {seconds:.1f} s",
            file=str(source),
            status="done",
            **_result_fields(results, has_links=self._has_links),
            bytes_before=bytes_before,
            bytes_after=bytes_after,
        )

    def note_only_first_page(self, source: Path, pages: int) -> None:
        """Warns on standard error that a document's results show only its first page."""
        warning = printable(
            f"{source} has {pages:,} pages, and only the first was made. "
            "For all, add page:all to the steps, as in --processing 'page:all|grayscale'."
        )
        if self._progress is not None:
            self._progress.console.print(warning, markup=False, highlight=False, soft_wrap=True)
        else:
            typer.echo(warning, err=True)

    def note_done_before(self, source: Path, results: Mapping[str, SavedResult]) -> None:
        """Counts and reports a picture whose results an earlier run has written."""
        self.done_before += 1
        names = ", ".join(str(result.path) for result in results.values())
        self._print_outcome(
            f"{source} → {names}, which is there already",
            file=str(source),
            status="done-before",
            **_result_fields(results, has_links=self._has_links),
        )

    def note_no_picture(self, source: Path, kind: Format | None = None) -> None:
        """Counts and reports a file that was skipped because it isn't a picture."""
        self.no_pictures += 1
        if kind:
            self._skipped_formats.append(kind)
        self._print_outcome(None, file=str(source), status="no-picture")

    def note_skipped(self, source: Path, reason: str) -> None:
        """Counts and reports a file that the account keeps out, as after a takedown."""
        self.skipped += 1
        line = f"{source}: skipped: {reason}"
        self._print_outcome(line, is_error=True, file=str(source), status="skipped", reason=reason)

    def note_failed(self, source: Path, error: str, code: str | None = None) -> None:
        """Counts and reports a file that has failed.

        `code`: the failed image's error code, or the HTTP status of a refusal.
        """
        self.failed += 1
        line = f"{source}: {code}: {error}" if code else f"{source}: {error}"
        if len(self._failures) < MAX_REPEATED_FAILURES:
            self._failures.append(line)
        self._print_outcome(line, is_error=True, file=str(source), status="failed", error=error, code=code)

    def summarize(self) -> None:
        """Prints the totals and repeats the failures. A run with one picture needs no summary, except in JSON."""
        seconds = time.monotonic() - self._started
        if self._as_json:
            typer.echo(self._json_summary(seconds))
            return

        file_count = self.done + self.done_before + self.no_pictures + self.skipped + self.failed
        if file_count == 1 and not self.no_pictures:
            return
        typer.echo(self._summary(seconds))
        may_have_scrolled_away = self.failed == 1 and file_count > MAX_REPEATED_FAILURES
        if self.failed > 1 or may_have_scrolled_away:
            self._repeat_failures()

    def _json_summary(self, seconds: float) -> str:
        summary = {
            "status": "summary",
            "done": self.done,
            "done_before": self.done_before,
            "no_pictures": self.no_pictures,
            "skipped": self.skipped,
            "failed": self.failed,
            "bytes_before": self._bytes_before,
            "bytes_after": self._bytes_after,
            "seconds": round(seconds, 1),
        }
        return json.dumps(summary)

    def _summary(self, seconds: float) -> str:
        text = f"{counted(self.done, 'picture')} done in {seconds:.0f} s"
        if self.done:
            text += f", {readable_size(self._bytes_before)} became {readable_size(self._bytes_after)}"
        if self.done_before:
            text += f"; {self.done_before:,} done before"
        if self.no_pictures:
            text += (
                f"; {counted(self.no_pictures, 'file')} without a picture skipped{options_hint(self._skipped_formats)}"
            )
        if self.skipped:
            text += f"; {self.skipped:,} skipped"
        if self.failed:
            text += f"; {self.failed:,} failed"
        return f"{text}."

    def _repeat_failures(self) -> None:
        typer.echo("\nFailed:", err=True)
        for line in self._failures:
            typer.echo(printable(f"  {line}"), err=True)
        if self.failed > len(self._failures):
            typer.echo(f"  and {self.failed - len(self._failures):,} more", err=True)

    def _print_outcome(self, line: str | None, *, is_error: bool = False, **json_fields: Any) -> None:
        """Prints a file's outcome: `json_fields` with --json, and otherwise `line`, unless that is None.

        While a progress bar is shown, the bar advances, and only errors are printed.
        """
        if self._as_json:
            typer.echo(json.dumps(json_fields))
        elif self._progress is not None:
            _advance(self._progress, has_taken_time=json_fields["status"] in ("done", "failed"))
            if is_error:
                self._progress.console.print(printable(line), markup=False, highlight=False, soft_wrap=True)
        elif line is not None:
            typer.echo(printable(line), err=is_error)


def _advance(progress: Progress, *, has_taken_time: bool) -> None:
    """Moves the bar on by one file."""
    task = progress.tasks[0]
    if has_taken_time:
        progress.advance(task.id)
    else:
        # `advance` would count a skipped file in the rate, which would make the time left look too short.
        task.completed += 1


def _result_fields(results: Mapping[str, SavedResult], *, has_links: bool) -> dict[str, Any]:
    """Returns the JSON fields that describe a picture's results.

    Results that different runs have made belong to different images, but there is only one `id`. It names the image of
    the alphabetically first rendition.
    """
    return {
        "id": next((result.image_id for _, result in sorted(results.items()) if result.image_id), None),
        "results": {name: str(result.path) for name, result in results.items()},
        "links": {name: result.link if has_links else None for name, result in results.items()},
    }
