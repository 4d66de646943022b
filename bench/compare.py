"""Holds what the service makes of files against what Pillow and libvips make of them.

Each file goes through the header check and the renderer, as an upload does, and through the other two; each in a child
process, so that one that crashes is told of and no more. Compared are the upright size, and the picture at 64 × 64 on
white. Neither of the others is right by itself: two against one is worth a look.
"""

import io
import os
import shutil
import subprocess
import tempfile
from base64 import b64encode
from collections.abc import Callable
from concurrent.futures import TimeoutError as TooSlow
from dataclasses import dataclass, field
from html import escape
from pathlib import Path
from typing import Annotated

import pillow_heif
import typer
from pebble import ProcessExpired, ProcessPool
from PIL import Image, ImageChops, ImageCms, ImageFilter, ImageOps, ImageStat

from bench.rendering import render_file
from common.errors import PictureRefused, TooLarge, UnsupportedMedia
from common.formats import Limits
from common.formats.check_upload import inspect

SIDE = 64
SECONDS = 30
# Of the mean of a few pixels beside each other, in levels: what another filter makes of a sharp edge is below it.
NOTABLE = 24
# Of an upload any size is of interest here.
LIMITS = Limits(pixels=200_000_000, frames=2000, total_pixels=2_000_000_000)


@dataclass(frozen=True)
class Seen:
    """PNG of 64 × 64, and the upright picture's size."""

    size: tuple[int, int]
    png: bytes


Outcome = Seen | str
"""The picture, or the reason why there is none."""


def _seen(size: tuple[int, int], picture: Image.Image) -> Seen:
    over = picture.convert("RGBA")
    flat = Image.new("RGBA", over.size, "white")
    flat.alpha_composite(over)
    buffer = io.BytesIO()
    flat.convert("RGB").resize((SIDE, SIDE), Image.Resampling.LANCZOS).save(buffer, "PNG")
    return Seen(size, buffer.getvalue())


def by_us(path: Path) -> Outcome:
    try:
        found = inspect(path, LIMITS)
        with tempfile.TemporaryDirectory() as folder:
            target = Path(folder, "result")
            render_file(path, target, f"resize:{SIDE}x{SIDE}:stretch|format:png", LIMITS)
            return _seen(found.upright_size, Image.open(target))
    except (UnsupportedMedia, TooLarge, PictureRefused) as error:
        return error.detail


def by_pillow(path: Path) -> Outcome:
    pillow_heif.register_heif_opener()
    with Image.open(path) as picture:
        upright = ImageOps.exif_transpose(picture)
        if upright.mode.startswith("I;16"):  # which it would cut off
            upright = upright.convert("I").point(lambda level: level / 257, "L")
        if upright.mode in ("RGB", "CMYK") and (profile := upright.info.get("icc_profile")):
            srgb = ImageCms.createProfile("sRGB")
            upright = ImageCms.profileToProfile(upright, io.BytesIO(profile), srgb, outputMode="RGB") or upright
        return _seen(upright.size, upright)


def by_vips(path: Path) -> Outcome:
    header = _vips("vipsheader", "-a", str(path))
    fields = dict(line.split(": ", 1) for line in header.splitlines() if ": " in line)
    width = int(fields["width"])
    height = int(fields.get("page-height", fields["height"]))
    with tempfile.TemporaryDirectory() as folder:
        target = Path(folder, "result.png")
        # Without a profile, libvips would take the picture's colours for others than sRGB's.
        colours = ("--export-profile", "srgb") if "icc-profile-data" in fields else ()
        _vips(
            "vips", "thumbnail", str(path), str(target), str(SIDE), "--height", str(SIDE), "--size", "force", *colours
        )
        is_turned = int(fields.get("orientation", "1")) >= 5
        return _seen((height, width) if is_turned else (width, height), Image.open(target))


