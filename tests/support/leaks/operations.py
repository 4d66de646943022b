"""What the owner does through the API, and with the commands that change renditions.

An operation takes the scene, and makes its own random choices. After each of its steps, it refreshes the model, and
yields what the owner meant by that step. The stranger then looks. If it finds nothing to work on, it raises
`NotPossible`.
"""

from collections.abc import Callable, Iterator
from pathlib import PurePosixPath

from tests.support.leaks import pictures
from tests.support.leaks.closed_files import Resource
from tests.support.leaks.model import Word, binds_path, hides_area
from tests.support.leaks.publicity import Edges, HiddenFile
from tests.support.leaks.scene import Scene, hash_of, path_of
from tests.support.leaks.service import SOURCE
from tests.support.leaks.witness import Intent, Subject

Steps = Iterator[Intent]
Operation = Callable[[Scene], Steps]

NAMES = ("default", "thumb", "card")
# Each operation with its weight.
OPERATIONS: dict[Operation, int] = {}


class NotPossible(Exception):
    """The owner has no image for this operation."""


def operation(weight: int) -> Callable[[Operation], Operation]:
    def add(function: Operation) -> Operation:
        OPERATIONS[function] = weight
        return function

    return add


def one_of[T](scene: Scene, choices: list[T]) -> T:
    if not choices:
        raise NotPossible
    return scene.rng.choice(choices)


def an_image(scene: Scene, suits: Callable[[Resource], object] = lambda image: image["key"]) -> Resource:
    """Returns a random upload, by default one that has a key."""
    return one_of(scene, [image for image in scene.model.uploads if suits(image)])


def a_copy(scene: Scene) -> Resource:
    """Returns a source's copy that has a path. The stranger's last visit may have fetched it."""
    scene.refresh()
    copy = one_of(scene, [image for image in scene.model.images.values() if image["is_copy"] and image["key"]])
    scene.note(f"with the copy at {copy['key']}:")
    return copy


def a_stored_file(scene: Scene) -> tuple[str, bytes]:
    """Returns the key of an upload, and its file."""
    image = an_image(scene, lambda image: image["key"] and image["sha256"] in scene.files)
    return image["key"], scene.files[image["sha256"]]


def a_file_saved_again(scene: Scene) -> tuple[str, bytes]:
    """Returns the key of an upload, and its photo with a new caption."""
    key, file = a_stored_file(scene)
    return key, scene.save(scene.photo_of(hash_of(file)))


def taking_key(scene: Scene, subject: Subject, former: Resource | None, *, uncover: bool = False) -> Intent:
    """Putting a photo at a key publishes it, unless it takes the place of its own redacted self."""
    if uncover:
        scene.model.uncovering.add(subject.image_id)
    if former is None or scene.photo_of(former["sha256"]) is not subject.photo or uncover:
        return Intent(concerns=subject, publishes=[subject])
    steps = [each["processing"] for name, each in former["renditions"].items() if binds_path(former, name)]
    if any(map(hides_area, steps)):
        return Intent(concerns=subject, replaces_itself=True)
    return Intent(concerns=subject, publishes=[subject])


def _any_renditions(scene: Scene, key: str) -> dict[str, str]:
    """Returns random steps by name. The names may be those of the image that has the key, as in a repeated upload."""
    holder = scene.model.upload_at(key)
    if scene.extension == "pdf":
        names = []
    elif holder and scene.rng.random() < 0.6:
        names = list(holder["renditions"])
    else:
        names = scene.rng.sample(NAMES, scene.rng.choice([0, 1, 1, 1, 1, 2]))
    return {name: scene.any_steps() for name in names}


def upload_as(scene: Scene, key: str, file: bytes, renditions: dict[str, str], edges: Edges, **flags: bool) -> Steps:
    form = {"key": key} | edges | {name: "true" for name in flags if flags[name]}
    if renditions:
        form["rendition"] = [f"{name}={steps}" for name, steps in renditions.items()]
    else:
        form["processing"] = "none"
    former = scene.model.holder_of(key)
    scene.note_file(file)
    response = scene.send("POST", "images", data=form, files={"image": (PurePosixPath(key).name, file)})
    intent = Intent()
    if response.is_success:
        subject = scene.subject(response.json())._replace(key=key)
        scene.model.publicity.set_window(subject.image_id, edges)
        intent = taking_key(scene, subject, former, uncover=flags.get("uncover", False))
        if subject.photo is None or hides_area(next(iter(renditions.values()), "")):
            intent = intent._replace(covers=subject)
    scene.refresh()
    yield intent


