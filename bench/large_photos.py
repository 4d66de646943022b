"""The memory and CPU time of four renders at once, each of a phone's JPEG with more pixels than are ever decoded.

The memory is that of the whole render pool, as if all its processes had their peaks at the same moment.
"""

import asyncio
import os
import tempfile
from pathlib import Path

from PIL import Image
from rich.console import Console
from rich.table import Table

from bench import processes
from bench.results import show
from common.config.settings import load
from common.domain.processings.processing import parse
from common.formats import Size
from tests.support.files.pictures import photo
from worker.pool.renderer import RenderPool

AT_ONCE = 4
SIZES = ((12_000, 9000), (16_320, 12_240))
STEPS = ("resize:1600", "redact:900x900+0+0|resize:1600", "resize:2400", "resize:4000")
_TILE = 1024


def run(out: Path, *, quick: bool) -> None:
    table = Table("megapixels", "file, MB", "steps", "memory, MB", "CPU s for each", title=f"{AT_ONCE} renders at once")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        source = Path(folder, "photo.jpg")
        for width, height in SIZES[:1] if quick else SIZES:
            _write_photo(source, (width, height))
            for steps in STEPS[:1] if quick else STEPS:
                peak_bytes, seconds = asyncio.run(_measure(source, steps))
                table.add_row(
                    f"{width * height / 1e6:.0f}",
                    f"{source.stat().st_size / 1e6:.0f}",
                    steps,
                    f"{peak_bytes / 1e6:.0f}",
                    f"{seconds / AT_ONCE:.2f}",
                )
    show(Console(width=140), out, "large-photos", [table])


def _write_photo(path: Path, size: Size) -> None:
    """Repeats a small photo, because an enlarged one would have far fewer bytes than a phone's."""
    tile = photo(_TILE, _TILE)
    picture = Image.new("RGB", size)
    for top in range(0, size[1], _TILE):
        for left in range(0, size[0], _TILE):
            picture.paste(tile, (left, top))
    picture.save(path, quality=85)


async def _measure(source: Path, steps: str) -> tuple[int, float]:
    """Returns the pool's peak memory in bytes, and the CPU seconds of the renders."""
    async with RenderPool(load(worker_processes=AT_ONCE, render_idle_bytes=2**32)) as pool:
        before = processes.cpu_seconds(*processes.children(os.getpid()))
        owners = [f"owner-{number}" for number in range(AT_ONCE)]
        await asyncio.gather(*(pool.render(source, source.with_name(owner), parse(steps), owner) for owner in owners))
        roots = processes.children(os.getpid())
        return _peak_bytes(roots), processes.cpu_seconds(*roots) - before


def _peak_bytes(roots: set[int]) -> int:
    """Returns the processes' memory now, plus what each had beyond that at its peak."""
    peaks = sum(map(processes.peak_rss_bytes, processes.tree(*roots)))
    return processes.pss_bytes(*roots) + peaks - processes.rss_bytes(*roots)
