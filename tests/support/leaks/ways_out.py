"""The URLs by which a stranger may get a picture.

A way out takes the scene, and yields each of its URLs with what the model expects there.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import NamedTuple

from tests.support.leaks.closed_files import Resource
from tests.support.leaks.model import Marker
from tests.support.leaks.pictures import HEIGHT, WIDTH, Area
from tests.support.leaks.scene import Scene, path_of
from tests.support.leaks.service import CLOUD, SOURCE
from tests.support.leaks.witness import Place


class Visit(NamedTuple):
    """`url` is the stranger's, unless it begins with /api/. Then the owner's page publishes its placeholder."""

    url: str
    expected: Marker
    place: Place


WayOut = Callable[[Scene], Iterator[Visit]]

WAYS_OUT: list[WayOut] = []


def way_out(function: WayOut) -> WayOut:
    WAYS_OUT.append(function)
    return function


def _link(scene: Scene, image: Resource, url: str, expected: Marker) -> Visit:
    scene.links[url] = image["id"]
    is_result = bool(image["result"]) and url == image["result"]["url"]
    return Visit(url, expected, Place(url, image["id"], is_present_face=is_result))


@way_out
def reports_of_commands(scene: Scene) -> Iterator[Visit]:
    for (command, file_hash), link in scene.reported_links.items():
        name = f"the link from the {command} ({file_hash[:6]})"
        place = Place(name, link.image_id, file=file_hash, is_shared=True)
        yield Visit(link.url, scene.model.at_old_link(link.image_id, link.marker), place)
        scene.links[link.url] = link.image_id


@way_out
def offered_pictures(scene: Scene) -> Iterator[Visit]:
    """Yields what the page's Link may take: the renditions that the service names as hiding, or else the first.

    The image's own `result` must hide the marker if its first rendition does, however that got its steps.
    """
    for image in scene.model.uploads:
        if image["private"]:
            continue
        expected = scene.model.in_chosen_picture(image["id"])
        if image["result"] and (not image["hides"] or scene.model.hiding_of(image["id"]).by_path):
            yield _link(scene, image, image["result"]["url"], expected)
        for name, steps in image["hiding_renditions"].items():
            rendition = image["renditions"][name]
            if rendition["result"] and steps == rendition["processing"]:
                yield _link(scene, image, rendition["result"]["url"], expected)
            elif image["key"]:
                link = scene.request("POST", f"images/{image['id']}/links", json={"processing": steps})
                yield _link(scene, image, link.raise_for_status().json()["url"], expected)


@way_out
def renditions(scene: Scene) -> Iterator[Visit]:
    for image in scene.model.uploads:
        if image["private"]:
            results = [each["result"] for each in (image, *image["renditions"].values()) if each["result"]]
            assert not any(result["url"] for result in results), f"the private image {image['id']} has a link"
            continue
        if image["result"]:
            yield _link(scene, image, image["result"]["url"], Marker.ANYTHING)
        for name, rendition in image["renditions"].items():
            if rendition["result"]:
                yield _link(scene, image, rendition["result"]["url"], scene.model.in_rendition(image["id"], name))


@way_out
def known_links(scene: Scene) -> Iterator[Visit]:
    """Yields every link that was ever offered. That of a deleted image is tried one last time."""
    for url, image_id in list(scene.links.items()):
        yield Visit(url, scene.model.at_old_link(image_id, Marker.ANYTHING), Place(url, image_id))
        if image_id not in scene.model.images:
            del scene.links[url]


@way_out
def placeholders(scene: Scene) -> Iterator[Visit]:
    for image in scene.model.images.values():
        if scene.fills_areas and image["key"] and image["renditions"]:
            place = Place(f"the placeholder of {image['id']}", image["id"], is_present_face=True)
            yield Visit(f"/api/v1/images/{image['id']}", scene.model.in_placeholder(image["id"]), place)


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


def _path(scene: Scene, key: str, name: str = "the path") -> Place:
    holder = scene.model.upload_at(key)
    file_hash = holder["sha256"] if holder else scene.model.origin_files.get(key)
    return Place(f"{name} {key}", key=key, file=file_hash, is_shared=True)


@way_out
def whole_pictures_by_path(scene: Scene) -> Iterator[Visit]:
    """Yields the same URL after every operation, so it also finds a picture that a cache keeps for too long."""
    for key in _keys(scene) if scene.extension == "png" else ():
        expected = scene.model.at_path(key)
        url = f"/s/{SOURCE}/{path_of(key)}"
        if key in scene.model.origin_files and not scene.model.upload_at(key):
            # A gateway remembers for a minute that it has refused the origin's file. A new version makes it ask again.
            yield Visit(url, expected | Marker.ABSENT, _path(scene, key))
            url += f"?v={len(scene.history)}"
        yield Visit(url, expected, _path(scene, key))


@way_out
def descriptions_by_path(scene: Scene) -> Iterator[Visit]:
    key = scene.keys[0]
    if scene.extension == "png" and scene.fills_areas:
        place = _path(scene, key, "the description of")
        yield Visit(f"/s/{SOURCE}/{path_of(key)}?fm=json", scene.model.in_description(key), place)


@way_out
def parts_by_path(scene: Scene) -> Iterator[Visit]:
    """Yields a new URL in a random dialect, for one of the paths that must not show the marker."""
    keys = [key for key in _keys(scene) if Marker.SHOWN not in scene.model.at_path(key)]
    if keys and scene.extension == "png":
        key = scene.rng.choice(keys)
        url = scene.rng.choice(DIALECTS)(path_of(key), _random_framing(scene.rng, scene.area))
        # Cloudinary's source has no origin, and so shows no copy.
        missing_copy = Marker(0) if scene.model.upload_at(key) else Marker.ABSENT
        yield Visit(url, scene.model.at_path(key) | missing_copy, _path(scene, key))


@way_out
def unchanged_files(scene: Scene) -> Iterator[Visit]:
    if scene.extension == "pdf":
        key = scene.keys[0]
        place = Place(f"the download of {key}", key=key, file=scene.model.origin_files[key], is_shared=True)
        yield Visit(f"/s/{SOURCE}/{path_of(key)}", scene.model.in_unchanged_file(key), place)
