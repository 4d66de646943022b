"""The header check and the worker's decoders see the same picture.

They read the same headers, each in their own way.
"""

import random
from pathlib import Path

import pytest

from common.domain.processings import processing
from common.errors import PictureRefused, TooLarge, UnsupportedMedia
from common.formats import Limits
from common.formats.check_upload import inspect
from common.formats.header import Header
from tests.support.files.mutations import mutated
from tests.support.files.seeds import seeds
from worker.imaging.decoding import damage_is_refused
from worker.imaging.opening import open_picture

DATA = Path(__file__).parents[2] / "data"
# Small enough that decoding what passes takes no time.
LIMITS = Limits(pixels=200_000, frames=20, total_pixels=800_000)
# Such a processing that the whole of every frame is decoded.
WHOLE = processing.parse("rotate:180|format:png")
MUTATED = 150
_FILES = [
    path for folder in ("pictures", "inspection") for path in sorted((DATA / folder).iterdir()) if path.suffix != ".md"
]
Seen = tuple[tuple[int, int], int]
"""The upright picture's size, and how many frames."""


def _by_gateway(path: Path) -> Seen | None:
    try:
        found = inspect(path, LIMITS)
    except UnsupportedMedia, TooLarge:
        return None
    return found.upright_size, found.frames


def _by_worker(content: bytes) -> Seen | None:
    try:
        with damage_is_refused():
            header, frames = open_picture(content, WHOLE, LIMITS)
            return header.upright_size, sum(1 for _ in frames)
    except PictureRefused, MemoryError:
        return None


@pytest.mark.slow
def test_of_what_other_programs_made_the_same_is_taken() -> None:
    assert {path.name: _by_gateway(path) for path in _FILES} == {
        path.name: _by_worker(path.read_bytes()) for path in _FILES
    }


def test_the_gateway_keeps_nothing_that_only_decoders_need() -> None:
    """A hundred uploads of a caller may wait with it, and a list of strips or a colour profile can take megabytes."""
    assert {type(inspect(path, LIMITS)) for path in _FILES if _by_gateway(path)} == {Header}


@pytest.mark.slow
def test_of_what_is_broken_the_same_is_seen(tmp_path: Path) -> None:
    # given
    dice = random.Random(5)
    whole = seeds()
    path = tmp_path / "upload"
    seen_by_both = 0
    differences = []

    # when
    for number in range(MUTATED):
        content = mutated(dice.choice(whole), dice, whole)
        path.write_bytes(content)
        ours = _by_gateway(path)
        if ours and (theirs := _by_worker(content)):
            seen_by_both += 1
            differences += [(number, ours, theirs)] if ours != theirs else []

    # then
    assert differences == []
    assert seen_by_both > MUTATED // 10
