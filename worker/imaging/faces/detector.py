"""Finds faces with Google's two BlazeFace networks.

The full-range detector proposes faces. The short-range detector then checks a close-up of each, largest first.
"""

from collections.abc import Iterator
from math import hypot
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image

from common.domain.steps.redact import search_tiles
from common.runtime.face_models import FILES
from worker.imaging.faces import Face
from worker.imaging.faces.tflite import Array, Model

FAR = "face_detection_full_range_sparse.tflite"
NEAR = "face_detection_short_range.tflite"
# For each grid of a detector's outputs: its cells a side, and the boxes in a cell. Source: MediaPipe's
# face_detection_*.pbtxt.
_GRIDS = {FAR: [(48, 1)], NEAR: [(16, 2), (8, 6)]}
# The minimum score of a proposal, of the mean of both detectors, and of the short-range detector alone.
# They were tuned on 150 photos. The labelled faces were from WIDER FACE, by Yang, Luo, Loy and Tang.
_PROPOSED = 0.3
_AGREED = 0.6
_ALONE = 0.8
# For hiding faces, a false alarm is better than a miss. This was tuned on 70 other photos of that set.
_POSSIBLE = 0.27
# In a close-up, a box with a lower score doesn't count.
_CONSIDERED = 0.1
# At most this many proposals get a close-up, for one face and for a group. That bounds the time.
_LOOKS = 3
_GROUP_LOOKS = 8
_MAX_GROUP = 100
# A close-up is this many faces wide.
_LOOK_WIDTH = 2.5
# Boxes with this intersection over union show the same face.
_SAME = 0.3
# The detectors' boxes lack the forehead, so the face's middle is higher by this share of the size.
_FOREHEAD = 0.06
# Each pixel that a network sees is the mean of this many, squared. So a large picture costs no more than a small one.
_SAMPLES = 4
# What lies under transparent parts. Both dark and light drawings show on it.
_BELOW = 128, 128, 128


class _Square(NamedTuple):
    """A square of the picture.

    Its centre and its side are in pixels.
    """

    x: float
    y: float
    size: float
    score: float = 0

    @property
    def face(self) -> Face:
        return Face(self.x, self.y - _FOREHEAD * self.size, self.size)


