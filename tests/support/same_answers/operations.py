"""What an owner, an admin, a visitor and the worker do. An operation takes the scene, and makes its own choices."""

import os
from collections.abc import Callable
from contextlib import suppress
from hashlib import sha256
from typing import Any

from tests.support.files.pictures import chunk, photo_jpeg, photo_png
from tests.support.same_answers.scene import NotPossible, Scene
from tests.support.same_answers.service import Service

Operation = Callable[[Scene], object]

OPERATIONS_PER_SEED = 50
# Each operation with its weight.
OPERATIONS: dict[Operation, int] = {}

PICTURES = [photo_jpeg(48, 32), photo_jpeg(40, 40, seed=2), photo_png(32, 48, seed=3)]
# Its header and its checksums are right, so only a worker finds the damage.
CORRUPT = PICTURES[2][:33] + chunk(b"IDAT", b"no pixels" * 50) + chunk(b"IEND")
PATHS = ("a.jpg", "b.jpg", "deep/c.jpg")
NAMES = ("default", "thumb", "card")
STEPS = ("resize:16", "resize:20|format:png", "grayscale", "resize:12x12:fill", "pixelate:8", "crop:44x30+0+0")
TAGS = ("red", "blue")


def operation(weight: int) -> Callable[[Operation], Operation]:
    def add(function: Operation) -> Operation:
        OPERATIONS[function] = weight
        return function

    return add


def play(service: Service, seed: int) -> list[str]:
    """Returns the transcript of the seed's operations."""
    scene = Scene(service, seed)
    drawn = scene.rng.choices(list(OPERATIONS), list(OPERATIONS.values()), k=OPERATIONS_PER_SEED)
    for chosen in [upload, upload, *drawn, list_jobs, work_off, list_jobs, search]:
        scene.transcript.note(f"# {chosen.__name__}")
        with suppress(NotPossible):
            chosen(scene)
            if chosen not in (search, list_jobs, download):
                scene.look()
    scene.read("audit", "admin", account=scene.owner, limit=100)
    return scene.transcript.lines


def _a_path(scene: Scene) -> str:
    return f"{scene.owner}/{scene.rng.choice(PATHS)}"


def _a_key(scene: Scene) -> str:
    return f"shop/{_a_path(scene)}"


def _a_folder(scene: Scene) -> str:
    return scene.rng.choice(["shop/", f"shop/{scene.owner}/", f"shop/{scene.owner}/deep/"])


def _a_file(scene: Scene) -> bytes:
    return CORRUPT if scene.chance(0.2) else scene.rng.choice(PICTURES)


def _a_form(scene: Scene) -> dict[str, Any]:
    names = scene.rng.sample(NAMES, scene.rng.choice([1, 2, 3]))
    renditions = {"rendition": [f"{name}={scene.rng.choice(STEPS)}" for name in names]}
    steps = scene.rng.choice([{"processing": "none"}, {"processing": scene.rng.choice(STEPS)}, renditions, renditions])
    key = {"key": _a_key(scene), "replace": scene.chance(0.8)} if scene.chance(0.85) else {}
    priority = scene.rng.choice(["low", "high"])
    return steps | key | scene.some_of(0.4, tag=scene.rng.choice(TAGS), priority=priority, metadata='{"alt": "cat"}')


def _upload(scene: Scene, file: bytes, form: dict[str, Any], **options: Any) -> None:
    scene.send("POST", "images", data=form, files={"image": ("cat.jpg", file)}, **options)


def _patch(scene: Scene, image: dict[str, Any], **changes: Any) -> None:
    scene.send("PATCH", f"images/{image['id']}", json=changes)


@operation(weight=14)
def upload(scene: Scene) -> None:
    _upload(scene, _a_file(scene), _a_form(scene))


@operation(weight=5)
def replace(scene: Scene) -> None:
    key = scene.an_image(lambda image: image["key"])["key"] or _a_key(scene)
    _upload(scene, _a_file(scene), _a_form(scene) | {"key": key, "replace": True})
    if scene.chance(0.5):
        scene.work_off()


@operation(weight=2)
def upload_twice(scene: Scene) -> None:
    file = _a_file(scene)
    form = _a_form(scene)
    headers = scene.some_of(0.6, **{"Idempotency-Key": str(scene.rng.randrange(3))})
    for _ in range(2):
        _upload(scene, file, form, headers=headers)
        scene.look()