def _vips(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        raise ValueError((done.stderr.strip().splitlines() or ["no reason given"])[-1])
    return done.stdout


PROGRAMS: dict[str, Callable[[Path], Outcome]] = {"image-processor": by_us, "Pillow": by_pillow, "libvips": by_vips}


def read_with(program: str, path: Path) -> Outcome:
    """For a child process."""
    try:
        return PROGRAMS[program](path)
    except Exception as error:  # noqa: BLE001 - each program has its own
        return f"{'fails: ' if program == 'image-processor' else ''}{type(error).__name__}: {error}"


@dataclass
class Compared:
    path: Path
    outcomes: dict[str, Outcome] = field(default_factory=dict)

    def differences(self) -> list[str]:
        """What the others see and we do not, or see otherwise."""
        ours, *_ = self.outcomes.values()
        found = []
        for program, theirs in list(self.outcomes.items())[1:]:
            if isinstance(ours, str):
                found += [f"{program} reads it"] if isinstance(theirs, Seen) else []
            elif isinstance(theirs, str):
                found += [f"{program} does not read it"]
            elif ours.size != theirs.size:
                found += [f"{program}: {theirs.size[0]} × {theirs.size[1]}"]
            elif (levels := _difference(ours, theirs)) > NOTABLE:
                found += [f"{program}: {levels} levels"]
        return found


def _difference(one: Seen, other: Seen) -> int:
    """The largest of the blurred pictures."""
    pictures = (Image.open(io.BytesIO(seen.png)).filter(ImageFilter.BoxBlur(3)) for seen in (one, other))
    return max(int(highest) for _, highest in ImageStat.Stat(ImageChops.difference(*pictures)).extrema)


def compare(paths: list[Path], programs: list[str]) -> list[Compared]:
    compared = [Compared(path) for path in paths]
    with ProcessPool(max_workers=os.cpu_count() or 1) as pool:
        futures = [
            (one, program, pool.schedule(read_with, args=(program, one.path), timeout=SECONDS))
            for one in compared
            for program in programs
        ]
        for one, program, future in futures:
            try:
                one.outcomes[program] = future.result()
            except TooSlow:
                one.outcomes[program] = f"takes more than {SECONDS} seconds"
            except ProcessExpired as error:
                one.outcomes[program] = f"crashes with {error.exitcode}"
    return compared


def _cell(outcome: Outcome) -> str:
    if isinstance(outcome, str):
        return f"<td>{escape(outcome[:200])}</td>"
    return (
        f'<td><img src="data:image/png;base64,{b64encode(outcome.png).decode()}">'
        f"<br>{outcome.size[0]} × {outcome.size[1]}</td>"
    )


def page(differing: list[Compared], programs: list[str]) -> str:
    head = "".join(f"<th>{name}</th>" for name in ("file", *programs, "difference"))
    rows = "".join(
        f"<tr><td>{escape(one.path.name)}</td>{''.join(map(_cell, one.outcomes.values()))}"
        f"<td>{'<br>'.join(map(escape, one.differences()))}</td></tr>\n"
        for one in differing
    )
    style = (
        "body{font:14px sans-serif}td{border-top:1px solid #ccc;padding:4px;max-width:20em;overflow-wrap:anywhere}"
        "img{width:128px}"
    )
    return (
        f"<!doctype html><meta charset=utf-8><title>Compared</title><style>{style}</style>"
        f"<table><tr>{head}</tr>\n{rows}</table>\n"
    )


def main(
    folder: Annotated[
        Path, typer.Argument(exists=True, file_okay=False, help="Every file in it and below it is read.")
    ],
    out: Annotated[Path, typer.Option(help="The page that shows what differs.")] = Path("comparison.html"),
) -> None:
    """Render every file of FOLDER with the service's own renderer, Pillow and libvips, and show what differs."""
    programs = [name for name in PROGRAMS if name != "libvips" or shutil.which("vips")]
    if "libvips" not in programs:
        typer.echo(
            "Without libvips, whose commands are not installed here (on Debian: apt-get install libvips-tools).",
            err=True,
        )
    paths = sorted(path for path in folder.rglob("*") if path.is_file())
    compared = compare(paths, programs)
    differing = sorted(
        (one for one in compared if one.differences()), key=lambda one: (-len(one.differences()), one.path)
    )
    for one in differing:
        ours = one.outcomes["image-processor"]
        typer.echo(
            f"{one.path.relative_to(folder)}: {'; '.join(one.differences())}"
            f"{f' | {ours}' if isinstance(ours, str) else ''}"
        )
    out.write_text(page(differing, programs), encoding="utf-8")
    read = sum(isinstance(one.outcomes["image-processor"], Seen) for one in compared)
    typer.echo(f"{len(compared)} files, {read} rendered, {len(differing)} differ: {out}")


if __name__ == "__main__":
    typer.run(main)
