"""Which share of people's faces `redact:faces` hides, and what it costs.

bench/README.md has the method.
"""

import random
import statistics
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image
from rich.console import Console
from rich.table import Column, Table

from bench.results import show, write_results
from common.config.settings import Settings
from worker.imaging import faces
from worker.imaging.steps.redaction import heads_in

# The threshold was tuned on the first photos.
TUNED_ON = 70
SCENE = 4000, 3000
LEAST_HEIGHTS = 32, 64
# A face counts as hidden if this much of its labelled box is.
HIDDEN = 0.8


class Label(NamedTuple):
    """A face's box.

    `is_clear`: the set's makers marked it as neither blurred, covered nor turned away.
    """

    x: int
    y: int
    width: int
    height: int
    is_clear: bool


Photo = tuple[Image.Image, list[Label]]


def run(out: Path, folder: Path, *, quick: bool) -> None:
    faces.load(Settings().models_dir)
    photos = _photos(folder)
    (singles, scenes) = (3, 1) if quick else (100, 12)
    heights = [f"{kind}from {least} px" for kind in ("", "clear, ") for least in LEAST_HEIGHTS]
    columns = ("faces from 32 px", *heights, "false alarms a picture", "CPU seconds")
    table = Table("pictures", *(Column(each, justify="right") for each in columns), title="Faces that are hidden, in %")
    rows = []
    for name, pictures in (
        (f"{singles} photos, 1024 px wide", (next(photos) for _ in range(singles))),
        (f"{scenes} scenes of 12 MP", (_scene(photos) for _ in range(scenes))),
    ):
        outcomes, alarms, seconds = zip(*map(_searched, pictures), strict=True)
        labelled = [each for outcome in outcomes for each in outcome if each[0].height >= LEAST_HEIGHTS[0]]
        shares = [
            statistics.fmean(
                [found for face, found in labelled if face.height >= least and face.is_clear >= is_clear] or [0]
            )
            for is_clear in (False, True)
            for least in LEAST_HEIGHTS
        ]
        costs = f"{statistics.fmean(alarms):.1f}", f"{statistics.median(seconds):.1f}"
        table.add_row(name, str(len(labelled)), *(f"{100 * share:.0f}" for share in shares), *costs)
        rows += [
            {"pictures": name, "faces": kind, "hidden": share} for kind, share in zip(heights, shares, strict=True)
        ]
    show(console := Console(), out, "redaction", [table])
    console.print(f"Written: {write_results(out, 'redaction', rows, x='faces', y='hidden', by='pictures')}")


def _photos(folder: Path) -> Iterator[Photo]:
    """Each line of a face has its box, then its blur, expression, illumination, invalidity, occlusion and pose."""
    lines = iter((folder / "wider_face_val_bbx_gt.txt").read_text().splitlines())
    labelled = []
    for name in lines:
        rows = [[*map(int, next(lines).split())] for _ in range(int(next(lines)))]
        labelled.append(
            (
                name,
                [Label(row[0], row[1], row[2], row[3], not (row[4] or row[8] or row[9])) for row in rows if not row[7]],
            )
        )
    random.Random(0).shuffle(labelled)  # noqa: S311 - the same order in every run
    for name, labels in labelled[TUNED_ON:]:
        with Image.open(folder / "WIDER_val/images" / name) as image:
            yield image.convert("RGB"), labels


def _scene(photos: Iterator[Photo]) -> Photo:
    """Lays photos side by side, in their own size.

    Faces that the scene's edge cuts are left out.
    """
    scene = Image.new("RGB", SCENE)
    all_labels = []
    for x in range(0, SCENE[0], 1024):
        y = 0
        while y < SCENE[1]:
            image, labels = next(photos)
            scene.paste(image, (x, y))
            all_labels += [each._replace(x=x + each.x, y=y + each.y) for each in labels]
            y += image.height
    return scene, [each for each in all_labels if each.x + each.width <= SCENE[0] and each.y + each.height <= SCENE[1]]


def _searched(photo: Photo) -> tuple[list[tuple[Label, bool]], int, float]:
    """Returns each face with whether it is hidden, the number of areas without a face, and the search's CPU seconds."""
    (image, labels), began = photo, time.process_time()
    areas = heads_in(image)
    seconds = time.process_time() - began
    hidden, labelled = np.zeros((2, image.height, image.width), bool)
    for label in labels:
        labelled[_cut(*label[:4])] = True
    cuts = [_cut(area.x, area.y, area.width, area.height) for area in areas]
    for cut in cuts:
        hidden[cut] = True
    outcomes = [(label, hidden[_cut(*label[:4])].sum() >= HIDDEN * label.width * label.height) for label in labels]
    return outcomes, sum(not labelled[cut].any() for cut in cuts), seconds


def _cut(x: int, y: int, width: int, height: int) -> tuple[slice, slice]:
    return slice(max(y, 0), max(y + height, 0)), slice(max(x, 0), max(x + width, 0))
