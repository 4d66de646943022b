"""The commands that measure how good the pictures are, on files of your own."""

import shutil
from pathlib import Path
from typing import Annotated

import typer

from bench import crops as cropping
from bench import file_sizes, installed
from bench import ocr as reading
from bench import redaction as redacting
from bench import weight as weighing
from bench.commands import Out


def crops(
    photos: Annotated[
        Path, typer.Option(metavar="DIR", exists=True, file_okay=False, help="the folder VOC2007 of PASCAL VOC")
    ],
    quick: Annotated[bool, typer.Option("--quick", help="20 photos: whether it works, not how well")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """What fill:auto keeps of labelled people and things, beside the centre and libvips."""
    if not (photos / "ImageSets/Main/val.txt").exists():
        raise typer.BadParameter(
            "name the folder that has Annotations, ImageSets and JPEGImages", param_hint="--photos"
        )
    cropping.run(out, photos, quick=quick)


def redaction(
    photos: Annotated[
        Path, typer.Option(metavar="DIR", exists=True, file_okay=False, help="the half val of WIDER FACE")
    ],
    quick: Annotated[bool, typer.Option("--quick", help="a few photos: whether it works, not how well")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Which share of labelled faces redact:faces hides, and its CPU time."""
    if not (photos / "wider_face_val_bbx_gt.txt").exists():
        raise typer.BadParameter(
            "name the folder that has WIDER_val and wider_face_val_bbx_gt.txt", param_hint="--photos"
        )
    redacting.run(out, photos, quick=quick)


def ocr(
    steps: Annotated[str, typer.Option(help="the processing that prepares each page")] = reading.STEPS,
    pages: Annotated[int, typer.Option(min=1, help="how many pages of each kind")] = 8,
    seed: Annotated[int, typer.Option(help="another one gives other words and shadows")] = 1,
    out: Out = Path("bench-results"),
) -> None:
    """Which share of the words of faxes, photographed pages and scans Tesseract reads."""
    if not shutil.which("tesseract"):
        raise typer.BadParameter("install Tesseract first, as with: apt install tesseract-ocr")
    reading.run(out, steps, pages, seed)


def bytes_(
    photos: Annotated[
        Path, typer.Option(metavar="FOLDER", exists=True, file_okay=False, help="lossless photos; for jxl, also JPEG")
    ],
    only: Annotated[list[file_sizes.Part] | None, typer.Option(help="measure only this; may be given again")] = None,
    screenshots: Annotated[
        Path | None, typer.Option(metavar="FOLDER", exists=True, file_okay=False, help="default: those in the docs")
    ] = None,
    most: Annotated[
        int, typer.Option(metavar="N", min=1, help="how many photos to take, and half as many screenshots")
    ] = 6,
    out: Out = Path("bench-results"),
) -> None:
    """Bytes and CPU time of each format and effort at equal SSIMULACRA2. Needs Rust.

    `peers` compares with libvips. `jxl` compares our JPEG XL with our AVIF and JPEG."""
    parts = only or [*file_sizes.Part]
    if file_sizes.Part.PEERS in parts:
        file_sizes.run(out, photos, screenshots, most)
    if file_sizes.Part.JXL in parts:
        file_sizes.run_jxl(out, photos, most)


def weight(
    photos: Annotated[Path, typer.Option(metavar="DIR", exists=True, file_okay=False, help="JPEG files from cameras")],
    graphics: Annotated[
        Path, typer.Option(metavar="DIR", exists=True, file_okay=False, help="PNG files, such as screenshots")
    ],
    keep: Annotated[Path | None, typer.Option(metavar="DIR", file_okay=False, help="save every response here")] = None,
    quick: Annotated[
        bool, typer.Option("--quick", help="two pictures of each kind: whether it works, not how well")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """What a page weighs with each server's defaults: bytes, score and CPU time beside imgproxy's. Needs Rust."""
    chosen_photos = _files(photos, (".jpg", ".jpeg"), 2 if quick else weighing.FEWEST_PHOTOS, "--photos")
    chosen_graphics = _files(graphics, (".png",), 2 if quick else weighing.FEWEST_GRAPHICS, "--graphics")
    if not shutil.which(installed.IMGPROXY):
        raise typer.BadParameter("the comparison with imgproxy needs the program `imgproxy` on the PATH")
    if not installed.SSIMULACRA2.is_installed and (reason := installed.install(installed.SSIMULACRA2)):
        raise typer.BadParameter(f"the scorer SSIMULACRA2 is built with Rust's `cargo`, and that failed: {reason}")
    most = 2 if quick else None
    weighing.run(out, chosen_photos[:most], chosen_graphics[:most], keep)


def _files(folder: Path, suffixes: tuple[str, ...], fewest: int, option: str) -> list[Path]:
    files = sorted(path for path in folder.iterdir() if path.suffix.lower() in suffixes)
    if len(files) < fewest:
        message = (
            f"this needs at least {fewest} files that end in {' or '.join(suffixes)}, and {folder} has {len(files)}"
        )
        raise typer.BadParameter(message, param_hint=option)
    return files
