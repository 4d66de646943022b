"""The commands of `scripts/bench`: their options, and the checks of what they need."""

from pathlib import Path
from typing import Annotated

import typer

Out = Annotated[Path, typer.Option(metavar="DIR", help="where results are written")]
