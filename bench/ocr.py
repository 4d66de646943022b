"""Which share of a page's words Tesseract reads, before and after the steps for OCR.

bench/README.md has the method.
"""

import os
import random
import subprocess
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Column, Table

from bench.ocr_pages import FONTS, POINTS, Page, printed_page, save_fax, save_photo, save_scan
from bench.rendering import render_file
from bench.results import show, write_rows
from common.domain.processings.processing import parse
from common.formats import Limits

STEPS = "grayscale|dpi:200|whiten|format:png"
KINDS = {"a standard fax": save_fax, "a page in a shadow": save_photo, "a clean scan": save_scan}


def run(out: Path, steps: str, page_count: int, seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 - the same pages in every run
    words = 0
    before: Counter[str] = Counter()
    after: Counter[str] = Counter()
    with TemporaryDirectory() as folder:
        original = Path(folder, "original")
        result = Path(folder, "result")
        for number in range(page_count):
            page = printed_page(chance, FONTS[number % len(FONTS)], POINTS[number % len(POINTS)])
            words += len(page.words)
            for kind, save in KINDS.items():
                save(page.image, original, chance)
                render_file(original, result, parse(steps).canonical, Limits())
                before[kind] += _words_read(original, page)
                after[kind] += _words_read(result, page)

    columns = (Column(each, justify="right") for each in ("the original", "after the steps"))
    table = Table("page", *columns, title=f"Words that Tesseract reads, in % of {words:,}")
    for kind in KINDS:
        table.add_row(kind, f"{100 * before[kind] / words:.1f}", f"{100 * after[kind] / words:.1f}")
    rows = [
        {"page": kind, "steps": steps, "words": words, "before": before[kind], "after": after[kind]} for kind in KINDS
    ]
    console = Console()
    show(console, out, "ocr", [table])
    console.print(f"Written: {write_rows(out, 'ocr', rows)}")


def _words_read(file: Path, page: Page) -> int:
    """Counts the page's words that Tesseract spells exactly, in any order."""
    found = subprocess.run(
        ["tesseract", file, "stdout"],
        env=os.environ | {"OMP_THREAD_LIMIT": "1"},
        capture_output=True,
        check=True,
        text=True,
    )
    return (Counter(found.stdout.split()) & Counter(page.words)).total()
