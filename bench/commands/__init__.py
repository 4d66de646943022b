"""The commands of `scripts/bench`: their options, and the checks of what they need."""

import subprocess
from pathlib import Path
from typing import Annotated

import typer

Out = Annotated[Path, typer.Option(metavar="DIR", help="where results are written")]


def resolve_commit(ref: str, option: str) -> str:
    command = ["git", "rev-parse", "--verify", "--short", "--end-of-options", f"{ref}^{{commit}}"]
    found = subprocess.run(command, check=False, capture_output=True, text=True)
    if found.returncode:
        raise typer.BadParameter(
            f"this clone has no commit {ref!r}; if it is shallow, run git fetch --unshallow", param_hint=option
        )
    return found.stdout.strip()
