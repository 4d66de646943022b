"""Reads photos with labelled boxes from a folder in the layout of PASCAL VOC."""

from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

Box = tuple[float, float, float, float]
"""Left, top, right and bottom, in pixels."""


@dataclass(frozen=True)
class Label:
    """An object that is marked in a photo.

    `is_difficult`: the set's makers found it hard to recognize, and don't count it. Only some people have a labelled
    `head`.
    """

    box: Box
    is_person: bool
    is_difficult: bool
    head: Box | None


def labelled_photos(folder: Path, half: str) -> dict[Path, list[Label]]:
    """Returns the photos of one half of the set, with their labels.

    `half`: train or val, as the set's makers split it.
    """
    names = (folder / f"ImageSets/Main/{half}.txt").read_text(encoding="utf-8").split()
    return {folder / f"JPEGImages/{name}.jpg": _labels(folder / f"Annotations/{name}.xml") for name in names}


def _labels(path: Path) -> list[Label]:
    return [
        Label(
            box=_box(each),
            is_person=each.findtext("name") == "person",
            is_difficult=each.findtext("difficult") == "1",
            head=next(map(_box, each.findall("part[name='head']")), None),
        )
        for each in ElementTree.parse(path).findall("object")  # noqa: S314 - the developer's own files
    ]


def _box(element: ElementTree.Element) -> Box:
    left, top, right, bottom = (
        float(element.findtext(f"bndbox/{side}", "")) for side in ("xmin", "ymin", "xmax", "ymax")
    )
    return left - 1, top - 1, right, bottom  # the set counts from 1
