"""Runs one seed: an operation, then every way out, and so on."""

import time
from collections.abc import Collection
from contextlib import suppress
from enum import StrEnum
from random import Random
from typing import NamedTuple

from tests.support.leaks.model import Marker
from tests.support.leaks.operations import NotPossible, Steps
from tests.support.leaks.pictures import Photo, photo_in_colour, photo_in_file
from tests.support.leaks.plots import Plot, plot_of
from tests.support.leaks.scene import Scene
from tests.support.leaks.service import CACHED_SECONDS
from tests.support.leaks.ways_out import WAYS_OUT, Visit
from tests.support.leaks.witness import Intent, Place, Sightings, Witness
from tests.support.running.stack import Stack

# If a judge objects, the stranger looks again after each of these pauses, because a job may be about to end.
PAUSES_SECONDS = (0.1, 0.4, 1.5)


class Judge(StrEnum):
    MODEL = "model"
    WITNESS = "witness"


class _Found(NamedTuple):
    marker: Marker
    photo: Photo | None = None
    refusal: str = ""


def search(stack: Stack, seed: int, judges: Collection[Judge] = tuple(Judge)) -> None:
    """Raises AssertionError with the seed, every finding of the judges, and the owner's operations."""
    rng = Random(seed)
    plot = plot_of(seed, rng, can_add_accounts=stack.is_one_process)
    scene = Scene(stack, rng, key_count=plot.key_count, extension=plot.extension)
    trial = _Trial(scene, judges)
    try:
        for step, intent in enumerate(_play(scene, plot)):
            trial.judge(step, intent)
    except AssertionError as error:
        trial.findings.append(str(error))
    if trial.findings:
        findings = scene.shortened("\n".join(trial.findings))
        story = scene.shortened("\n".join(scene.history))
        raise AssertionError(f"seed {seed}:\n{findings}\n\nThe marker is at {scene.area}. The owner did this:\n{story}")


def _play(scene: Scene, plot: Plot) -> Steps:
    yield Intent()
    yield from scene.rng.choice(plot.openings)(scene)
    done = 0
    while done < plot.length:
        [chosen] = scene.rng.choices(list(plot.operations), list(plot.operations.values()))
        with suppress(NotPossible):
            yield from chosen(scene)
            done += 1


class _Trial:
    """Lets the stranger look after each step, and collects what the judges find."""

    def __init__(self, scene: Scene, judges: Collection[Judge]) -> None:
        self.findings: list[str] = []
        self._scene = scene
        self._judges = judges
        self._witness = Witness()
        self._forgotten_at = 0.0

    def judge(self, step: int, intent: Intent) -> None:
        """Raises AssertionError if the model objects, because it can't follow the service from there."""
        visits = [visit for way_out in WAYS_OUT for visit in way_out(self._scene)]
        until_forgotten = max(0, self._forgotten_at - time.monotonic())
        for pause in (until_forgotten, *PAUSES_SECONDS):
            time.sleep(pause)
            found = {url: _fetch(self._scene, url) for url in dict.fromkeys(visit.url for visit in visits)}
            sightings = _sightings(visits, found)
            by_model = _mismatches(visits, found) if Judge.MODEL in self._judges else []
            by_witness = list(self._witness.findings(intent, sightings)) if Judge.WITNESS in self._judges else []
            if not by_model and not by_witness:
                break
        self._forgotten_at = time.monotonic() + CACHED_SECONDS
        self._witness.remember(step, intent, sightings)
        self._scene.note(f"-- step {step}")
        self.findings += [f"step {step}, witness: {each}" for each in by_witness]
        if by_model:
            raise AssertionError("\n".join(f"step {step}, model: {each}" for each in by_model))


def _mismatches(visits: list[Visit], found: dict[str, _Found]) -> list[str]:
    return [
        f"expected {visit.expected.name}, but found {found[visit.url].marker.name} at {visit.url} "
        f"{found[visit.url].refusal}"
        for visit in visits
        if found[visit.url].marker not in visit.expected
    ]


def _sightings(visits: list[Visit], found: dict[str, _Found]) -> Sightings:
    sightings: dict[Place, set[Photo]] = {}
    for visit in visits:
        photos = sightings.setdefault(visit.place, set())
        if photo := found[visit.url].photo:
            photos.add(photo)
    return sightings


def _fetch(scene: Scene, url: str) -> _Found:
    """Looks at the body whatever the status is, because a fallback is a picture too."""
    is_owners = url.startswith("/api/")
    response = scene.request("GET", url.removeprefix("/api/v1/")) if is_owners else scene.stack.http.get(url)
    assert response.status_code < 500, f"{url}: {response.text}"
    if response.headers.get("content-type", "").startswith(("image/", "application/pdf")):
        photo = photo_in_file(response.content)
    elif response.is_success and (placeholder := response.json()["placeholder"]):
        photo = photo_in_colour(placeholder["color"])
    else:
        return _Found(Marker.ABSENT, refusal=f"{response.status_code} {response.text[:200]}")
    return _Found(Marker.SHOWN if photo else Marker.COVERED, photo)
