"""The operations that end a picture's time in public, and those that could bring it back by mistake."""

from tests.support.leaks.closed_files import Resource
from tests.support.leaks.model import Marker
from tests.support.leaks.operations import NotPossible, Steps, a_copy, an_image, one_of, operation
from tests.support.leaks.publicity import FUTURE_START, PAST_END, Edges
from tests.support.leaks.scene import Scene, hash_of, path_of
from tests.support.leaks.ways_out import DIALECTS, WHOLE
from tests.support.leaks.witness import Intent, Subject
from tests.support.polling import wait_until

ADMIN = "admin-user"


def set_edges(scene: Scene, image: Resource, edges: Edges) -> Steps:
    subject = scene.subject(image)
    intent = Intent()
    if scene.change("PATCH", f"images/{image['id']}", json=edges):
        scene.model.publicity.set_window(image["id"], edges)
        is_closing = not {FUTURE_START, PAST_END, True}.isdisjoint(edges.values())
        intent = Intent(concerns=subject, publishes=() if is_closing else [subject])
    scene.refresh()
    yield intent


@operation(weight=7)
def set_window(scene: Scene) -> Steps:
    image = an_image(scene, lambda image: image["key"] or scene.rng.random() < 0.3)
    return set_edges(scene, image, scene.any_edges(may_remove=True))


@operation(weight=5)
def clear_window(scene: Scene) -> Steps:
    image = an_image(scene, lambda image: image["key"] and (image["public_from"] or image["public_until"]))
    return set_edges(scene, image, {"public_from": None, "public_until": None})


@operation(weight=2)
def set_window_of_copy(scene: Scene) -> Steps:
    return set_edges(scene, a_copy(scene), scene.any_edges(may_remove=True))


@operation(weight=5)
def make_private(scene: Scene) -> Steps:
    image = an_image(scene, lambda image: image["key"] or scene.rng.random() < 0.3)
    return set_edges(scene, image, {"private": True})


@operation(weight=6)
def end_privacy(scene: Scene) -> Steps:
    return set_edges(scene, an_image(scene, lambda image: image["private"]), {"private": False})


@operation(weight=2)
def set_privacy_of_copy(scene: Scene) -> Steps:
    copy = a_copy(scene)
    return set_edges(scene, copy, {"private": not copy["private"]})


def _take_down(scene: Scene, image: Resource, path: str, **body: str) -> Steps:
    """Takes a file down. Only the record's id is taken from the response, to lift it later."""
    response = scene.send("POST", path, json=body)
    assert response.is_success, "the takedown was refused"
    record_id = response.json()["hidden_file"]["image_id"]
    scene.model.publicity.take_down(record_id, image["sha256"], image["key"] or image["trashed_key"])
    scene.refresh()
    yield Intent(concerns=scene.subject(image), is_takedown=True)


@operation(weight=1)
def take_down_by_id(scene: Scene) -> Steps:
    image = an_image(scene, lambda _: True)
    return _take_down(scene, image, f"images/{image['id']}/takedown")


@operation(weight=1)
def take_down_by_url(scene: Scene) -> Steps:
    """Names an upload by its link or its path."""
    image = an_image(scene)
    url = scene.rng.choice(DIALECTS)(path_of(image["key"]), WHOLE)
    if image["result"] and not image["private"] and scene.rng.random() < 0.3:
        url = image["result"]["url"]
    return _take_down(scene, image, "takedowns", url=url)


@operation(weight=2)
def take_down_copy(scene: Scene) -> Steps:
    copy = a_copy(scene)
    if scene.model.at_path(copy["key"]) is Marker.SHOWN and scene.rng.random() < 0.5:
        return _take_down(scene, copy, "takedowns", url=f"/s/{copy['key']}")
    return _take_down(scene, copy, f"images/{copy['id']}/takedown")


@operation(weight=15)
def lift(scene: Scene) -> Steps:
    publicity = scene.model.publicity
    hidden = one_of(scene, publicity.hidden_files)
    lifted = []
    if scene.change("DELETE", f"hidden-files/{hidden.record_id}"):
        publicity.lift(hidden.sha256)
        photo = scene.photo_of(hidden.sha256)
        lifted = [Subject(photo, hidden.sha256, key=key) for key in scene.model.origin_files]
    scene.refresh()
    yield Intent(publishes=lifted, is_takedown=hidden.is_takedown)


@operation(weight=3)
def empty_trash(scene: Scene) -> Steps:
    """Deletes each image in the trash, as the page does."""
    trashed = [image for image in scene.model.images.values() if image["trashed"]]
    if not trashed:
        raise NotPossible
    for image in trashed:
        scene.change("DELETE", f"images/{image['id']}")
    scene.refresh()
    yield Intent()


def take_down_and_erase_uploader(scene: Scene) -> Steps:
    """Another account uploads the origin's file. An admin takes that down, and then erases the account."""
    file = {"image": ("photo.png", scene.origins_file)}
    image = scene.send("POST", "images", user=scene.name, data={"processing": "none"}, files=file).json()
    assert scene.change("POST", f"images/{image['id']}/takedown", user=ADMIN)
    scene.model.publicity.take_down(image["id"], hash_of(scene.origins_file), None)
    scene.refresh()
    yield Intent(concerns=scene.subject(image), is_takedown=True)

    account = f"accounts/{scene.name}"
    assert scene.change("DELETE", account, user=ADMIN)
    wait_until(lambda: scene.request("GET", account, user=ADMIN).status_code == 404, "the erasure", 60)
    scene.refresh()
    yield Intent()