@operation(weight=3)
def upload_stored_file(scene: Scene) -> None:
    image = scene.an_image()
    file = next(file for file in (*PICTURES, CORRUPT) if sha256(file).hexdigest() == image["sha256"])
    same_steps = {"rendition": [f"{name}={each['processing']}" for name, each in image["renditions"].items()]}
    key = image["key"] or image["former_key"] or _a_key(scene)
    form = same_steps if scene.chance(0.6) else _a_form(scene)
    _upload(scene, file, form | {"key": key, "replace": scene.chance(0.5)})


@operation(weight=4)
def move(scene: Scene) -> None:
    changes = {"key": None} if scene.chance(0.15) else {"key": _a_key(scene), "replace": scene.chance(0.6)}
    _patch(scene, scene.an_image(), **changes)


@operation(weight=3)
def go_back_to_earlier_version(scene: Scene) -> None:
    image = scene.an_image(lambda image: image["former_key"])
    _patch(scene, image, key=image["former_key"] or _a_key(scene), replace=True, **scene.some_of(0.5, trashed=False))


@operation(weight=2)
def label(scene: Scene) -> None:
    labels = scene.some_of(0.5, tags=[scene.rng.choice(TAGS)], focus=[0, 1], metadata={"alt": None}, filename="dog.jpg")
    _patch(scene, scene.an_image(), **labels, **scene.some_of(0.2, public_until="2001-01-01T00:00:00Z"))


@operation(weight=4)
def trash(scene: Scene) -> None:
    _patch(scene, scene.an_image(), trashed=True)


@operation(weight=4)
def restore(scene: Scene) -> None:
    image = scene.an_image(lambda image: image["trashed"])
    key = {"key": _a_key(scene), "replace": scene.chance(0.5)} if scene.chance(0.3) else {}
    _patch(scene, image, trashed=False, **key)


@operation(weight=3)
def trash_and_restore_with_versions(scene: Scene) -> None:
    former_keys = {image["former_key"] for image in scene.images if image["former_key"]}
    image = scene.an_image(lambda image: image["key"] in former_keys)
    _patch(scene, image, trashed=True)
    scene.look()
    _patch(scene, image, trashed=False)


@operation(weight=2)
def delete(scene: Scene) -> None:
    scene.send("DELETE", f"images/{scene.one_of(scene.images)['id']}", params=scene.some_of(0.2, trashed=True))


@operation(weight=2)
def delete_many(scene: Scene) -> None:
    selection = scene.rng.choice([{"tag": scene.rng.choice(TAGS)}, {"key_prefix": _a_folder(scene)}])
    scene.send("POST", "deletions", json=selection | scene.some_of(0.3, forever=True, dry_run=True))


@operation(weight=4)
def put_rendition(scene: Scene) -> None:
    path = f"images/{scene.an_image()['id']}/renditions/{scene.rng.choice(NAMES)}"
    scene.send("PUT", path, json={"processing": scene.rng.choice(STEPS)})


def _a_rendition(scene: Scene) -> str:
    image = scene.an_image(lambda image: image["renditions"] and not image["trashed"])
    return f"images/{image['id']}/renditions/{scene.one_of(sorted(image['renditions']))}"


@operation(weight=5)
def remake(scene: Scene) -> None:
    scene.send(
        "PUT", _a_rendition(scene), json={"remake": True} | scene.some_of(0.7, processing=scene.rng.choice(STEPS))
    )


@operation(weight=2)
def delete_rendition(scene: Scene) -> None:
    scene.send("DELETE", _a_rendition(scene))


@operation(weight=2)
def retry(scene: Scene) -> None:
    scene.send("POST", f"images/{scene.an_image(lambda image: image['status'] == 'failed')['id']}/retry")


@operation(weight=1)
def retry_many(scene: Scene) -> None:
    selection = scene.rng.choice([{}, {"state": "delayed"}, {"code": "cancelled"}])
    scene.send("POST", "retries", user="admin", json={"owner": scene.owner} | selection)


@operation(weight=2)
def cancel(scene: Scene) -> None:
    body = {"owner": scene.owner} | scene.some_of(0.2, tag=scene.rng.choice(TAGS), dry_run=True)
    scene.cancellations.append(scene.send("POST", "cancellations", user="admin", json=body).json())


@operation(weight=2)
def undo_cancellation(scene: Scene) -> None:
    cancellation = scene.one_of(scene.cancellations)
    times = {"failed_since": cancellation["started_at"], "failed_until": cancellation["ended_at"]}
    scene.send("POST", "retries", user="admin", json={"owner": scene.owner, "code": "cancelled"} | times)


