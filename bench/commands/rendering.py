"""The commands that measure the CPU time and memory of renders."""

import shutil
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

from bench import beside_release, document_pages, installed, many_accounts
from bench import costs as each
from bench import large_photos as phone_photos
from bench import pillows as both_pillows
from bench import posters as video_frames
from bench import steps as one_picture
from bench.commands import Out
from common.domain.processings.cost import HAS_SIMD


def accounts(
    quick: Annotated[
        bool, typer.Option("--quick", help="few pictures, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time and memory of the render pool with 50 accounts, beside one account."""
    many_accounts.run(out, quick=quick)


def steps(
    quick: Annotated[
        bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of one picture on one thread, beside libvips."""
    if not installed.LIBVIPS.is_installed:
        raise typer.BadParameter("this needs libvips, which scripts/bench peers installs")
    one_picture.run(out, quick=quick)


def pillows(
    quick: Annotated[
        bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of one picture without pillow-simd's kernels, and with them."""
    if not HAS_SIMD:
        raise typer.BadParameter(
            "this needs pillow-simd's kernels, which scripts/setup --dev builds on Linux with x86-64"
        )
    both_pillows.run(out, quick=quick)


def renders(
    quick: Annotated[
        bool, typer.Option("--quick", help="small pictures, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time and memory of one render, beside the last release."""
    beside_release.run(out, quick=quick)


def large_photos(
    quick: Annotated[bool, typer.Option("--quick", help="one photo, one processing")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Memory and CPU time of four JPEGs of 108 or 200 megapixels at once."""
    phone_photos.run(out, quick=quick)


def posters(
    quick: Annotated[
        bool, typer.Option("--quick", help="a small video, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time and colours of a video's frame, beside the ffmpeg command."""
    if not shutil.which("ffmpeg") or not find_spec("av"):
        raise typer.BadParameter("this needs ffmpeg on the PATH, and the extra video")
    video_frames.run(out, quick=quick)


def pages(
    count: Annotated[int, typer.Option(min=20, max=1000, help="pages of the long documents")] = 200,
    max_pdftoppm_pages: Annotated[int, typer.Option(help="leaves pdftoppm, which is slow, out for more pages")] = 1000,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of every page of a PDF and of a fax, beside pdftoppm and vips."""
    if not shutil.which("pdftoppm") or not shutil.which("vips"):
        raise typer.BadParameter("this needs pdftoppm and vips on the PATH (Debian's poppler-utils and libvips-tools)")
    document_pages.run(out, count, max_pdftoppm_pages)


def costs(
    quick: Annotated[
        bool, typer.Option("--quick", help="a small picture, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of each step and format, beside the figures by which uploads are judged that would take too long."""
    each.run(out, quick=quick)
