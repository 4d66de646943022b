"""The CPU time and peak memory of one render, beside the last release on its own Pillow.

The two take turns after every picture.
"""

import io
import statistics
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

from PIL import Image
from rich.console import Console
from rich.progress import track
from rich.table import Table

from bench.camera_photos import phone_photo, progressive_photo
from bench.installed import OURS
from bench.results import show, write_results
from bench.steps import STEPS, TURNS, compared, make_jpegs
from tests.support.files.pictures import jpeg, photo
from tests.support.released import LAST_RELEASE
from tests.support.released.record import install

GRAY = "resize:800|grayscale"
MORE_STEPS = [
    "pixelate:12",
    "redact:900x600+100+100",
    "resize:800|rotate:90|saturation:20",
    "resize:800|format:png",
    "resize:800|format:webp",
    "resize:800|format:avif",
    "resize:800|format:tiff",
]
STEPS_WITH_ALPHA = [
    "resize:800|format:png",
    "resize:800|format:webp",
    "resize:800|grayscale|format:png",
    "resize:800|blur:4",
    "pixelate:12",
    "overlay:00000080",
    "text:Sample",
]


def run(out: Path, *, quick: bool) -> None:
    console = Console(width=140)
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        folder = Path(name)
        python = install(LAST_RELEASE, folder)  # type: ignore[no-untyped-call] # tests have no annotations
        release = replace(OURS, name="release", command=[python, *OURS.command[1:]], environment={"PYTHONPATH": ""})
        cases = track(_cases(folder, quick=quick), "renders", console=console)
        found = [compared([release, OURS], picture, steps, 1 if quick else TURNS) for picture, steps in cases]
    show(console, out, "renders", [_table(found)])
    rows = [row for case in found for row in case]
    console.print(f"Written: {write_results(out, 'renders', rows, x='case', y='cpu_ms', by='contender')}")


def _cases(folder: Path, *, quick: bool) -> list[tuple[Path, str]]:
    """Writes the originals, and returns each with a processing."""
    jpegs = make_jpegs(folder, quick=quick)
    cases = [(picture, steps) for picture in jpegs for steps in STEPS]
    if quick:
        return cases
    cases += [(jpegs[0], steps) for steps in MORE_STEPS]

    opaque = photo(1920, 1280)
    transparent = opaque.copy()
    transparent.putalpha(Image.radial_gradient("L").resize(opaque.size))
    others = {
        "a phone's photo.jpg": (phone_photo(), [GRAY, "resize:800"]),
        "a progressive photo.jpg": (progressive_photo(), [GRAY, "resize:800"]),
        "JPEG of 48 MP.jpg": (jpeg(photo(8000, 6000)), [GRAY, "rotate:90"]),
        "transparent PNG.png": (_saved(transparent, "PNG"), STEPS_WITH_ALPHA),
    }
    for kind in ("PNG", "WebP", "GIF", "TIFF", "AVIF", "PDF"):
        others[f"{kind}.{kind.lower()}"] = (_saved(opaque, kind), ["resize:800"])
    for name, (content, processings) in others.items():
        (folder / name).write_bytes(content)
        cases += [(folder / name, steps) for steps in processings]
    return cases


def _saved(picture: Image.Image, kind: str) -> bytes:
    file = io.BytesIO()
    picture.save(file, kind)
    return file.getvalue()


def _table(found: list[list[dict[str, Any]]]) -> Table:
    mean = statistics.geometric_mean(ours["ratio"] for _, ours in found)
    title = f"One render, beside the last release. The geometric mean of the ratios is {mean:.2f}"
    columns = "original", "processing", "CPU ms", "ratio", "peak MiB", "the release's"
    table = Table(*columns, title=title, title_justify="left")
    for release, ours in found:
        times = f"{ours['cpu_ms']:.1f}", f"{ours['ratio']:.2f}"
        peaks = (f"{row['peak_mib']:.0f}" if row["peak_mib"] else "" for row in (ours, release))
        table.add_row(ours["picture"], f"`{ours['steps']}`", *times, *peaks)
    return table
