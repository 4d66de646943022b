"""The commands that measure the CPU time and memory of renders."""

from pathlib import Path
from typing import Annotated

import typer

from bench import costs as each
from bench import engine as engines
from bench import (
    many_accounts,
)
from bench import pillows as both_pillows
from bench import pool as pools
from bench import renditions as several_renditions
from bench import steps as other_steps
from bench.commands import Out
from common.domain.cost import HAS_SIMD


def engine(
    quick: Annotated[bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time, memory and quality of one picture's processing, on one thread."""
    engines.run(out, quick=quick)


def pool(
    quick: Annotated[
        bool, typer.Option("--quick", help="small pictures, short turns, one each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """How rendering scales from one child process to two, what moving pictures between processes costs, and the memory it takes."""
    pools.run(out, quick=quick)


def accounts(
    quick: Annotated[bool, typer.Option("--quick", help="few pictures, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time and memory of the render pool with 50 accounts, beside one account."""
    many_accounts.run(out, quick=quick)


def steps(
    quick: Annotated[bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of other steps than the default ones, beside libvips."""
    other_steps.run(out, quick=quick)


def pillows(
    quick: Annotated[bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of resizing on stock Pillow, beside pillow-simd."""
    if not HAS_SIMD:
        raise typer.BadParameter("this needs pillow-simd, which scripts/setup --dev builds on Linux with x86-64")
    both_pillows.run(out, quick=quick)


def renditions(
    pictures: Annotated[list[Path] | None, typer.Argument(exists=True, dir_okay=False, help="photos of your own")] = None,
    quick: Annotated[bool, typer.Option("--quick", help="one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of five renditions of one picture: as five uploads, as one, and with libvips and sharp from one decode."""
    several_renditions.run(out, pictures or [], quick=quick)


def costs(
    quick: Annotated[bool, typer.Option("--quick", help="a small picture, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of each step and format, beside the figures by which uploads are judged that would take too long."""
    each.run(out, quick=quick)
