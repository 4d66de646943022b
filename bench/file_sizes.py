"""Bytes and CPU time of the encoders at equal SSIMULACRA2: beside libvips, and JPEG XL beside AVIF and JPEG.

bench/README.md has the methods.
"""

import io
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from enum import StrEnum
from functools import partial
from pathlib import Path
from statistics import fmean, geometric_mean
from typing import IO, Any, NamedTuple, cast

import typer
from PIL import Image, ImageDraw
from rich.console import Console
from rich.table import Table

from bench import installed
from bench.results import show, write_results
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import parse
from common.errors import PictureRefused
from common.formats import Format, Limits
from common.formats.kinds import DEFAULT_QUALITY
from worker.imaging.decoding import decode, jxl
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode

SCORE = 75
# Where the search for the score begins, and how far apart the two qualities around it may be.
FIRST_QUALITY = {Format.JPEG: 75, Format.WEBP: 80, Format.AVIF: 60, Format.JXL: 75}
STEP = 8
STILL = (Format.JPEG, Format.WEBP, Format.AVIF, Format.PNG)
ANIMATED = (Format.GIF, Format.WEBP)
LONGEST_SIDE = 768
FRAMES = 20
FRAME_MS = 100
OWN_SCREENSHOTS = ("page.png", "prometheus-alerts.png", "prometheus-backlog.png")
LOSSLESS = (".png", ".tif", ".tiff", ".bmp", ".ppm")
# For JPEG XL: the formats, the longest side of the photos, and how often each encoding is timed.
COMPARED = (Format.JXL, Format.AVIF, Format.JPEG)
SHRUNK_SIDE = 512
TURNS = 3

Frames = list[Image.Image]
# From frames, a lossless file of them, a format and a quality to the encoded file and its CPU milliseconds.
Encoder = Callable[[Frames, Path, Format, int | None], tuple[bytes, float]]


class Part(StrEnum):
    PEERS = "peers"
    JXL = "jxl"


class Point(NamedTuple):
    quality: int | None
    score: float
    size: float
    cpu_ms: float


