"""What the encoders for graphics save, and what looking for graphics costs a photo. bench/README.md has the method."""

import io
import random
import time
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext
from pathlib import Path
from statistics import fmean, geometric_mean
from typing import Any, NamedTuple
from unittest.mock import patch

from PIL import Image, ImageDraw, ImageFont
from rich.console import Console
from rich.table import Table

from bench import installed
from bench.file_sizes import install, started
from bench.results import median_ratio, show, write_results
from common.formats import Limits
from worker.imaging.encoding import lossy
from worker.imaging.encoding.preparation import flattened
from worker.imaging.rendering import render
from worker.pool.files import Files

WIDTHS, FORMATS, TURNS = (640, 1280), ("avif", "webp"), 3


class Result(NamedTuple):
    content: bytes
    seconds: float


def run(out: Path, screenshots: Path, photos: Path) -> None:
    install(installed.SSIMULACRA2)
    out.mkdir(parents=True, exist_ok=True)
    shots = [row for path in sorted(screenshots.glob("*.png")) for width in WIDTHS for row in _screenshot(path, width)]
    first = Table("screenshots", "bytes", "CPU time", "SSIMULACRA2 as a photo", "as a graphic", "largest drop")
    first.title = "As a graphic, relative to the same picture encoded as a photo"
    for kind in FORMATS:
        rows = [row for row in shots if row["format"] == kind]
        ratios = (f"{geometric_mean(row[name] for row in rows):.2f}" for name in ("bytes", "cpu"))
        scores = (f"{fmean(row[name] for row in rows):.1f}" for name in ("before", "after"))
        first.add_row(kind, *ratios, *scores, f"{max(row['before'] - row['after'] for row in rows):.1f}")
    second = Table("", "PNG, bytes", *(f"{kind} as a {way}" for kind in FORMATS for way in ("photo", "graphic")))
    second.title = "Bytes at the picture's own size, relative to its PNG"
    for name, picture in _drawings():
        picture.save(file := io.BytesIO(), "PNG")
        png = _rendered(file.getvalue(), "format:png").content
        results = {f"{way}.{kind}": each for kind in FORMATS for way, each in _both(png, f"format:{kind}").items()}
        second.add_row(name, f"{len(png):,}", *(f"{len(each.content) / len(png):.2f}" for each in results.values()))
        for ending, each in results.items():
            (out / f"{name} as a {ending}").write_bytes(each.content)
    console = Console(width=140)
    show(console, out, "graphics", [first, second, *(_photos(photos, kind) for kind in FORMATS)])
    console.print(f"Written: {write_results(out, 'graphics', shots, x='case', y='bytes', by='format')}")


def _rendered(source: bytes, steps: str, *, as_photo: bool = False) -> Result:
    """Renders as for a request by path."""
    target = io.BytesIO()
    with patch.object(lossy, "suits_graphics_encoder", lambda *_: False) if as_photo else nullcontext():
        began = time.process_time()
        render(Files(io.BytesIO(source), target), steps, Limits(), is_quick=True)
        return Result(target.getvalue(), time.process_time() - began)


def _both(source: bytes, steps: str) -> dict[str, Result]:
    return {"photo": _rendered(source, steps, as_photo=True), "graphic": _rendered(source, steps)}


def _on_white(result: Result) -> Image.Image:
    with Image.open(io.BytesIO(result.content)) as image:
        return flattened(image.convert("RGBA"), "#ffffff")


def _screenshot(path: Path, width: int) -> Iterator[dict[str, Any]]:
    source, resize = path.read_bytes(), f"resize:{width}:down"
    exact = _on_white(_rendered(source, f"{resize}|format:png"))
    with ExitStack() as stack:
        score = started(stack, installed.SSIMULACRA2, *exact.size)
        score(exact.tobytes() * 2)  # it responds only from the second picture on
        for kind in FORMATS:
            old, new = _both(source, f"{resize}|format:{kind}").values()
            before = float(score(_on_white(old).tobytes()))
            after = before if new.content == old.content else float(score(_on_white(new).tobytes()))
            ratios = {"bytes": len(new.content) / len(old.content), "cpu": new.seconds / old.seconds}
            yield {"case": f"{path.stem}, {width}", "format": kind, "before": before, "after": after, **ratios}


def _photos(folder: Path, kind: str) -> str:
    paths, steps, changed = sorted(folder.glob("*.png")), f"resize:400|format:{kind}", 0
    seconds: dict[bool, list[float]] = {False: [], True: []}
    for number, path in enumerate(paths):
        with Image.open(path) as image:
            image.convert("RGB").save(file := io.BytesIO(), "JPEG", quality=90)
        contents = set()
        for turn in range(number, number + TURNS):
            for as_photo in (turn % 2 == 0, turn % 2 == 1):  # the second render of a pair is a little faster
                result = _rendered(file.getvalue(), steps, as_photo=as_photo)
                seconds[as_photo].append(result.seconds)
                contents.add(result.content)
        changed += len(contents) > 1
    ratio = median_ratio(seconds[False], seconds[True])
    return f"Photos as {kind} take {ratio:.3f} times the CPU time with the look at their pixels. {changed} of {len(paths)} change."


def _drawings() -> Iterator[tuple[str, Image.Image]]:
    chance = random.Random(1)  # noqa: S311 - the same pictures in each run
    colours, font = ("#d62728", "#1f77b4", "#2ca02c", "#ff7f0e"), ImageFont.load_default
    draw = ImageDraw.Draw(chart := Image.new("RGB", (800, 450), "white"))
    for y in range(25, 450, 50):
        draw.line((50, y, 790, y), "#dddddd")
        draw.text((10, y - 7), str(425 - y), "black", font(13))
    for colour in colours:
        draw.line([(x, chance.randrange(30, 420)) for x in range(50, 800, 37)], colour, 2)
    yield "chart", chart
    draw, words = ImageDraw.Draw(page := Image.new("RGB", (794, 1123), "white")), (installed.ROOT / "LICENSE").read_text().split()
    for y in range(70, 1050, 21):
        draw.text((70, y), " ".join(chance.choices(words, k=12)), "black", font(14))
    yield "page of text", page
    draw = ImageDraw.Draw(sprite := Image.new("RGBA", (384, 384)))
    for x, y in ((x, y) for x in range(24, 384, 48) for y in range(24, 384, 48)):
        draw.regular_polygon((x, y, 20), chance.randrange(3, 9), chance.randrange(90), chance.choice(colours), "black")
    yield "transparent sprite", sprite
    draw = ImageDraw.Draw(logo := Image.new("RGBA", (2400, 800)))
    draw.ellipse((60, 100, 660, 700), colours[0], colours[3], 60)
    draw.text((760, 400), "Harbour", colours[1], font(420), "lm")
    yield "transparent logo", logo.reduce(4)
