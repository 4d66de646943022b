"""The commands that measure how good the pictures are, on files of your own."""

import shutil
from pathlib import Path
from typing import Annotated

import typer

from bench import cleaning as cleaned_files
from bench import crops as cropping
from bench import faces as finding_faces
from bench import (
    file_sizes,
    installed,
    pdf_pages,
    quick_renders,
)
from bench import graphics as flat_pictures
from bench import logos as svg_files
from bench.commands import Out
from common.domain.cost import HAS_SIMD


def quick_renders_(
    photos: Annotated[Path, typer.Argument(exists=True, file_okay=False, help="a folder of photos, named *.jpg")],
    out: Out = Path("bench-results"),
) -> None:
    """SSIMULACRA2 and CPU time of the renders behind pictures by path, on both Pillows, beside imgproxy. Needs Rust."""
    if not HAS_SIMD or not shutil.which(installed.IMGPROXY):
        raise typer.BadParameter("this needs the program `imgproxy` on the PATH, and the pillow-simd of scripts/setup --dev")
    if not any(photos.glob("*.jpg")):
        raise typer.BadParameter("the folder has no file named *.jpg")
    quick_renders.run(out, photos)


def crops(
    photos: Annotated[Path, typer.Option(metavar="DIR", exists=True, file_okay=False, help="the folder VOC2007 of PASCAL VOC")],
    quick: Annotated[bool, typer.Option("--quick", help="20 photos, one turn each: whether it works, not how well")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """What fill:auto keeps of labelled people and things, beside the centre and libvips, and its CPU time."""
    if not (photos / "ImageSets/Main/val.txt").exists():
        raise typer.BadParameter("name the folder that has Annotations, ImageSets and JPEGImages", param_hint="--photos")
    cropping.run(out, photos, quick=quick)


def faces(
    wider: Annotated[Path, typer.Argument(exists=True, file_okay=False, help="the folder with WIDER_val and its labels")],
    coco: Annotated[list[Path], typer.Argument(exists=True, file_okay=False, help="folders with labelled photos of COCO")],
    quick: Annotated[bool, typer.Option("--quick", help="10 photos of each kind: whether it works, not how well")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """How often fill:face finds the right face or a wrong one, and its CPU time."""
    if not (wider / finding_faces.WIDER_LABELS).exists():
        raise typer.BadParameter(f"name the folder that has WIDER_val and {finding_faces.WIDER_LABELS}", param_hint="WIDER")
    finding_faces.run(out, wider, coco, quick=quick)


def pdf(
    folder: Annotated[Path, typer.Argument(exists=True, file_okay=False, help="a folder with PDF files, at any depth")],
    out: Out = Path("bench-results"),
) -> None:
    """How many pages of PDF files are drawn as pdftoppm draws them. Needs Poppler."""
    if not shutil.which("pdftoppm"):
        raise typer.BadParameter("pdftoppm is missing; install the package poppler-utils")
    pdf_pages.run(out / "pdf", folder)


def logos(
    folders: Annotated[list[Path], typer.Argument(exists=True, file_okay=False, help="folders with SVG files, at any depth")],
    count: Annotated[int, typer.Option(metavar="N", min=1, help="how many files to take")] = 200,
    seed: Annotated[int, typer.Option(help="the same seed takes the same files")] = 1,
    out: Out = Path("bench-results"),
) -> None:
    """How many SVG files are drawn as Chromium draws them, and how many look the same after cleaning. Needs Chromium."""
    if not any(any(folder.rglob("*.svg")) for folder in folders):
        raise typer.BadParameter("name a folder that has files ending in .svg")
    svg_files.run(out, folders, count, seed)


def cleaning(
    folders: Annotated[list[Path], typer.Argument(exists=True, file_okay=False, help="folders with SVG files, at any depth")],
    out: Out = Path("bench-results"),
) -> None:
    """How many SVG files look the same after cleaning, pixel by pixel. Needs Chromium."""
    if not any(any(folder.rglob("*.svg")) for folder in folders):
        raise typer.BadParameter("name a folder that has files ending in .svg")
    cleaned_files.run(out, folders)


def bytes_(
    photos: Annotated[
        Path, typer.Option(metavar="FOLDER", exists=True, file_okay=False, help="lossless photos; for jxl, also JPEG")
    ],
    only: Annotated[list[file_sizes.Part] | None, typer.Option(help="measure only this; may be given again")] = None,
    screenshots: Annotated[
        Path | None, typer.Option(metavar="FOLDER", exists=True, file_okay=False, help="default: those in the docs")
    ] = None,
    most: Annotated[int, typer.Option(metavar="N", min=1, help="how many photos to take, and half as many screenshots")] = 6,
    out: Out = Path("bench-results"),
) -> None:
    """Bytes and CPU time of each format and effort at equal SSIMULACRA2. Needs Rust.

    `peers` compares with libvips and sharp, and needs Node too. `jxl` compares our JPEG XL with our AVIF and JPEG."""
    parts = only or [*file_sizes.Part]
    if file_sizes.Part.PEERS in parts:
        file_sizes.run(out, photos, screenshots, most)
    if file_sizes.Part.JXL in parts:
        file_sizes.run_jxl(out, photos, most)


def graphics(
    screenshots: Annotated[Path, typer.Argument(exists=True, file_okay=False, help="a folder of screenshots, named *.png")],
    photos: Annotated[Path, typer.Argument(exists=True, file_okay=False, help="a folder of photos, named *.png")],
    out: Out = Path("bench-results"),
) -> None:
    """Bytes, SSIMULACRA2 and CPU time of graphics as AVIF and WebP, and what looking for graphics costs a photo. Needs Rust."""
    if not all(any(folder.glob("*.png")) for folder in (screenshots, photos)):
        raise typer.BadParameter("each folder needs files named *.png")
    flat_pictures.run(out, screenshots, photos)
