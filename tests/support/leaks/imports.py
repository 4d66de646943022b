"""What the owner does with `import`, `export` and `push`."""

import csv
import json
from pathlib import Path, PurePosixPath

from tests.support.leaks.model import Marker, hides_marker
from tests.support.leaks.operations import (
    NotPossible,
    Steps,
    a_file_saved_again,
    a_stored_file,
    an_image,
    delete_image,
    move_to,
    one_of,
    operation,
    taking_key,
    trash_image,
)
from tests.support.leaks.scene import ReportedLink, Scene, hash_of
from tests.support.leaks.witness import Intent, Subject

Row = dict[str, str]

# An export of more images takes long, and so does each later visit of their imports.
MAX_EXPORTED = 3


def _import_folder(scene: Scene, folder: Path, *options: str) -> list[Row]:
    """Returns the report's rows that name an image."""
    report = scene.new_folder() / "report.csv"
    scene.run_client("import", str(folder), "--out", str(report), *options)
    with report.open(newline="") as file:
        return [row for row in csv.DictReader(file) if row["id"]]


def _keep_links(scene: Scene, rows: list[Row], *, asked_to_hide: bool = False) -> None:
    for row in rows:
        if row["link"] and (image := scene.model.images.get(row["id"])):
            marker = Marker.COVERED if asked_to_hide else scene.model.at_new_link(row["id"])
            link = ReportedLink(row["link"], row["id"], marker)
            scene.reported_links[f"import of {row['key']}", image["sha256"]] = link


def import_as(scene: Scene, key: str, file: bytes, steps: str, *options: str) -> Steps:
    model = scene.model
    folder = scene.new_folder()
    path = PurePosixPath(key)
    (folder / path.name).write_bytes(file)
    subject = Subject(scene.photo_of(hash_of(file)), hash_of(file), key=key)
    former = model.holder_of(key)
    is_forced = "--include-closed" in options
    is_repeated = (f"import of {key}", subject.file) in scene.reported_links
    is_kept_elsewhere = any(each["sha256"] == subject.file and not each["trashed"] for each in model.uploads)

    scene.note_file(file)
    rows = _import_folder(scene, folder, "--key-prefix", f"{path.parent}/", "--processing", steps, *options)
    new_ids = [row["id"] for row in rows if row["id"] not in model.images]
    if new_ids and model.must_skip(key, subject.file) and not is_forced:
        model.publicity.end(new_ids[0])
    scene.refresh()
    _keep_links(scene, rows, asked_to_hide=hides_marker(steps))
    is_meant = is_forced or is_kept_elsewhere or not is_repeated
    yield taking_key(scene, subject, former) if new_ids and is_meant else Intent()


def _import_anyhow(scene: Scene, key: str, file: bytes) -> Steps:
    options = ["--replace"] if scene.rng.random() < 0.6 else []
    if scene.says_so():
        options.append("--include-closed")
    return import_as(scene, key, file, scene.rng.choice(["none", scene.any_steps()]), *options)


@operation(weight=4)
def import_file(scene: Scene) -> Steps:
    return _import_anyhow(scene, scene.rng.choice(scene.keys), scene.any_file())


@operation(weight=1)
def import_stored_file(scene: Scene) -> Steps:
    return _import_anyhow(scene, *a_stored_file(scene))


@operation(weight=1)
def import_same_photo(scene: Scene) -> Steps:
    return import_as(scene, *a_file_saved_again(scene), "none", "--replace")


@operation(weight=4)
def import_again(scene: Scene) -> Steps:
    """Repeats an import, as a nightly job does."""
    imported = [(key, file) for key in scene.keys for file in scene.files]
    key, file = one_of(scene, [each for each in imported if (f"import of {each[0]}", each[1]) in scene.reported_links])
    return import_as(scene, key, scene.files[file], "none")