def _upload(scene: Scene, key: str, file: bytes, *, replace: bool) -> Steps:
    edges = scene.any_edges(may_remove=False) if scene.rng.random() < 0.25 else {}
    if scene.rng.random() < 0.25:
        edges |= {"private": scene.rng.random() < 0.5}
    uncover = replace and scene.says_so()
    return upload_as(scene, key, file, _any_renditions(scene, key), edges, replace=replace, uncover=uncover)


@operation(weight=8)
def upload(scene: Scene) -> Steps:
    return _upload(scene, scene.rng.choice(scene.keys), scene.any_file(), replace=scene.rng.random() < 0.9)


@operation(weight=4)
def replace_by_same_file(scene: Scene) -> Steps:
    return _upload(scene, *a_stored_file(scene), replace=True)


@operation(weight=4)
def replace_by_same_photo(scene: Scene) -> Steps:
    return _upload(scene, *a_file_saved_again(scene), replace=True)


def upload_blacked_out(scene: Scene) -> Steps:
    picture = pictures.blacked_out(pictures.draw(pictures.Photo.FIRST, scene.area), scene.area)
    scene.note("with FIRST blacked out:")
    return upload_as(scene, scene.keys[0], pictures.saved(picture, scene.extension), {}, {}, replace=True)


def move_to(scene: Scene, image: Resource, key: str, **changes: bool) -> Steps:
    former = scene.model.holder_of(key)
    intent = Intent()
    if scene.change("PATCH", f"images/{image['id']}", json={"key": key} | changes):
        subject = scene.subject(image)._replace(key=key)
        # A move closes nothing: the photo has only gone elsewhere.
        intent = taking_key(scene, subject, former, uncover="uncover" in changes)._replace(concerns=None)
        if image["trashed"]:
            intent = intent._replace(publishes=[*intent.publishes, *_restored_with(scene, image, key=None)])
        else:
            intent = intent._replace(publishes=[each._replace(image_id=None) for each in intent.publishes])
    scene.refresh()
    yield intent


def _replacing(scene: Scene) -> dict[str, bool]:
    return {"replace": True, "uncover": True} if scene.says_so() else {"replace": True}


@operation(weight=5)
def move(scene: Scene) -> Steps:
    image = an_image(scene)
    key = scene.rng.choice([each for each in [*scene.keys, scene.aside] if each != image["key"]])
    return move_to(scene, image, key, **(_replacing(scene) if scene.rng.random() < 0.7 else {}))


@operation(weight=6)
def restore_earlier_version(scene: Scene) -> Steps:
    version = an_image(scene, lambda image: image["former_key"] and not image["key"])
    out_of_trash = {"trashed": False} if version["trashed"] else {}
    return move_to(scene, version, version["former_key"], **_replacing(scene), **out_of_trash)


@operation(weight=1)
def set_focus(scene: Scene) -> Steps:
    focus = [scene.rng.choice([0, 0.3, 1]), scene.rng.choice([0, 0.6, 1])]
    scene.change("PATCH", f"images/{an_image(scene)['id']}", json={"focus": focus})
    scene.refresh()
    yield Intent()


def trash_image(scene: Scene, image: Resource) -> Steps:
    scene.change("PATCH", f"images/{image['id']}", json={"trashed": True})
    scene.refresh()
    yield Intent(concerns=scene.subject(image))


@operation(weight=5)
def trash(scene: Scene) -> Steps:
    return trash_image(scene, an_image(scene, lambda image: not image["trashed"]))


def _restored_with(scene: Scene, image: Resource, key: str | None) -> list[Subject]:
    """Returns an image of the trash as it will be at `key`, and the earlier versions that may come back with it."""
    trashed = [each for each in scene.model.uploads if each["trashed"]]
    versions = [each for each in trashed if image["trashed_key"] and each["former_key"] == image["trashed_key"]]
    return [scene.subject(image)._replace(key=key), *(scene.subject(each)._replace(key=key) for each in versions)]


@operation(weight=4)
def restore(scene: Scene) -> Steps:
    image = an_image(scene, lambda image: image["trashed"])
    restored = _restored_with(scene, image, image["trashed_key"] or image["former_key"])
    is_accepted = scene.change("PATCH", f"images/{image['id']}", json={"trashed": False})
    scene.refresh()
    yield Intent(publishes=restored if is_accepted else ())


def delete_image(scene: Scene, image: Resource) -> Steps:
    scene.change("DELETE", f"images/{image['id']}")
    scene.refresh()
    yield Intent()


