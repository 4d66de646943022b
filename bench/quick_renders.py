"""How the quick renders of real photos look, and what they cost in the render pool, beside imgproxy's whole request."""

import asyncio
import io
import os
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from shutil import copytree

import httpx
from PIL import Image, ImageCms, ImageOps
from rich.console import Console
from rich.table import Table

from bench import installed, processes
from bench.links import imgproxy_server
from bench.pillows import install_stock
from bench.results import median_ratio, show, write_results
from common.config.settings import load
from common.domain.processing import parse
from common.ports.renderer import ResultBuffer
from worker.pool.renderer import RenderPool

# The format, the width, whether the result is a square, and the quality that both programs get.
CASES = [
    ("jpeg", 800, False, 80),
    ("jpeg", 320, False, 80),
    ("jpeg", 400, True, 80),
    ("webp", 800, False, 80),
    ("avif", 800, False, 63),
]
TURNS = 3
OURS, STOCK, IMGPROXY = "pillow-simd", "stock Pillow", installed.IMGPROXY
# By contender.
Figures = dict[str, list[float]]


def run(out: Path, photos: Path) -> None:
    """Measures the JPEG files in the folder. Those of the same megapixels share a row, with a profile or without."""
    if not installed.SSIMULACRA2.is_installed and (reason := installed.install(installed.SSIMULACRA2)):
        raise SystemExit(f"This needs ssimulacra2, which can't be installed: {reason}")
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        folder = Path(name)
        groups = defaultdict(list)
        for photo in sorted(copytree(photos, folder / "photos").glob("*.jpg")):
            with Image.open(photo) as image:
                groups[f"{image.width * image.height / 1e6:.0f} MP{', profile' * ('icc_profile' in image.info)}"].append(photo)
        with imgproxy_server(folder / "photos", {}) as (url, pid), httpx.Client(base_url=url, trust_env=False) as client:
            found = asyncio.run(_measured(groups, install_stock(folder), client, pid))
    scored = [f"score, {name}" for name in (OURS, STOCK, IMGPROXY)]
    table = Table("result", "photos", "CPU ms", "to imgproxy", "stock to pillow-simd", *scored)
    rows = []
    for (case, group), (times, scores) in found.items():
        means = {name: statistics.mean(each) for name, each in scores.items()}
        ratios = median_ratio(times[OURS], times[IMGPROXY]), median_ratio(times[STOCK], times[OURS])
        figures = f"{statistics.median(times[OURS]):.1f}", *(f"{each:.2f}" for each in ratios)
        table.add_row(case, group, *figures, *(f"{each:.1f}" for each in means.values()))
        rows += [
            {"case": f"{case}, {group}", "contender": name, "cpu_ms": statistics.median(each), "score": means[name]}
            for name, each in times.items()
        ]
    console = Console(width=140)
    show(console, out, "quick-renders", [table])
    console.print(f"Written: {write_results(out, 'quick-renders', rows, x='case', y='cpu_ms', by='contender')}")


async def _measured(
    groups: dict[str, list[Path]], stock: Path, client: httpx.Client, pid: int
) -> dict[tuple[str, str], tuple[Figures, Figures]]:
    """Returns the CPU milliseconds and the scores, by case and group of photos."""
    async with AsyncExitStack() as stack:
        pools = {OURS: await stack.enter_async_context(RenderPool(load(worker_processes=1)))}
        with _first_on_path(stock):
            pools[STOCK] = await stack.enter_async_context(RenderPool(load(worker_processes=1)))

        async def made(name: str, photo: Path, kind: str, width: int, is_square: bool, quality: int) -> tuple[bytes, float]:
            pids = [pid] if name == IMGPROXY else [each for each in processes.tree(os.getpid()) if each != pid]
            before = sum(map(processes.own_cpu_seconds, pids))
            if name == IMGPROXY:
                box = f"fill:{width}:{width}" if is_square else f"fit:{width}:0"
                path = f"/insecure/rs:{box}/q:{quality}/f:{kind}/plain/local:///{photo.name}"
                content = (await asyncio.to_thread(client.get, path)).raise_for_status().content
            else:
                spool = ResultBuffer(lambda: stock.with_name("result"))
                box = f"{width}x{width}:fill" if is_square else f"{width}x9999"
                steps = parse(f"resize:{box}|format:{kind}|quality:{quality}")
                await pools[name].render(photo, spool, steps, "owner", is_quick=True)
                content = spool.content if isinstance(spool.content, bytes) else spool.content.read_bytes()
            return content, 1000 * (sum(map(processes.own_cpu_seconds, pids)) - before)

        found = {}
        for case in CASES:
            for group, photos in groups.items():
                times: Figures = defaultdict(list)
                scores: Figures = defaultdict(list)
                for photo in photos:
                    # The first turn only warms up, and gives the pictures.
                    results = {name: (await made(name, photo, *case))[0] for name in (*pools, IMGPROXY)}
                    for name in [*results] * (TURNS if case[0] == "jpeg" else 1):
                        times[name].append((await made(name, photo, *case))[1])
                    for name, score in zip(results, _scores(photo, [*results.values()]), strict=True):
                        scores[name].append(score)
                found[f"{case[0]}, {case[1]} {'square' if case[2] else 'wide'}", group] = times, scores
        return found


@contextmanager
def _first_on_path(folder: Path) -> Iterator[None]:
    """A fork server gets the path that this process has when it starts."""
    sys.path.insert(0, str(folder))
    try:
        yield
    finally:
        sys.path.remove(str(folder))


def _scores(photo: Path, results: list[bytes]) -> list[float]:
    """Returns each result's SSIMULACRA2, against Lanczos from the photo's full size."""
    pictures = [_in_srgb(Image.open(io.BytesIO(each))) for each in results]
    size = pictures[0].size
    with Image.open(photo) as original:
        reference = ImageOps.fit(_in_srgb(original), size, Image.Resampling.LANCZOS)
    pixels = b"".join(each.resize(size, Image.Resampling.LANCZOS).tobytes() for each in (reference, *pictures))
    said = subprocess.run([*installed.SSIMULACRA2.command, *map(str, size)], input=pixels, capture_output=True, check=True)
    return [float(line) for line in said.stdout.split()]


def _in_srgb(image: Image.Image) -> Image.Image:
    profile, colours = image.info.get("icc_profile"), image.convert("RGB")
    if profile:
        ImageCms.profileToProfile(colours, io.BytesIO(profile), ImageCms.createProfile("sRGB"), inPlace=True)
    return colours
