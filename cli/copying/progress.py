"""Reports the progress of a long copy, and its lost files, on standard error."""

import time

import typer

from cli.messages import counted

EVERY_SECONDS = 5
NAMED_PROBLEMS = 20


class Progress:
    """Prints a line at the start and then every few seconds, which suits a log as well as a terminal."""

    def __init__(self, unit: str, total: int) -> None:
        self._unit = unit
        self._total = total
        self._done = 0
        self.problems = 0
        self._lost_results = 0
        self._print()

    def advance(self, count: int = 1) -> None:
        self._done += count
        if time.monotonic() >= self._next:
            self._print()

    def note_lost(self, name: str, *, is_remakable: bool) -> None:
        if is_remakable:
            self._lost_results += 1
        self.problems += 1
        if self.problems <= NAMED_PROBLEMS:
            typer.echo(f"lost or damaged: {name}", err=True)

    def warn_of_lost_results(self) -> None:
        if self._lost_results:
            advice = "To make results again, run: image-processor verify --read-data --repair"
            typer.echo(f"Left out {counted(self._lost_results, 'result')} as lost or damaged. {advice}", err=True)

    def _print(self) -> None:
        typer.echo(f"{self._done:,} of {self._total:,} {self._unit}", err=True)
        self._next = time.monotonic() + EVERY_SECONDS