def run(out: Path, photos: Path, screenshots: Path | None, max_count: int) -> None:
    shots = (
        screenshots.iterdir() if screenshots else (installed.ROOT / "docs/images" / name for name in OWN_SCREENSHOTS)
    )
    sets = list(
        _sets(
            _pictures(photos.iterdir(), max_count, "--photos"),
            _pictures(shots, max(1, max_count // 2), "--screenshots"),
        )
    )
    _install(installed.LIBVIPS_ENCODER, installed.SSIMULACRA2)
    console = Console()
    rows = []
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        encoders = dict([_peer(stack, installed.LIBVIPS_ENCODER)])
        encoders |= {f"effort:{effort}": partial(_ours, effort) for effort in Effort}
        table = Table(
            "",
            *encoders,
            title="Bytes divided by libvips's, and in brackets the CPU time for a picture",
            title_justify="left",
        )
        for name, pictures, kinds in sets:
            for kind in kinds:
                case = f"{name}, {kind.label}"
                found = _rows(case, [_points(encoders, frames, kind, folder) for frames in pictures])
                console.print(f"{case}: {' | '.join(map(_cell, found))}")
                table.add_row(case, *map(_cell, found))
                rows += found
    show(console, out, "bytes", [table])
    console.print(f"Written: {write_results(out, 'bytes', rows, x='case', y='of_libvips', by='encoder')}")
    if installed.PLOT_BYTES.is_installed:
        installed.run(installed.PLOT_BYTES, out / "bytes.json", out / "bytes.png")
        console.print(f"Written: {out / 'bytes.png'}")


def run_jxl(out: Path, photos: Path, max_count: int) -> None:
    """Compares our JPEG XL with our AVIF and JPEG.

    The photos may be JPEG files, because shrinking removes their artefacts.
    """
    paths = _chosen(photos.iterdir(), (*LOSSLESS, ".jpg", ".jpeg"), max_count)
    if not paths:
        raise typer.BadParameter("The folder has no photos (JPEG, PNG, TIFF, BMP or PPM).", param_hint="--photos")
    try:
        jxl.codec()
    except PictureRefused:
        raise SystemExit("This needs the extra `jxl`: run scripts/setup --dev") from None
    _install(installed.SSIMULACRA2)
    found = [_format_points(_shrunk(path)) for path in paths]
    columns = "", "quality", "score", "JPEG XL's bytes ÷ this format's", "JPEG XL's CPU time ÷ this format's"
    table = Table(*columns, title=f"Photos: {len(paths)}. Means, and in brackets the lowest and highest")
    rows = []
    for case in found[0]:
        for kind in COMPARED:
            points, ours = ([each[case][which] for each in found] for which in (kind, Format.JXL))
            sizes = [one.size / other.size for one, other in zip(ours, points, strict=True)]
            times = [one.cpu_ms / other.cpu_ms for one, other in zip(ours, points, strict=True)]
            scores = [each.score for each in points]
            quality = fmean(each.quality or 0 for each in points)
            ratios = (
                "" if kind is Format.JXL else _with_range(geometric_mean(each), each, 2) for each in (sizes, times)
            )
            table.add_row(f"{case}, {kind.label}", f"{quality:.0f}", _with_range(fmean(scores), scores, 1), *ratios)
            pictures = {path.name: point._asdict() for path, point in zip(paths, points, strict=True)}
            row = {
                "jxl_bytes_ratio": geometric_mean(sizes),
                "jxl_cpu_ratio": geometric_mean(times),
                "score": fmean(scores),
            }
            rows.append({"case": case, "format": kind.label, **row, "pictures": pictures})
    console = Console(width=140)
    show(console, out, "bytes-jxl", [table])
    console.print(f"Written: {write_results(out, 'bytes-jxl', rows, x='case', y='jxl_bytes_ratio', by='format')}")


def _shrunk(path: Path) -> Image.Image:
    with Image.open(path) as image:
        picture = image.convert("RGB")
    picture.thumbnail((SHRUNK_SIDE, SHRUNK_SIDE), Image.Resampling.LANCZOS, reducing_gap=None)
    picture.info = {}
    return picture


def _format_points(picture: Image.Image) -> dict[str, dict[Format, Point]]:
    """Measures one photo in each compared format, at SCORE and at the format's default quality."""
    with ExitStack() as stack:
        score = _started(stack, installed.SSIMULACRA2, *picture.size)
        score(picture.tobytes() * 2)  # it responds only from the second picture on

        def measured(kind: Format, quality: int) -> Point:
            turns = [_ours(Effort.NORMAL, [picture], Path(), kind, quality) for _ in range(TURNS)]
            content, cpu_ms = min(turns, key=lambda turn: turn[1])
            # Pillow can't read JPEG XL.
            _, frames = decode(content, parse("format:png"), Limits())
            return Point(quality, float(score(next(frames).image.convert("RGB").tobytes())), len(content), cpu_ms)

        return {
            "equal score": {kind: _at_score(partial(measured, kind), FIRST_QUALITY[kind]) for kind in COMPARED},
            "default quality": {kind: measured(kind, kind.traits.default_quality) for kind in COMPARED},
        }


def _with_range(mean: float, values: list[float], digits: int) -> str:
    middle, lowest, highest = (f"{each:.{digits}f}" for each in (mean, min(values), max(values)))
    return middle if lowest == highest else f"{middle} ({lowest} to {highest})"


def _install(*peers: installed.Peer) -> None:
    for peer in peers:
        if not peer.is_installed and (reason := installed.install(peer)):
            raise SystemExit(f"This needs {peer.name}, which can't be installed: {reason}")


def _chosen(files: Iterator[Path], suffixes: tuple[str, ...], max_count: int) -> list[Path]:
    """Takes files at even distances in the order of their names."""
    paths = sorted(path for path in files if path.suffix.lower() in suffixes)
    every = max(1, len(paths) // max_count)
    return paths[every - 1 :: every][:max_count]


def _pictures(files: Iterator[Path], max_count: int, option: str) -> list[Image.Image]:
    """Takes the middle of large pictures."""
    paths = _chosen(files, LOSSLESS, max_count)
    if not paths:
        raise typer.BadParameter("The folder has no lossless pictures (PNG, TIFF, BMP or PPM).", param_hint=option)
    pictures = []
    for path in paths:
        with Image.open(path) as image:
            left, top = (max(0, side - LONGEST_SIDE) // 2 for side in image.size)
            pictures.append(image.convert("RGB").crop((left, top, image.width - left, image.height - top)))
        pictures[-1].info = {}
    return pictures


def _sets(
    photos: list[Image.Image], screenshots: list[Image.Image]
) -> Iterator[tuple[str, list[Frames], tuple[Format, ...]]]:
    yield "photos", [[each] for each in photos], STILL
    yield "screenshots", [[each] for each in screenshots], STILL
    small = photos[0].reduce(2)
    pan = [small.crop((2 * at, at, 2 * at + small.width * 3 // 4, at + small.height * 3 // 4)) for at in range(FRAMES)]
    yield "camera pan", [pan], ANIMATED
    recording = [screenshots[0].copy() for _ in range(FRAMES)]
    for at, frame in enumerate(recording):
        ImageDraw.Draw(frame).regular_polygon((40 + 15 * at, 60 + 9 * at, 9), 3, fill="black", outline="white")
        ImageDraw.Draw(frame).text((8, 8), f"12:00:{at:02}", fill="gray")
    yield "screen recording", [recording], ANIMATED


def _started(stack: ExitStack, peer: installed.Peer, *arguments: int) -> Callable[[bytes], str]:
    """Returns a function that sends something to the peer and reads a line from it."""
    command = [*peer.command, *map(str, arguments)]
    pipe = subprocess.PIPE
    process = stack.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe, env=os.environ | peer.environment))
    requests = cast(IO[bytes], process.stdin)
    responses = cast(IO[bytes], process.stdout)

    def ask(question: bytes) -> str:
        requests.write(question)
        requests.flush()
        if not (response := responses.readline()):
            raise RuntimeError(f"{peer.name} ended without a response.")
        return response.decode().strip()

    return ask


def _peer(stack: ExitStack, peer: installed.Peer) -> tuple[str, Encoder]:
    ask = _started(stack, peer)

    def encoder(_frames: Frames, source: Path, kind: Format, quality: int | None) -> tuple[bytes, float]:
        target = source.with_name(f"result.{kind.label}")
        cpu_ms = float(ask(json.dumps([str(source), str(target), quality]).encode() + b"\n"))
        return target.read_bytes(), cpu_ms

    return f"{peer.name} {ask(b'')}", encoder


def _ours(effort: Effort, frames: Frames, _source: Path, kind: Format, quality: int | None) -> tuple[bytes, float]:
    given = iter([Frame(image=each.copy(), duration_ms=FRAME_MS) for each in frames])
    began = time.process_time()
    content = encode(
        given, kind, EncoderOptions(quality=quality or DEFAULT_QUALITY, frame_count=len(frames), effort=effort)
    )
    return content, (time.process_time() - began) * 1000


def _points(encoders: dict[str, Encoder], frames: Frames, kind: Format, folder: Path) -> dict[str, Point]:
    """Measures one picture with each encoder.

    An animation has the score of its last frame, where errors have added up.
    """
    source = folder / ("source.webp" if frames[1:] else "source.tif")
    frames[0].save(
        source, save_all=bool(frames[1:]), append_images=frames[1:], duration=FRAME_MS, lossless=True, method=0
    )
    with ExitStack() as stack:
        score = _started(stack, installed.SSIMULACRA2, *frames[0].size)
        score(frames[-1].tobytes() * 2)  # it responds only from the second picture on

        def measured(encoder: Encoder, quality: int | None) -> Point:
            content, cpu_ms = encoder(frames, source, kind, quality)
            with Image.open(io.BytesIO(content)) as result:
                result.seek(getattr(result, "n_frames", 1) - 1)
                return Point(quality, float(score(result.convert("RGB").tobytes())), len(content), cpu_ms)

        points = {}
        quality = FIRST_QUALITY.get(kind)
        # Each search begins where the last one ended, and ours are the cheapest.
        for name in sorted(encoders, key=lambda name: name != f"effort:{Effort.NORMAL}"):
            points[name] = (
                _at_score(partial(measured, encoders[name]), quality) if quality else measured(encoders[name], None)
            )
            quality = points[name].quality
    return {name: points[name] for name in encoders}


def _at_score(measured: Callable[[int], Point], quality: int) -> Point:
    """Interpolates between the two qualities around SCORE.

    If there are none, returns the end of the scale.
    """
    point = measured(quality)
    while (following := max(1, min(100, quality + (STEP if point.score < SCORE else -STEP)))) != quality:
        other = measured(following)
        if (other.score < SCORE) != (point.score < SCORE):
            share = (SCORE - point.score) / (other.score - point.score)
            size = point.size * (other.size / point.size) ** share
            cpu_ms = point.cpu_ms + share * (other.cpu_ms - point.cpu_ms)
            return Point(round(quality + share * (following - quality)), SCORE, size, cpu_ms)
        point = other
        quality = following
    return point


def _rows(case: str, pictures: list[dict[str, Point]]) -> list[dict[str, Any]]:
    libvips = next(iter(pictures[0]))
    return [
        {
            "case": case,
            "encoder": name,
            "of_libvips": geometric_mean(each[name].size / each[libvips].size for each in pictures),
            "cpu_ms": fmean(each[name].cpu_ms for each in pictures),
            "score": fmean(each[name].score for each in pictures),
            "pictures": [each[name]._asdict() for each in pictures],
        }
        for name in pictures[0]
    ]


def _cell(row: dict[str, Any]) -> str:
    score = "" if row["score"] in (SCORE, 100) else f", score {row['score']:.0f}"
    return f"{row['of_libvips']:.2f} ({row['cpu_ms']:,.0f} ms{score})"
