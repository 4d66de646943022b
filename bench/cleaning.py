"""How many SVG files look the same in Chromium after cleaning, pixel by pixel."""

import base64
import io
from pathlib import Path
from typing import Any

import numpy as np
from PIL import Image
from playwright.sync_api import Page
from rich.console import Console
from rich.table import Table

from bench.results import show, write_results
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits
from tests.browser.conftest import started_browser
from worker.imaging.decoding.damage import Damaged
from worker.imaging.svg.cleaning import cleaned

SIDE, COLUMNS, ROWS = 256, 8, 5
# Both white and black drawings show on it.
BACKGROUND = "#90b0a0"


def run(out: Path, folders: list[Path]) -> None:
    console, batch = Console(), COLUMNS * ROWS
    files = [(folder.resolve().name, path) for folder in folders for path in sorted(folder.rglob("*.svg")) if path.is_file()]
    rows: list[dict[str, Any]] = []
    (out / "cleaning").mkdir(parents=True, exist_ok=True)
    with started_browser() as browser:
        page = browser.new_page(viewport={"width": COLUMNS * SIDE, "height": ROWS * SIDE}, offline=True)
        for first in range(0, len(files), batch):
            rows += _compare(page, files[first : first + batch], out / "cleaning")
        version = browser.version
    for row in rows:
        if row["refusal"] or row["pixels"]:
            console.print(f"{row['file']}: {row['refusal'] or str(row['pixels']) + ' pixels differ'}", markup=False, soft_wrap=True)
    show(console, out, "cleaning", [_table(rows), f"Chromium {version}."])
    console.print(write_results(out, "cleaning", rows, x="file", y="pixels", by="folder"))


def _cleaned(original: bytes) -> tuple[bytes, str]:
    """Returns the cleaned file, or why there is none."""
    try:
        return cleaned(original, Limits()), ""
    except (TooLarge, UnsupportedMedia) as error:
        return b"", error.detail
    except Damaged:
        return b"", "A picture in the SVG is damaged."


def _compare(page: Page, files: list[tuple[str, Path]], differing: Path) -> list[dict[str, Any]]:
    """Returns how many pixels of each file differ. Saves both pictures of those that do."""
    originals = [path.read_bytes() for _, path in files]
    results, refusals = zip(*map(_cleaned, originals), strict=True)
    rows = []
    for (folder, path), refusal, before, after in zip(
        files, refusals, _in_chromium(page, originals), _in_chromium(page, list(results)), strict=True
    ):
        pixels = 0 if refusal else int((np.asarray(before) != np.asarray(after)).any(axis=2).sum())
        rows.append({"file": str(path), "folder": folder, "pixels": pixels, "refusal": refusal})
        if pixels:
            Image.fromarray(np.hstack([np.asarray(before), np.asarray(after)])).save(
                differing / f"{folder}-{path.parent.name}-{path.stem}.png"
            )
    return rows


def _in_chromium(page: Page, files: list[bytes]) -> list[Image.Image]:
    """Shows each file in an `<img>`, all on one page, and cuts up the screenshot."""
    corners = [(number % COLUMNS * SIDE, number // COLUMNS * SIDE) for number in range(len(files))]
    tags = [
        f'<img style="position:absolute;left:{x}px;top:{y}px" width="{SIDE}" height="{SIDE}" '
        f'src="data:image/svg+xml;base64,{base64.b64encode(content).decode()}">'
        for content, (x, y) in zip(files, corners, strict=True)
    ]
    page.set_content(f'<body style="background:{BACKGROUND}">{"".join(tags)}', timeout=0)
    sheet = Image.open(io.BytesIO(page.screenshot(timeout=0))).convert("RGB")
    return [sheet.crop((x, y, x + SIDE, y + SIDE)) for x, y in corners]


def _table(rows: list[dict[str, Any]]) -> Table:
    table = Table("", "files", "the same", "changed", "refused", title="Cleaned files in Chromium")
    for folder in dict.fromkeys(row["folder"] for row in rows):
        members = [row for row in rows if row["folder"] == folder]
        changed, refused = (sum(bool(row[column]) for row in members) for column in ("pixels", "refusal"))
        table.add_row(folder, *map(str, (len(members), len(members) - changed - refused, changed, refused)))
    return table
