"""How often `fill:face` finds the face that people labelled, how often it zooms in on something else, and what that costs."""

import json
import os
import random
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from itertools import islice
from math import hypot, sqrt
from multiprocessing import get_context
from pathlib import Path
from statistics import fmean, median

from PIL import Image, ImageDraw
from rich.console import Console
from rich.table import Table

from bench.results import show, write_results
from common.config.settings import Settings
from common.formats import Limits
from worker.imaging import faces
from worker.imaging.faces import Face
from worker.imaging.rendering import render_file
from worker.pool.render_process import keep_freed_memory

# A photo and its labelled faces.
Photo = tuple[Path, list[Face]]

WIDER_LABELS = "wider_face_val_bbx_gt.txt"
PORTRAITS, DISTANT, NOBODY = "portraits", "distant faces", "without people"
# The least share of a photo's height that its largest face has.
HEIGHTS = {PORTRAITS: 0.12, DISTANT: 0.04}
# In shuffled order, the photos before these served to tune the detector's thresholds.
MEASURED = {PORTRAITS: slice(80, 580), DISTANT: slice(30, 130), NOBODY: slice(40, None)}
# A face with this share of the largest one's size counts as the largest too.
TIE = 0.8
COLUMNS, ROWS, TILE = 6, 5, 200
AVATAR = f"resize:{TILE}x{TILE}:fill:face|corners:9999|background:ffffff|format:png"


def run(out: Path, wider: Path, coco: list[Path], *, quick: bool) -> None:
    # A render has one thread. This process may have started numpy's threads already, and they would count as CPU time.
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        process.submit(_measure, out, wider, coco, quick=quick).result()


def _measure(out: Path, wider: Path, coco: list[Path], *, quick: bool) -> None:
    keep_freed_memory()
    faces.load(Settings().models_dir)
    every = _with_faces(wider) | {NOBODY: _without_people(coco)}
    photos = {kind: every[kind][part][: 10 if quick else None] for kind, part in MEASURED.items()}
    out.mkdir(parents=True, exist_ok=True)
    _sheet(photos[PORTRAITS], out).save(sheet := out / "faces.png")
    table, rows = Table("photos", "count", "right face", "wrong zoom", "no zoom", "CPU ms, median"), []
    for kind, chosen in photos.items():
        if not chosen:
            continue
        outcomes, times = zip(*map(_searched, chosen), strict=True)
        shares = {name: fmean(each == name for each in outcomes) for name in ("right", "wrong", "none")}
        rows.append({"photos": kind, "method": "fill:face", "count": len(chosen), "ms": median(times)} | shares)
        table.add_row(kind, str(len(chosen)), *(f"{100 * share:.1f} %" for share in shares.values()), f"{median(times):.0f}")
    console = Console()
    show(console, out, "faces", [table])
    console.print(f"Written: {sheet}, {write_results(out, 'faces', rows, x='photos', y='right', by='method')}")


def _searched(photo: Photo) -> tuple[str, float]:
    """Returns whether the detector finds the right face, a wrong one or none, and its CPU milliseconds."""
    path, labelled = photo
    with Image.open(path) as file:
        image = file.convert("RGB")
    began = time.process_time()
    found = faces.largest_face(image)
    milliseconds = 1000 * (time.process_time() - began)
    if found is None:
        return "none", milliseconds
    largest = [face for face in labelled if face.size >= TIE * max(each.size for each in labelled)]
    is_right = any(
        hypot(found.x - face.x, found.y - face.y) <= face.size / 4 and 1 / 1.5 <= found.size / face.size <= 1.5 for face in largest
    )
    return "right" if is_right else "wrong", milliseconds


def _with_faces(folder: Path) -> dict[str, list[Photo]]:
    """Returns WIDER FACE's photos by kind, shuffled. Its list has a path, a count, and a line with x, y, w and h for each face."""
    lines, listed = iter((folder / WIDER_LABELS).read_text(encoding="utf-8").splitlines()), []
    for name in lines:
        boxes = [[int(number) for number in line.split()[:4]] for line in islice(lines, max(1, int(next(lines))))]
        listed.append((folder / "WIDER_val/images" / name, boxes))
    random.Random(0).shuffle(listed)  # noqa: S311
    photos: dict[str, list[Photo]] = {kind: [] for kind in HEIGHTS}
    for path, boxes in listed:
        with Image.open(path) as image:
            share = max(boxes, key=lambda box: box[2] * box[3])[3] / image.height
        if kind := next((kind for kind, least in HEIGHTS.items() if share >= least), None):
            photos[kind].append((path, [Face(x + w / 2, y + h / 2, sqrt(abs(w * h))) for x, y, w, h in boxes]))
    return photos


def _without_people(folders: list[Path]) -> list[Photo]:
    found = {path.name: path for folder in folders for path in _empty_photos(folder) if path.exists()}
    return [(found[name], []) for name in random.Random(0).sample(sorted(found), len(found))]  # noqa: S311


def _empty_photos(folder: Path) -> Iterator[Path]:
    """Yields COCO's photos without a labelled person. The labels are in COCO's own layout, or in that of YOLO."""
    for path in folder.glob("annotations/instances_*.json"):
        labels = json.loads(path.read_text(encoding="utf-8"))
        people = {each["image_id"] for each in labels["annotations"] if each["category_id"] == 1}
        half = folder / path.stem.removeprefix("instances_")
        yield from (half / each["file_name"] for each in labels["images"] if each["id"] not in people)
    for path in folder.glob("object_detection/labels/*/*.txt"):
        if not any(line.startswith("0 ") for line in path.read_text(encoding="utf-8").splitlines()):
            yield folder / "images" / path.parent.name / f"{path.stem}.jpg"


def _sheet(photos: list[Photo], out: Path) -> Image.Image:
    """Returns the avatars of the first photos, as the service renders them, each with its outcome."""
    sheet, target = Image.new("RGB", (COLUMNS * TILE, ROWS * TILE), "white"), out / "avatar.png"
    for number, photo in enumerate(photos[: COLUMNS * ROWS]):
        render_file(photo[0], target, AVATAR, Limits())
        corner = number % COLUMNS * TILE, number // COLUMNS * TILE
        with Image.open(target) as avatar:
            sheet.paste(avatar, corner)
        target.unlink()
        ImageDraw.Draw(sheet).text(corner, _searched(photo)[0], "black")
    return sheet
