"""How much of the labelled people and things `fill:auto` keeps, beside the centre and libvips's `attention`."""

import json
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import fmean
from typing import Any

from PIL import Image, ImageDraw, ImageOps
from rich.console import Console
from rich.table import Table

from bench import installed
from bench.labelled import Box, Label, labelled_photos
from bench.results import show, write_results
from worker.imaging.steps.resampling import covered
from worker.imaging.subject.focus import focus_of

OURS = "fill:auto"
CENTRE = "centre"
SHAPES = {"square": (400, 400), "3:1": (600, 200)}
KINDS: dict[str, Callable[[Label], Box | None]] = {
    "all boxes": lambda label: label.box,
    "people": lambda label: label.box if label.is_person else None,
    "heads": lambda label: label.head,
    "other things": lambda label: None if label.is_person else label.box,
}
# A box counts as whole if this much of it stays.
WHOLE = 0.9
SHEET_COLUMNS = 6
SHEET_ROWS = 4
TILE = 260


@dataclass(frozen=True)
class Case:
    """One photo and shape.

    `crops`: what each method keeps.
    """

    photo: Path
    labels: list[Label]
    shape: str
    crops: dict[str, Box]

    def kept(self, method: str, kind: str) -> list[float]:
        """Returns the share of each box's area that stays."""
        return [_share(box, self.crops[method]) for box in map(KINDS[kind], self.labels) if box]


def run(out: Path, folder: Path, *, quick: bool) -> None:
    photos = list(labelled_photos(folder, "val").items())[: 20 if quick else None]
    cases = [case for photo, labels in photos for case in _cases(photo, labels)]
    with tempfile.TemporaryDirectory() as scratch:
        _add_libvips(cases, Path(scratch))
    table, rows = _shares(cases)
    console = Console()
    show(console, out, "crops", [table])
    _worst(cases).save(sheet := out / "crops-worst.jpg")
    console.print(f"Written: {sheet}, {write_results(out, 'crops', rows, x='what', y='area_kept', by='method')}")


def _cases(photo: Path, labels: list[Label]) -> Iterator[Case]:
    with Image.open(photo) as image:
        for shape, size in SHAPES.items():
            crops = {CENTRE: covered(image.size, size), OURS: covered(image.size, size, focus_of([image], size))}
            yield Case(photo, [label for label in labels if not label.is_difficult], shape, crops)


def _add_libvips(cases: list[Case], scratch: Path) -> None:
    peer = installed.LIBVIPS
    if not peer.is_installed:
        return
    requests = []
    for case in cases:
        left, top, right, bottom = case.crops[CENTRE]
        requests.append([str(case.photo), round(right - left), round(bottom - top)])
    (scratch / "wanted").write_text(json.dumps(requests), encoding="utf-8")
    attention = replace(peer, command=[peer.command[0], str(installed.HERE / "vips_attention.py")])
    found = json.loads(installed.run(attention, scratch / "wanted"))
    for case, box in zip(cases, found["boxes"], strict=True):
        case.crops[f"libvips {found['version']} attention"] = box


def _share(box: Box, crop: Box) -> float:
    across, down = (
        max(0, min(box[at + 2], crop[at + 2]) - max(box[at], crop[at])) / (box[at + 2] - box[at]) for at in (0, 1)
    )
    return across * down


def _shares(cases: list[Case]) -> tuple[Table, list[dict[str, Any]]]:
    methods = sorted(cases[0].crops, key=lambda method: method == OURS)
    title = f"What crops of {len(cases) // len(SHAPES):,} photos keep, in %: of a box's area / of the boxes whole"
    table = Table("crop", "of", "boxes", *methods, title=title, title_justify="left")
    rows = []
    for shape in SHAPES:
        for kind in KINDS:
            cells = []
            for method in methods:
                if kept := [share for case in cases if case.shape == shape for share in case.kept(method, kind)]:
                    area = fmean(kept)
                    whole = fmean(share >= WHOLE for share in kept)
                    rows.append({"what": f"{shape}, {kind}", "method": method, "area_kept": area, "whole": whole})
                    cells.append(f"{100 * area:.1f} / {100 * whole:.1f}")
            table.add_row(shape, kind, f"{len(kept):,}", *cells)
    return table, rows


def _worst(cases: list[Case]) -> Image.Image:
    """Returns a contact sheet of the cases of each shape that lose most beside the centre.

    Labels are green, our crop is red.
    """

    def gain(case: Case) -> float:
        kind = "people" if any(label.is_person for label in case.labels) else "all boxes"
        return fmean(case.kept(OURS, kind) or [0]) - fmean(case.kept(CENTRE, kind) or [0])

    ranked = sorted(cases, key=gain)
    each = SHEET_COLUMNS * SHEET_ROWS // len(SHAPES)
    chosen = [case for shape in SHAPES for case in [case for case in ranked if case.shape == shape][:each]]
    sheet = Image.new("RGB", (SHEET_COLUMNS * TILE, SHEET_ROWS * TILE))
    for number, case in enumerate(chosen):
        with Image.open(case.photo) as image:
            tile = image.convert("RGB")
        draw = ImageDraw.Draw(tile)
        for label in case.labels:
            draw.rectangle(label.box, outline="lime", width=3)
        draw.rectangle(case.crops[OURS], outline="red", width=5)
        sheet.paste(
            ImageOps.contain(tile, (TILE - 4, TILE - 4)),
            (number % SHEET_COLUMNS * TILE, number // SHEET_COLUMNS * TILE),
        )
    return sheet
