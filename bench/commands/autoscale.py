"""The command that measures workers under Kubernetes' autoscaler."""

import traceback
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Annotated

import typer

from bench.autoscale import report
from bench.autoscale.scenarios import SCENARIOS
from bench.commands import Out
from bench.services import NotRunning

NAMES = ", ".join(sorted(SCENARIOS))


def autoscale(
    only: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help=f"a scenario, or a pattern such as 'ramp-*'; may be given again: {NAMES}"),
    ] = None,
    out: Out = Path("bench-results"),
) -> None:
    """Whether Kubernetes' autoscaler adds and removes workers in time. It takes about 17 minutes.

    Exits with 1 if an aim is missed, and with 2 if it couldn't measure."""
    patterns = only or ["*"]
    for pattern in patterns:
        if not any(fnmatchcase(name, pattern) for name in SCENARIOS):
            raise typer.BadParameter(f"{pattern!r} matches none of {NAMES}", param_hint="--only")
    try:
        is_met = report.run(
            out, [name for name in SCENARIOS if any(fnmatchcase(name, pattern) for pattern in patterns)]
        )
    except NotRunning as error:
        typer.echo(f"A service is missing. {error}", err=True)
        raise typer.Exit(2) from error
    except Exception as error:
        # Python's own exit code would read as a verdict.
        traceback.print_exc()
        raise typer.Exit(2) from error
    raise typer.Exit(0 if is_met else 1)
