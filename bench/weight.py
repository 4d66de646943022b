"""What a page's pictures weigh with each server's defaults: bytes, score and CPU time, beside imgproxy's.

bench/README.md has the method.
"""

import io
import json
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean, geometric_mean
from time import sleep
from typing import Any
from uuid import uuid4

from PIL import Image, ImageCms
from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.beside_imgproxy import OURS, Contender
from bench.imgproxy_cases import Original, with_name
from bench.installed import IMGPROXY, SSIMULACRA2
from bench.peer_servers import imgproxy_server
from bench.results import show, write_results
from bench.running import stopped_by_signals
from bench.server import one_server
from bench.visits import BEHIND_SECONDS, Meter, ask, measure_idle

CHROME = "image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8"
AS_AVIF = "photos, for Chrome"
AS_WEBP = "photos, for WebP only"
AS_JPEG = "photos as JPEG"
GRAPHICS = "graphics, for Chrome"
ACCEPT = {AS_AVIF: CHROME, AS_WEBP: "image/webp,*/*", AS_JPEG: "*/*", GRAPHICS: CHROME}
# None is the picture's own size.
PHOTO_WIDTHS = (400, 1200)
GRAPHIC_WIDTHS = (800, None)
FEWEST_PHOTOS = 12
FEWEST_GRAPHICS = 8
CONNECTIONS = 2
SCORERS = 2

Page = list[tuple[Path, int | None]]


@dataclass(frozen=True)
class Load:
    """What one server sent for a page, and its CPU time for all of it."""

    bodies: list[bytes]
    cpu_ms: float


def run(out: Path, photos: list[Path], graphics: list[Path], keep: Path | None) -> None:
    of_photos: Page = [(file, width) for file in photos for width in PHOTO_WIDTHS]
    of_graphics: Page = [(file, width) for file in graphics for width in GRAPHIC_WIDTHS]
    pages = {row: of_graphics if row == GRAPHICS else of_photos for row in ACCEPT}
    console = Console(width=160)
    loads = {}
    references = {}
    with stopped_by_signals(), console.status("Loading") as status, _started() as (pictures, contenders):
        for contender in contenders:  # starts render processes, and loads the codecs
            for row, page in pages.items():
                ask([contender.url], _paths(contender, pictures, page[:1] * CONNECTIONS), CONNECTIONS, ACCEPT[row])
        measure_idle([contender.meter for contender in contenders])
        for row, page in pages.items():
            for contender in contenders:
                status.update(f"{row}: {contender.name}")
                loads[row, contender.name] = _load(contender, _paths(contender, pictures, page), ACCEPT[row])
        for contender in contenders:
            page = of_photos + of_graphics
            _, bodies = ask([contender.url], _paths(contender, pictures, page, lossless=True), CONNECTIONS)
            references[contender.name] = dict(zip(page, bodies, strict=True))
    sent = [
        (row, name, *each) for (row, name), load in loads.items() for each in zip(pages[row], load.bodies, strict=True)
    ]

    def examined(row: str, name: str, picture: tuple[Path, int | None], body: bytes) -> dict[str, Any]:
        label = f"{picture[0].stem}-{picture[1] or 'whole'}"
        reference = references[name][picture]
        kind = str(Image.open(io.BytesIO(body)).format)
        if keep:
            (folder := keep / row.replace(",", "").replace(" ", "-").lower()).mkdir(parents=True, exist_ok=True)
            (folder / f"{label}-{name}.{kind.lower()}").write_bytes(body)
            (folder / f"{label}-{name}-reference.{'png' if name == OURS else 'tiff'}").write_bytes(reference)
        own = {
            "picture": label,
            "format": kind,
            "bytes": len(body),
            "score": score_against(reference, body, f"{name}, {label}"),
        }
        whole = {"page_bytes": sum(map(len, loads[row, name].bodies)), "page_cpu_ms": loads[row, name].cpu_ms}
        return {"case": row, "contender": name} | own | whole

    with console.status("Scoring"), ThreadPoolExecutor(SCORERS) as threads:
        found = list(threads.map(lambda each: examined(*each), sent))
    show(console, out, "weight", [_table(found, len(photos), len(graphics)), _avif_beside_webp(loads)])
    console.print(f"Written: {write_results(out, 'weight', found, x='case', y='page_bytes', by='contender')}")