@operation(weight=2)
def make_link(scene: Scene) -> None:
    response = scene.send(
        "POST", f"images/{scene.an_image()['id']}/links", json={"processing": scene.rng.choice(STEPS)}
    )
    if response.is_success:
        scene.links.append(response.json()["url"])
        scene.visit(scene.links[-1])


@operation(weight=1)
def visit_link(scene: Scene) -> None:
    scene.visit(scene.one_of([*scene.links, *(image["result"]["url"] for image in scene.images if image["result"])]))


@operation(weight=3)
def visit_source(scene: Scene) -> None:
    path = _a_path(scene)
    if not (scene.service.origin / path).exists():
        _put_at_origin(scene, path)
    scene.visit(f"/s/{scene.owner}/{path}{scene.rng.choice(['', '?w=16', '?w=24&fm=png'])}")


def _put_at_origin(scene: Scene, path: str) -> None:
    file = scene.service.origin / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(_a_file(scene))
    # A file that was written just now may still be growing.
    changed_at = 1_700_000_000 + len(scene.transcript.lines)
    os.utime(file, (changed_at, changed_at))


@operation(weight=2)
def purge(scene: Scene) -> None:
    path = _a_path(scene)
    if scene.chance(0.7):
        _put_at_origin(scene, path)
    scene.send("POST", "purges", json={"key": f"shop/{path}"})


def _options(scene: Scene) -> dict[str, Any]:
    return {"processing": scene.rng.choice(["none", *STEPS]), "tags": [scene.rng.choice(TAGS)]}


@operation(weight=3)
def upload_by_ticket(scene: Scene) -> None:
    if not scene.tickets or scene.chance(0.5):
        response = scene.send("POST", "tickets", json=_options(scene) | scene.some_of(0.4, max_uploads=2))
        scene.tickets += [response.json()] if response.is_success else []
    ticket = scene.one_of(scene.tickets[-2:])
    if scene.chance(0.1):
        scene.send("DELETE", f"tickets/{ticket['id']}")
    scene.send("POST", ticket["url"], files={"image": ("visitor.jpg", _a_file(scene))})


@operation(weight=1)
def upload_directly(scene: Scene) -> None:
    file = _a_file(scene)
    announced = {"filename": "direct.jpg", "size_bytes": len(file), "sha256": sha256(file).hexdigest()}
    key = {"key": _a_key(scene), "replace": scene.chance(0.8)}
    response = scene.send("POST", "uploads", json=announced | _options(scene) | key)
    if response.is_success:
        direct = response.json()
        scene.send("PUT", direct["upload"]["url"], headers=direct["upload"]["headers"], content=file)
        scene.send("POST", direct["links"]["complete"])


@operation(weight=4)
def search(scene: Scene) -> None:
    filters = {
        "status": scene.rng.choice(["queued", "processing", "completed", "failed"]),
        "key": _a_key(scene),
        "key_prefix": _a_folder(scene),
        "former_key": _a_key(scene),
        "sha256": sha256(_a_file(scene)).hexdigest(),
        "tag": scene.rng.choice(TAGS),
        "q": scene.rng.choice(["cat", "deep"]),
        "public": scene.chance(0.5),
        "earlier": False,
        "only_earlier": True,
    }
    for name, value in filters.items():
        scene.send("GET", "images", params={name: value} | scene.some_of(0.25, trashed=True, limit=2))
    scene.read("folders", key_prefix=_a_folder(scene), with_keys=True)
    scene.read("tags", **scene.some_of(0.5, earlier=False))


@operation(weight=6)
def list_jobs(scene: Scene) -> None:
    for state in ("waiting", "running", "delayed", "failed"):
        scene.read("jobs", "admin", state=state, owner=scene.owner, limit=100)


@operation(weight=2)
def download(scene: Scene) -> None:
    image = scene.an_image()
    for part in ("", "/status", "/content", "/original", *(f"/renditions/{name}" for name in NAMES)):
        scene.send("GET", f"images/{image['id']}{part}")


@operation(weight=5)
def begin_job(scene: Scene) -> None:
    """The job runs while the next operations change its image."""
    scene.service.order("claim")


@operation(weight=12)
def finish_job(scene: Scene) -> None:
    scene.service.order("claim")
    scene.service.order("finish")


@operation(weight=3)
def work_off(scene: Scene) -> None:
    scene.work_off()


@operation(weight=2)
def dispatch(scene: Scene) -> None:
    scene.service.order("dispatch")