class Detector:
    """Holds both networks.

    Creating it reads their files; a search opens no file and imports nothing.
    """

    def __init__(self, folder: Path) -> None:
        self._models: dict[str, Model] = {}
        published = {file.name: file for file in FILES}
        for name in (FAR, NEAR):
            if not published[name].matches(data := (folder / name).read_bytes()):
                raise ValueError(f"{name} isn't the file that MediaPipe published.")
            self._models[name] = Model(data)
        self._anchors = {name: np.concatenate([_anchors(*grid) for grid in grids]) for name, grids in _GRIDS.items()}

    def largest(self, image: Image.Image) -> Face | None:
        """Returns the largest face in an upright picture."""
        face = next(
            (face for face in self._in_whole(FAR, image, _PROPOSED)[:_LOOKS] if self._is_confirmed(image, face)), None
        )
        # The full-range detector misses some close-ups.
        face = face or next(iter(self._in_whole(NEAR, image, _ALONE)), None)
        return face.face if face else None

    def group(self, image: Image.Image) -> list[Face]:
        """Returns the faces in an upright picture.

        In a crowd, the smaller ones count by the full-range detector's score alone.
        """
        proposed = self._in_whole(FAR, image, _PROPOSED)[:_MAX_GROUP]
        found = [face for face in proposed[:_GROUP_LOOKS] if self._is_confirmed(image, face)]
        found += [face for face in proposed[_GROUP_LOOKS:] if face.score >= _AGREED]
        return [each.face for each in found or self._in_whole(NEAR, image, _ALONE)[:_MAX_GROUP]]

    def possible(self, image: Image.Image) -> list[Face]:
        """Returns all that may be a face in an upright picture.

        It searches squares of several sizes.
        """
        tiles = [_Square(*tile) for tile in search_tiles(image.size)]
        found = [self._boxes(FAR, image, tile, _POSSIBLE) for tile in tiles]
        # The full-range detector misses some close-ups.
        found.append(self._boxes(NEAR, image, tiles[-1], _AGREED))
        return [each.face for each in _merged(np.concatenate(found))]

    def _in_whole(self, name: str, image: Image.Image, least: float) -> list[_Square]:
        """Returns the faces that a detector sees in the whole picture, the largest first."""
        whole = _Square(image.width / 2, image.height / 2, max(image.size))
        return sorted(self._faces(name, image, whole, least), key=lambda face: -face.size)

    def _is_confirmed(self, image: Image.Image, face: _Square) -> bool:
        close = self._faces(NEAR, image, face._replace(size=_LOOK_WIDTH * face.size), _CONSIDERED)
        second = max(
            (each.score for each in close if hypot(each.x - face.x, each.y - face.y) < face.size / 2), default=0
        )
        return (face.score + second) / 2 >= _AGREED

    def _faces(self, name: str, image: Image.Image, area: _Square, least: float) -> Iterator[_Square]:
        """Yields the faces that a detector sees in an area with at least that score.

        Overlapping boxes give their mean.
        """
        return _merged(self._boxes(name, image, area, least))

    def _boxes(self, name: str, image: Image.Image, area: _Square, least: float) -> Array:
        """Returns a row for each box with at least that score: its middle, its side and its score."""
        model = self._models[name]
        corner = (area.x - area.size / 2, area.y - area.size / 2)
        pixels = np.asarray(_cut(image, *corner, area.size, model.side), np.float32)
        if (pixels == pixels[0, 0]).all():
            return np.empty((0, 4))
        boxes, logits = model(pixels / 127.5 - 1)
        scores = (1 + np.tanh(logits[:, 0] / 2)) / 2
        middles = (self._anchors[name] + boxes[:, :2] / model.side) * area.size + corner
        found = np.column_stack([middles, boxes[:, 2:4].mean(1) / model.side * area.size, scores])
        kept: Array = found[(scores >= least) & (found[:, 2] >= 1)]
        return kept


def _merged(found: Array) -> Iterator[_Square]:
    """Yields the mean of each group of overlapping boxes, with its best score."""
    while len(found):
        best = found[found[:, 3].argmax()]
        starts = found[:, :2] - found[:, 2:3] / 2
        ends = found[:, :2] + found[:, 2:3] / 2
        sides = np.minimum(ends, best[:2] + best[2] / 2) - np.maximum(starts, best[:2] - best[2] / 2)
        shared = np.maximum(sides, 0).prod(1)
        same = shared > _SAME * (found[:, 2] ** 2 + best[2] ** 2 - shared)
        x, y, size = (found[same, 3] @ found[same, :3] / found[same, 3].sum()).tolist()
        yield _Square(x, y, size, float(best[3]))
        found = found[~same]


def _anchors(cells: int, boxes: int) -> Array:
    """Returns the middle of the cell for each box of a grid, as fractions of the side."""
    return ((np.indices((cells, cells))[::-1].reshape(2, -1).T + 0.5) / cells).repeat(boxes, 0)


def _cut(image: Image.Image, left: float, top: float, width: float, side: int) -> Image.Image:
    """Returns a square of the picture in RGB, with `side` pixels a side.

    Black lies around the picture.
    """
    square = Image.new("RGB" if image.mode != "L" else "L", (_SAMPLES * side,) * 2)
    scale = square.width / width
    # `resize` can't leave the picture.
    box = max(left, 0), max(top, 0), min(left + width, image.width), min(top + width, image.height)
    x, y, right, bottom = (round((edge - start) * scale) for edge, start in zip(box, (left, top) * 2, strict=True))
    if right > x and bottom > y:
        part = image.resize((right - x, bottom - y), Image.Resampling.NEAREST, box)
        if part.mode in ("LA", "RGBA"):
            # The gray ends where the picture does, so that an opaque alpha channel changes nothing.
            square.paste(_BELOW, (x, y, right, bottom))
            square.paste(part.convert("RGB"), (x, y), part.getchannel("A"))
        else:
            square.paste(part, (x, y))
    return square.reduce(_SAMPLES).convert("RGB")