@contextmanager
def _started() -> Iterator[tuple[Path, list[Contender]]]:
    """Yields the folder that both servers read.

    The budget and the timeout are raised, which changes no picture.
    """
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        (pictures := Path(name, "pictures")).mkdir()
        sources = json.dumps({"page": {"origin": str(pictures), "public": True, "new_per_minute": 100_000}})
        settings = {"IMGPROXY_AUTO_AVIF": "true", "IMGPROXY_AUTO_WEBP": "true", "IMGPROXY_TIMEOUT": "60"}
        with one_server(Path(name), sources=sources) as server, imgproxy_server(pictures, settings) as (url, pid):
            ours = Contender(OURS, server.url, "/s/page", server.pid, Meter(server.pid))
            yield pictures, [ours, Contender(IMGPROXY, url, "/unsafe", pid, Meter(pid))]


def _paths(contender: Contender, pictures: Path, page: Page, *, lossless: bool = False) -> list[str]:
    """Gives each request a new file, so that no server can use what it has decoded before."""
    paths = []
    for file, width in page:
        name = uuid4().hex + file.suffix.lower()
        (pictures / name).write_bytes(with_name(file.read_bytes(), Original(), name))
        if contender.name == OURS:
            paths.append(
                f"{contender.prefix}/{name}?{f'w={width}&' if width else ''}{'fm=png' if lossless else 'auto=format'}"
            )
        else:  # Its PNG of a picture with a palette would lose colours.
            paths.append(f"{contender.prefix}/w:{width or 0}{'/f:tiff' if lossless else ''}/plain/local:///{name}")
    return paths


def _load(contender: Contender, paths: list[str], accept: str) -> Load:
    contender.meter.start()
    _, bodies = ask([contender.url], paths, CONNECTIONS, accept)
    sleep(BEHIND_SECONDS)
    processes.wait_until_idle(contender.pid)
    return Load(bodies, contender.meter.read().total)


def score_against(reference: bytes, body: bytes, label: str) -> float:
    """A transparent picture gets the mean of its scores on white and on black.

    Colours that nobody sees don't count.
    """
    wanted = _in_srgb(reference)
    found = _in_srgb(body)
    if wanted.size != found.size:
        raise RuntimeError(f"{label} has {found.size} pixels, but its reference has {wanted.size}")
    is_opaque = all(each.getchannel("A").getextrema() == (255, 255) for each in (wanted, found))
    scores = []
    command = [*SSIMULACRA2.command, *map(str, wanted.size)]
    for colour in ["white"] if is_opaque else ["white", "black"]:
        ground = Image.new("RGBA", wanted.size, colour)
        one, other = (Image.alpha_composite(ground, each).convert("RGB").tobytes() for each in (wanted, found))
        scores.append(100 if one == other else float(subprocess.check_output(command, input=one + other)))
    return fmean(scores)


def _in_srgb(file: bytes) -> Image.Image:
    with Image.open(io.BytesIO(file)) as opened:
        picture = opened.convert("RGBA")
        if opened.mode not in ("L", "LA") and (profile := opened.info.get("icc_profile")):
            ImageCms.profileToProfile(picture, io.BytesIO(profile), ImageCms.createProfile("sRGB"), inPlace=True)
    return picture


def _table(found: list[dict[str, Any]], photos: int, graphics: int) -> Table:
    titles = "bytes, mean", "bytes, whole page", "CPU time", "our score", "imgproxy's score", "our page, kB"
    title = f"Bytes and CPU time as a multiple of imgproxy's, for {photos} photos and {graphics} graphics"
    table = Table("", *(Column(each, justify="right") for each in titles), "we sent", title=title, title_justify="left")
    for row in ACCEPT:
        ours, theirs = (
            [each for each in found if (each["case"], each["contender"]) == (row, name)] for name in (OURS, IMGPROXY)
        )
        mean = geometric_mean(one["bytes"] / other["bytes"] for one, other in zip(ours, theirs, strict=True))
        total, their_total = ours[0]["page_bytes"], theirs[0]["page_bytes"]
        ratios = (
            f"{each:.2f}" for each in (mean, total / their_total, ours[0]["page_cpu_ms"] / theirs[0]["page_cpu_ms"])
        )
        scores = (f"{fmean(each['score'] for each in own):.1f}" for own in (ours, theirs))
        kinds = ", ".join(f"{count} {kind}" for kind, count in Counter(each["format"] for each in ours).most_common())
        table.add_row(row, *ratios, *scores, f"{total / 1000:,.0f}", kinds)
    return table


def _avif_beside_webp(loads: dict[tuple[str, str], Load]) -> str:
    larger = [
        len(one) > len(other)
        for one, other in zip(loads[AS_AVIF, OURS].bodies, loads[AS_WEBP, OURS].bodies, strict=True)
    ]
    step = len(PHOTO_WIDTHS)
    counts = " and ".join(f"{sum(larger[at::step])} at {width:,} pixels" for at, width in enumerate(PHOTO_WIDTHS))
    return f"Of {len(larger) // step} photos, our AVIF is larger than our WebP for {counts}."
