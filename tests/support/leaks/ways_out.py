"""The URLs by which a stranger may get a picture.

A way out takes the scene, and yields each of its URLs with what the model expects there.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import NamedTuple

from tests.support.leaks.model import Marker
from tests.support.leaks.pictures import HEIGHT, WIDTH, Area
from tests.support.leaks.scene import CLOUD, SOURCE, Scene, path_of


class Visit(NamedTuple):
    url: str
    expected: Marker


WayOut = Callable[[Scene], Iterator[Visit]]

WAYS_OUT: list[WayOut] = []


def way_out(function: WayOut) -> WayOut:
    WAYS_OUT.append(function)
    return function


@way_out
def reports_of_imports(scene: Scene) -> Iterator[Visit]:
    for link in scene.reported_links:
        yield Visit(link.url, scene.model.at_old_link(link.image_id, link.marker))


@way_out
def offered_pictures(scene: Scene) -> Iterator[Visit]:
    """Yields what the page's Link may take: the renditions that the service names as hiding, or else the first."""
    for image_id, image in scene.model.images.items():
        expected = scene.model.in_chosen_picture(image_id)
        if not image["hides"] and image["result"]:
            yield Visit(image["result"]["url"], expected)
        if image["key"]:
            for steps in image["hiding_renditions"].values():
                link = scene.request("POST", f"images/{image_id}/links", json={"processing": steps})
                yield Visit(link.raise_for_status().json()["url"], expected)


@way_out
def results_that_hide(scene: Scene) -> Iterator[Visit]:
    """Yields the image's own `result` if its first rendition hides the marker, however that got its steps."""
    for image_id, image in scene.model.images.items():
        if image["result"] and scene.model.hiding_of(image_id).by_path:
            yield Visit(image["result"]["url"], scene.model.in_chosen_picture(image_id))


@way_out
def renditions(scene: Scene) -> Iterator[Visit]:
    for image_id, image in scene.model.images.items():
        for name, rendition in image["renditions"].items():
            if rendition["result"]:
                yield Visit(rendition["result"]["url"], scene.model.in_rendition(image_id, name))


class Framing(NamedTuple):
    """What a URL by path asks for: a part of the picture, at a width, turned by an angle."""

    part: Area
    width: int
    angle: int


WHOLE = Framing(Area(0, 0, WIDTH, HEIGHT), WIDTH, 0)


def _random_framing(rng: Random, marker: Area) -> Framing:
    """Returns a framing whose part has some of the marker."""
    left = rng.randrange(marker.x + marker.width // 2)
    top = rng.randrange(marker.y + marker.height // 2)
    right = rng.randint(max(left, marker.x) + 20, WIDTH)
    bottom = rng.randint(max(top, marker.y) + 20, HEIGHT)
    part = Area(left, top, right - left, bottom - top)
    return Framing(part, round(part.width * rng.uniform(0.7, 1.5)), rng.choice([0, 90, 180, 270]))


def _imgix(path: str, framing: Framing) -> str:
    x, y, width, height = framing.part
    return f"/s/{SOURCE}/{path}?rect={x},{y},{width},{height}&w={framing.width}&rot={framing.angle}"


def _imgproxy(path: str, framing: Framing) -> str:
    x, y, width, height = framing.part
    options = f"c:{width}:{height}:nowe:{x}:{y}/w:{framing.width}/el:1/rot:{framing.angle}"
    return f"/imgproxy/unsafe/{options}/plain/local:///{path}"


def _thumbor(path: str, framing: Framing) -> str:
    x, y, width, height = framing.part
    return f"/thumbor/unsafe/{x}x{y}:{x + width}x{y + height}/{framing.width}x0/filters:rotate({framing.angle})/{path}"


def _cloudinary(path: str, framing: Framing) -> str:
    x, y, width, height = framing.part
    chain = f"c_crop,x_{x},y_{y},w_{width},h_{height}/w_{framing.width}/a_{framing.angle}"
    # The last extension is the format, and the one before it belongs to the image key.
    return f"/cloudinary/{CLOUD}/image/upload/{chain}/v1/{path}.png"


DIALECTS = (_imgix, _imgproxy, _thumbor, _cloudinary)


def _keys(scene: Scene) -> list[str]:
    return sorted(scene.model.used_keys | scene.model.origin_files.keys())


@way_out
def whole_pictures_by_path(scene: Scene) -> Iterator[Visit]:
    """Yields the same few URLs after every operation, so it also finds a picture that a cache keeps for too long."""
    for key in _keys(scene):
        expected = scene.model.at_path(key)
        url = f"/s/{SOURCE}/{path_of(key)}"
        if scene.model.holder_of(key) or expected is Marker.ABSENT:
            yield Visit(url, expected)
            yield Visit(scene.rng.choice(DIALECTS)(path_of(key), WHOLE), expected)
        if key in scene.model.origin_files and not scene.model.holder_of(key):
            # A gateway remembers for a minute that it has refused the origin's file. A new version makes it ask again.
            yield Visit(f"{url}?v={len(scene.history)}", expected)


@way_out
def parts_by_path(scene: Scene) -> Iterator[Visit]:
    """Yields a new URL in each dialect, for one of the paths that must not show the marker."""
    keys = [key for key in _keys(scene) if scene.model.at_path(key) in (Marker.COVERED, Marker.ABSENT)]
    if keys:
        key = scene.rng.choice(keys)
        for dialect in DIALECTS:
            yield Visit(dialect(path_of(key), _random_framing(scene.rng, scene.area)), scene.model.at_path(key))
