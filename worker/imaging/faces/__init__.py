"""Finds faces, to crop around them or to hide them.

Importing this package costs nothing: `load` imports the detector.
"""

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from PIL import Image

if TYPE_CHECKING:
    from worker.imaging.faces.detector import Detector


class Face(NamedTuple):
    """A face's centre and the side of its square, in pixels."""

    x: float
    y: float
    size: float


_detector: Detector | None = None


def load(folder: Path) -> None:
    """Reads the detector's files.

    The fork server calls this, because a render can't open files.

    Raises OSError if a file can't be read, and ValueError if it isn't the published one.
    """
    from worker.imaging.faces.detector import Detector

    global _detector
    _detector = Detector(folder)


def largest_face(image: Image.Image) -> Face | None:
    """Returns the largest face in an upright picture of mode L, LA, RGB or RGBA.

    Call `load` first.
    """
    return _loaded().largest(image)


def all_faces(image: Image.Image) -> list[Face]:
    """Returns the faces in such a picture, at most 100.

    Call `load` first.
    """
    return _loaded().group(image)


def possible_faces(image: Image.Image) -> list[Face]:
    """Returns all that may be a face in such a picture, also small ones.

    It takes up to seconds. Call `load` first.
    """
    return _loaded().possible(image)


def _loaded() -> Detector:
    if _detector is None:
        raise RuntimeError("The face detector isn't loaded. `image-processor models install` installs its files.")
    return _detector