def import_and_trash(scene: Scene) -> Steps:
    """Imports the origin's file at its own path, perhaps moves it, and trashes it."""
    yield from import_as(scene, scene.keys[0], scene.origins_file, "none")
    if scene.rng.random() < 0.5:
        yield from move_to(scene, an_image(scene), scene.aside)
    yield from trash_image(scene, an_image(scene))


def _push(scene: Scene, folder: Path, file_hash: str, *options: str) -> Steps:
    must_skip = scene.model.must_skip(None, file_hash)
    arguments = ["--out", str(folder / "out"), "--processing", "resize:200", "--json", *options]
    ended = scene.run_client("push", str(folder / "in"), *arguments)
    report = json.loads(ended.stdout.splitlines()[0])
    if report.get("id") and must_skip:
        scene.model.publicity.end(report["id"])
    scene.refresh()
    for url in filter(None, (report.get("links") or {}).values()):
        scene.reported_links["push", file_hash] = ReportedLink(url, report["id"], Marker.SHOWN)
    yield Intent()


@operation(weight=1)
def push_again_after_trashing(scene: Scene) -> Steps:
    file = scene.save(scene.photo_of(hash_of(scene.any_file())))
    folder = scene.new_folder()
    (folder / "in").mkdir()
    (folder / "in" / f"pushed-{scene.name}.png").write_bytes(file)
    scene.note_file(file)
    yield from _push(scene, folder, hash_of(file))
    pushed = scene.model.images[scene.reported_links["push", hash_of(file)].image_id]
    yield from trash_image(scene, pushed)
    if scene.rng.random() < 0.5:
        yield from delete_image(scene, pushed)
    yield from _push(scene, folder, hash_of(file), "--again")


@operation(weight=1)
def export_and_import(scene: Scene) -> Steps:
    """Exports an image, and imports it beside itself, or in its own place after it is deleted."""
    image = an_image(scene)
    hiding = scene.model.hiding_of(image["id"])
    window = scene.model.publicity.window_of(image["id"])
    folder = scene.new_folder()
    scene.run_client("export", str(folder), "--key-prefix", image["key"])
    if scene.rng.random() < 0.5:
        options = ["--key-prefix", f"{scene.prefix}import{len(scene.history)}/"]
    else:
        options = ["--include-closed"] if scene.rng.random() < 0.7 else []
        yield from delete_image(scene, image)
    rows = _import_folder(scene, folder, *options)
    for row in rows:
        scene.model.demand(row["id"], hiding)
        scene.model.publicity.set_window(row["id"], window._asdict())
    scene.refresh()
    _keep_links(scene, rows)
    # The photo may be as public as it was before.
    yield Intent(publishes=[scene.subject(image)] if window.is_open and not hiding.by_path else ())


@operation(weight=2)
def import_export_after_deleting(scene: Scene) -> Steps:
    """Exports all images, deletes or trashes one, exports again into the same folder, and imports that elsewhere."""
    model = scene.model
    exported = {image["key"]: image for image in model.uploads if image["key"]}
    # If all of its images are gone, `export` changes nothing.
    if not 2 <= len(exported) <= MAX_EXPORTED:
        raise NotPossible
    hidings = {key: model.hiding_of(image["id"]) for key, image in exported.items()}
    gone = an_image(scene)
    folder = scene.new_folder()
    scene.run_client("export", str(folder), "--key-prefix", scene.prefix)
    yield from scene.rng.choice([trash_image, delete_image])(scene, gone)
    scene.run_client("export", str(folder), "--key-prefix", scene.prefix)

    elsewhere = f"{scene.prefix}import{len(scene.history)}/"
    rows = _import_folder(scene, folder, "--key-prefix", elsewhere)
    for row in rows:
        key = row["key"].removeprefix(elsewhere)
        model.demand(row["id"], hidings[key])
        model.publicity.set_window(row["id"], model.publicity.window_of(exported[key]["id"])._asdict())
        if key == gone["key"]:
            model.publicity.end(row["id"])
    scene.refresh()
    _keep_links(scene, rows)
    yield Intent()