@operation(weight=4)
def delete(scene: Scene) -> Steps:
    return delete_image(scene, an_image(scene, lambda image: image["key"] or scene.rng.random() < 0.3))


@operation(weight=4)
def delete_copy(scene: Scene) -> Steps:
    return delete_image(scene, a_copy(scene))


def put_steps(scene: Scene, image: Resource, name: str, steps: str, *, remake: bool = False) -> Steps:
    body = {"processing": steps, "remake": remake}
    if not scene.change("PUT", f"images/{image['id']}/renditions/{name}", json=body):
        scene.refresh()
        yield Intent()
        return
    scene.refresh(Word(name, image["id"], is_explicit=remake))
    subject = scene.subject(image)
    is_whole = binds_path(image, name)
    yield Intent(
        concerns=subject,
        publishes=[subject] if is_whole and remake else (),
        covers=subject if is_whole and hides_area(steps) else None,
    )


def _put_any_steps(scene: Scene, image: Resource) -> Steps:
    name = scene.rng.choice([*NAMES, *image["renditions"], *image["renditions"]])
    remake = name in image["renditions"] and scene.rng.random() < 0.4
    return put_steps(scene, image, name, scene.any_steps(), remake=remake)


@operation(weight=5)
def put_rendition(scene: Scene) -> Steps:
    return _put_any_steps(scene, an_image(scene))


@operation(weight=2)
def put_rendition_of_copy(scene: Scene) -> Steps:
    return _put_any_steps(scene, a_copy(scene))


def _a_name(scene: Scene) -> tuple[Resource, str]:
    """Returns an upload or a copy that has a key, and the name of one of its renditions."""
    images = [image for image in scene.model.images.values() if image["key"]]
    return one_of(scene, [(image, name) for image in images for name in sorted(image["renditions"])])


@operation(weight=1)
def remake_rendition(scene: Scene) -> Steps:
    image, name = _a_name(scene)
    is_accepted = scene.change("PUT", f"images/{image['id']}/renditions/{name}", json={"remake": True})
    steps = image["renditions"][name]["processing"]
    # A plain PUT may have moved the name to steps that hide less than the result does.
    is_published = is_accepted and name == image["rendition"] and steps != image["processing"]
    scene.refresh(Word(name, image["id"]) if is_published else None)
    yield Intent(publishes=[scene.subject(image)] if is_published else ())


@operation(weight=2)
def delete_rendition(scene: Scene) -> Steps:
    image, name = _a_name(scene)
    force = {"force": "true"} if scene.says_so() else {}
    is_accepted = scene.change("DELETE", f"images/{image['id']}/renditions/{name}", params=force)
    scene.refresh(Word(name, image["id"], is_explicit=bool(force)) if is_accepted else None)
    yield Intent(publishes=[scene.subject(image)] if is_accepted and force else ())


@operation(weight=2)
def change_all_renditions(scene: Scene) -> Steps:
    name = scene.rng.choice([*NAMES, *an_image(scene)["renditions"]])
    force = ["--force"] if scene.says_so() else []
    scene.run_on_database("renditions", scene.rng.choice(["add", "update"]), name, scene.any_steps(), *force)
    scene.refresh(Word(name) if force else None)
    yield Intent(publishes=[scene.subject(image) for image in scene.model.images.values()] if force else ())


@operation(weight=1)
def remake_all_renditions(scene: Scene) -> Steps:
    _a_name(scene)
    scene.run_on_database("renditions", "remake")
    scene.refresh()
    yield Intent()


@operation(weight=4)
def purge(scene: Scene) -> Steps:
    key = scene.rng.choice(scene.keys)
    force = {"force": True} if scene.says_so() else {}
    url = f"{scene.stack.url}/s/{SOURCE}/{path_of(key)}"
    is_forced = scene.change("POST", "purges", json={"url": url} | force) and force
    if is_forced:
        scene.model.closed_files.purge_by_force(key)
    scene.refresh()
    yield Intent(publishes=[Subject(scene.photo_of(each), each, key=key) for each in scene.files] if is_forced else ())


@operation(weight=1)
def hide(scene: Scene) -> Steps:
    image = an_image(scene)
    scene.run_client("hide", image["id"], f"redact:{scene.area}:000000", "--yes")
    scene.refresh()
    # The command also fails if it has replaced the image, but has no link to check that with.
    holder = scene.model.upload_at(image["key"]) or image
    if holder["id"] == image["id"]:
        yield Intent()
        return
    scene.model.publicity.hidden_files.append(HiddenFile(image["id"], image["sha256"], is_takedown=False))
    yield Intent(concerns=scene.subject(image), covers=scene.subject(holder))
