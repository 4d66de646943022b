"""The commands that compare two commits."""

import traceback
from enum import StrEnum
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Annotated

import typer

from bench import change_cost, path_cost, start_cost, upload_cost
from bench.commands import Out, resolve_commit
from bench.everyday import report
from bench.everyday.scenarios import SCENARIOS, runs_on
from bench.everyday.sites import System
from bench.services import NotRunning
from tests.support.released import LAST_RELEASE

NAMES = ", ".join(SCENARIOS)


class PageAction(StrEnum):
    MOVE = "move"
    RENAME = "rename"
    TRASH = "trash"


def everyday(
    against: Annotated[
        str, typer.Option(metavar="REF", help="the commit to compare with; by default the last release")
    ] = LAST_RELEASE,
    commit: Annotated[
        str | None, typer.Option(metavar="REF", help="judge this commit in place of this checkout")
    ] = None,
    only: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help=f"a scenario, or a pattern such as 'pool-*'; may be given again: {NAMES}"),
    ] = None,
    system: Annotated[System | None, typer.Option(help="only this; `serve` needs no services")] = None,
    out: Out = Path("bench-results"),
) -> None:
    """Whether ordinary traffic is served as well as by another commit. It takes about ten minutes.

    Exits with 1 if this checkout is clearly worse, and with 2 if the two couldn't be compared."""
    base = resolve_commit(against, "--against")
    candidate = None if commit is None else resolve_commit(commit, "--commit")
    systems = [system] if system else [*System]
    names = _select(only or ["*"], systems)
    try:
        is_worse = report.run(out, base, candidate, systems, names)
    except NotRunning as error:
        typer.echo(f"The full stack lacks a service (--system serve needs none). {error}", err=True)
        raise typer.Exit(2) from error
    except Exception as error:
        # Python's own exit code would read as a verdict.
        traceback.print_exc()
        raise typer.Exit(2) from error
    raise typer.Exit(1 if is_worse else 0)


def uploads(
    against: Annotated[
        str, typer.Option(metavar="REF", help="the commit to compare with; by default the last release")
    ] = LAST_RELEASE,
    system: Annotated[System | None, typer.Option(help="only this; `serve` needs no services")] = None,
    turns: Annotated[int, typer.Option(metavar="N", min=1, help="turns for each row")] = upload_cost.TURNS,
    out: Out = Path("bench-results"),
) -> None:
    """An upload's CPU time in all processes, with one rendition and with five, beside another commit."""
    upload_cost.run(out, resolve_commit(against, "--against"), [system] if system else [*System], turns)


def paths(
    against: Annotated[
        str, typer.Option(metavar="REF", help="the commit to compare with; by default the last release")
    ] = LAST_RELEASE,
    turns: Annotated[int, typer.Option(metavar="N", min=1, help="turns for each row")] = path_cost.TURNS,
    out: Out = Path("bench-results"),
) -> None:
    """The CPU time of a new, a stored and a popular picture on one server, beside another commit."""
    path_cost.run(out, resolve_commit(against, "--against"), turns)


def start(
    against: Annotated[
        str, typer.Option(metavar="REF", help="the commit to compare with; by default the last release")
    ] = LAST_RELEASE,
    turns: Annotated[int, typer.Option(metavar="N", min=1, help="turns for each row")] = start_cost.TURNS,
    port: Annotated[int, typer.Option(min=0, help="a free port, which the commands call; 0 takes any")] = 0,
    out: Out = Path("bench-results"),
) -> None:
    """The CPU time in which the help and the commands that call the API start, beside another commit."""
    start_cost.run(out, resolve_commit(against, "--against"), turns, port)


def changes(
    system: Annotated[System | None, typer.Option(help="only this; `serve` needs no services")] = None,
    rounds: Annotated[int, typer.Option(metavar="N", min=1, help="rounds of all actions")] = change_cost.ROUNDS,
    out: Out = Path("bench-results"),
) -> None:
    """The CPU time of tagging, moving, trashing, restoring and deleting an image, beside that of an upload."""
    change_cost.run(out, [system] if system else [*System], rounds)


def moves(
    against: Annotated[
        str, typer.Option(metavar="REF", help="the commit to compare with; by default the last release")
    ] = LAST_RELEASE,
    commit: Annotated[
        str | None, typer.Option(metavar="REF", help="measure this commit in place of this checkout")
    ] = None,
    only: Annotated[PageAction | None, typer.Option(help="only this action, with its undo")] = None,
    pictures: Annotated[int, typer.Option(metavar="N", min=2, help="pictures in the folder")] = 500,
    turns: Annotated[int, typer.Option(metavar="N", min=1, help="turns for each row")] = 2,
    out: Out = Path("bench-results"),
) -> None:
    """How fast the web page moves and trashes many pictures, beside another commit."""
    # No other benchmark needs Playwright.
    from bench import page_moves

    own = resolve_commit(commit, "--commit") if commit else None
    page_moves.run(out, resolve_commit(against, "--against"), own, [only] if only else [*PageAction], pictures, turns)


def _select(patterns: list[str], systems: list[System]) -> list[str]:
    possible = [name for name in SCENARIOS if any(runs_on(name, system) for system in systems)]
    for pattern in patterns:
        if not any(fnmatchcase(name, pattern) for name in possible):
            raise typer.BadParameter(f"{pattern!r} matches none of {', '.join(possible)}", param_hint="--only")
    return [name for name in possible if any(fnmatchcase(name, pattern) for pattern in patterns)]
