"""The CPU time of every page of a PDF and of a fax as gray PNG, beside `pdftoppm` and `vips`.

Ours is that of a gateway and two workers with their render processes, from the upload until the image is completed.
The services' time is counted apart, because the others write files and need none.

`vips` loads the whole fax as one picture, and cuts it into pages. So it starts only once, as `pdftoppm` does.
The fax has the fine resolution, whose pixels are nearly square.
"""

import io
import random
import resource
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
from PIL import Image, ImageDraw, ImageFont
from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.results import show, write_rows
from bench.running import Running, running
from bench.services import server_processes
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.files.pdf_files import pdf

LINES = 50
FAX_SIZE = (1728, 2292)
FAX_DPI = (204, 196)
# Drawing a fax's text is slow, so its pages repeat after so many.
DIFFERENT_FAX_PAGES = 5
WARM_UP_PAGES = 9
MAX_FILE_BYTES = 200_000_000
_WORDS = ("claim", "policy", "the", "insured", "vehicle", "of", "damage", "was", "reported", "on", "March", "4,120.50")


@dataclass(frozen=True, slots=True)
class _Case:
    name: str
    filename: str
    make: Callable[[int], bytes]
    processing: str
    rival: str


def _lines(seed: int) -> list[str]:
    words = random.Random(seed)  # noqa: S311 - only makes up a text
    return [" ".join(words.choices(_WORDS, k=14)) for _ in range(LINES)]


def make_pdf(pages: int) -> bytes:
    entries = "/Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Resources <</Font <</F 3 0 R>> >>"
    texts = ("".join(f"({line}) ' " for line in _lines(number)) for number in range(pages))
    contents = [(entries, f"BT /F 11 Tf 14 TL 56 790 Td {text}ET") for text in texts]
    font = "<</Type /Font /Subtype /Type1 /BaseFont /Helvetica>>"
    content: bytes = pdf(*contents, objects=[font])  # type: ignore[no-untyped-call]  # tests have no annotations
    return content


def make_fax(pages: int) -> bytes:
    font = ImageFont.load_default(30)
    sheets = [Image.new("1", FAX_SIZE, 1) for _ in range(DIFFERENT_FAX_PAGES)]
    for number, sheet in enumerate(sheets):
        ImageDraw.Draw(sheet).multiline_text((150, 150), "\n".join(_lines(number)), 0, font, spacing=10)
    first, *others = (sheets[number % len(sheets)].copy() for number in range(pages))
    file = io.BytesIO()
    first.save(file, "TIFF", compression="group4", dpi=FAX_DPI, save_all=True, append_images=others)
    return file.getvalue()


CASES = (
    _Case(
        "PDF at 200 dpi",
        "a.pdf",
        make_pdf,
        "page:all|dpi:200|grayscale|format:png",
        "pdftoppm -r 200 -gray -png a.pdf page",
    ),
    _Case(
        "fax",
        "a.tif",
        make_fax,
        "page:all|grayscale|format:png",
        f"vips dzsave a.tif[n=-1,access=sequential] page --depth one --overlap 0 --suffix .png "
        f"--tile-size {FAX_SIZE[1]}",
    ),
)


def run(out: Path, pages: int, max_pdftoppm_pages: int) -> None:
    console = Console(width=140)
    rows = []
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), workers=2, worker_processes=1, max_upload_bytes=MAX_FILE_BYTES) as system,
    ):
        for case in CASES:
            _ours(system, case, case.make(WARM_UP_PAGES))
            for count in (pages // 10, pages):
                is_alone = case.rival.startswith("pdftoppm") and count > max_pdftoppm_pages
                rows.append(_compare(system, case, count, is_alone=is_alone))
                console.print(rows[-1])

    titles = ("pages", "theirs", "ours", "ours ÷ theirs", "our services", "the busier worker's share")
    table = Table("document", "beside", *(Column(title, justify="right") for title in titles), title="CPU seconds")
    for row in rows:
        seconds = (
            f"{row[key]:.2f}" if key in row else "not run"
            for key in ("their_seconds", "seconds", "ratio", "service_seconds")
        )
        table.add_row(row["document"], row["rival"], str(row["pages"]), *seconds, f"{row['busier_share']:.0%}")
    show(console, out, "pages", [table])
    console.print(f"Written: {write_rows(out, 'pages', rows)}")


def _compare(system: Running, case: _Case, pages: int, *, is_alone: bool) -> dict[str, Any]:
    content = case.make(pages)
    ours = _ours(system, case, content)
    row = {"document": case.name, "rival": case.rival.split()[0], "pages": pages} | ours
    if is_alone:
        return row
    theirs = _theirs(case, content, pages)
    return row | {"their_seconds": theirs, "ratio": ours["seconds"] / theirs}


def _theirs(case: _Case, content: bytes, pages: int) -> float:
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        folder = Path(name)
        (folder / case.filename).write_bytes(content)
        before = _children_seconds()
        subprocess.run(case.rival.split(), cwd=folder, check=True)
        seconds = _children_seconds() - before
        if len(list(folder.rglob("*.png"))) != pages:
            raise RuntimeError(f"`{case.rival}` didn't write {pages} pages")
        return seconds


def _ours(system: Running, case: _Case, content: bytes) -> dict[str, float]:
    headers = system.as_user() | {"Prefer": "wait=30"}
    groups = [
        list(server_processes(system.settings).values()),
        [system.gateways[0].pid],
        *([worker.pid] for worker in system.workers),
    ]
    before = [processes.cpu_seconds(*group) for group in groups]
    with httpx.Client(base_url=system.gateway_url, headers=headers, mounts=DIRECT, timeout=60) as http:
        upload = http.post(IMAGES, files={"file": (case.filename, content)}, data={"processing": case.processing})
        state = upload.raise_for_status().json()
        while state["status"] not in ("completed", "failed"):
            state = http.get(f"{IMAGES}/{state['id']}/status").raise_for_status().json()
    if state["error"]:
        raise RuntimeError(f"the {case.name} has failed: {state['error']}")

    used = (processes.cpu_seconds(*group) - earlier for group, earlier in zip(groups, before, strict=True))
    services, gateway, *workers = used
    return {"seconds": gateway + sum(workers), "service_seconds": services, "busier_share": max(workers) / sum(workers)}


def _children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
