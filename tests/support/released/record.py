"""Records what a release offers and the data that it writes: `python -m tests.support.released.record COMMIT`.

It runs that commit's code with its own Pillow and today's other libraries, and needs the services of
`scripts/services up`.
Put libraries that only the release needs on PYTHONPATH: uuid6 for 0aa06b8, pi-heif for 0d4b020, py-svg-hush for
998a3b2e, unicode-segmentation-rs for 501dec95.
"""

import hashlib
import json
import shutil
import sqlite3
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import venv
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

from minio import Minio

from common.config.settings import load
from tests.e2e.conftest import own_services
from tests.support.files.credited_files import saved, xmp
from tests.support.files.pictures import photo_jpeg
from tests.support.released.own_pillow import pillow_of
from tests.support.running.stack import Process, Stack
from tests.support.servers.programs import service_program

RECORDS = Path(__file__).parents[2] / "data/released"
OFFER = Path(__file__).with_name("offer.py")
ENVIRONMENT = {"WORKER_PROCESSES": "1"}
LINK_KEYS = {"LINK_KEYS": "5eed" * 16}
PHOTO = photo_jpeg(96, 64)
DAMAGED = PHOTO[: len(PHOTO) * 2 // 3] + PHOTO[-2:]
LOGO = b'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"><rect width="40" height="20"/></svg>'
SOURCES = "sources: {photos: {origin: ./origin, public: true}}\n"
SLOW_STEPS = "resize:3000|blur:5|resize:30"
QUOTA_BYTES = 5 * 2**30
FAR_FUTURE = "2999-01-01T00:00:00Z"


def object_store(settings):
    return Minio(settings.minio_endpoint, "minioadmin", "minioadmin", secure=False)


def response_of(stack, user, path):
    """Returns what must stay the same in the response to a GET."""
    caller = stack.as_user("admin-user") if "owner=" in path else user
    response = stack.http.get(path, headers={} if path.startswith(("/i/", "/s/")) else caller)
    if not response.is_success:
        return response.status_code
    if response.headers["content-type"].startswith("image/"):
        return [
            response.headers["content-type"],
            response.headers["etag"],
            hashlib.sha256(response.content).hexdigest(),
        ]

    def lasting(fields):
        return {
            name: urlsplit(value).path if name == "url" else value for name, value in fields if name != "download_url"
        }

    return response.json(object_pairs_hook=lasting)


def library_of(stack, user):
    """Returns what an export and an import must keep of each image."""
    images = stack.http.get("/api/v1/images?earlier=false&limit=100", headers=user).json()["items"]
    fields = ("key", "sha256", "filename", "tags", "metadata", "focus")
    return sorted(({name: image[name] for name in fields} for image in images), key=repr)


def install(commit, folder):
    """Returns a Python that imports the commit's code and its Pillow."""
    venv.create(folder / "venv", symlinks=True)
    subprocess.run(["tar", "-x", "-C", folder], input=subprocess.check_output(["git", "archive", commit]), check=True)
    (packages,) = folder.glob("venv/lib/*/site-packages")
    paths = folder, folder / "client", pillow_of(commit), sysconfig.get_path("purelib")
    (packages / "release.pth").write_text("".join(f"{path}\n" for path in paths))
    return str(folder / "venv/bin/python")


def use_links_and_webhooks(stack, user, image_id):
    """Returns the paths that show what was stored."""
    hook = stack.http.post("/api/v1/webhooks", headers=user, json={"url": f"{stack.url}/hook"}).json()["id"]
    image = f"/api/v1/images/{image_id}"
    waiting = user | {"Prefer": "wait=30"}
    thumb = stack.http.put(
        f"{image}/renditions/thumb", headers=waiting, json={"processing": "resize:16x16:fill|format:webp"}
    )
    link = stack.http.post(f"{image}/links", headers=user, json={"processing": "resize:24|format:png"})
    stack.http.patch(f"/api/v1/webhooks/{hook}", headers=user, json={"enabled": False}).raise_for_status()
    links = [urlsplit(url).path for url in (thumb.json()["result"]["url"], link.json()["url"])]
    return [*links, f"{image}/renditions/thumb", f"/api/v1/webhooks/{hook}"]


def use_labels_and_tickets(stack, user):
    """Returns the paths that show what was stored, and that of a ticket which has one upload left."""
    labels = {"tag": ["Käse", "Sommer 猫"], "metadata": '{"alt": "Käse"}', "key": "shop/käse.jpg"}
    mark = stack.upload(user, PHOTO, processing="none", **labels).json()["id"]
    options = {"max_uploads": 2, "processing": "resize:20", "tags": ["visitor"]}
    ticket = urlsplit(stack.http.post("/api/v1/tickets", headers=user, json=options).json()["url"]).path
    sent = stack.http.post(ticket, files={"file": PHOTO}, headers={"Prefer": "wait=30"}).json()["id"]
    steps = f"resize:40x40:fill:auto|watermark:{mark}|format:auto"
    link = urlsplit(
        stack.http.post(f"/api/v1/images/{sent}/links", headers=user, json={"processing": steps}).json()["url"]
    ).path
    lists = [
        "/api/v1/tags",
        "/api/v1/images?tag=käse",
        "/api/v1/images?tag=visitor",
        "/api/v1/images?key=shop/käse.jpg",
    ]
    return [link, *lists, f"/api/v1/images/{mark}/original"], ticket


def upload_to_key(stack, user, key, width, **form):
    """Returns the id of the completed image.

    Each width is another file.
    """
    sent = stack.upload(user, photo_jpeg(width, 64), key=key, processing="resize:32", **form).json()["id"]
    assert stack.final(user, sent)["status"] == "completed"
    return sent


def use_folders_and_replacements(stack, user):
    """Returns the paths that show what was stored."""
    key = "küche/pans/wok.jpg"
    old = upload_to_key(stack, user, key, 80, tag="wok")
    new = upload_to_key(stack, user, key, 88, replace="true")
    stack.http.patch(f"/api/v1/images/{new}", headers=user, json={"focus": [0.3, 0.7]}).raise_for_status()
    upload_to_key(stack, user, "küche/cup.jpg", 72)
    upload_to_key(stack, user, "drafts/next.jpg", 104)
    folders = [f"/api/v1/folders?key_prefix={prefix}" for prefix in ("", "küche/")]
    lists = [f"/api/v1/images?{query}" for query in ("key_prefix=küche/", f"key={key}", "tag=wok")]
    return [
        *folders,
        *lists,
        *(f"/api/v1/images/{each}{part}" for each in (old, new) for part in ("", "/content", "/original")),
    ]


def use_source(stack):
    """Returns the paths that show a copy and its sizes.

    The origin ends empty, so it counts as unavailable and the copy stays.
    """
    file = stack.folder / "origin/pets/cat.jpg"
    sizes = [f"/s/photos/pets/cat.jpg?{query}" for query in ("w=40", "w=20&fm=webp")]
    file.parent.mkdir()
    file.write_bytes(photo_jpeg(112, 64))
    for size in sizes:
        stack.http.get(size).raise_for_status()
    shutil.rmtree(file.parent)
    return [*sizes, "/api/v1/images?owner=source:photos", "/api/v1/folders?owner=source:photos&key_prefix=photos/"]


def use_svg_and_trash(stack, user):
    """Returns the paths that show an SVG and its rendition.

    The trash is left empty, because it empties itself as time passes.
    """
    logo = stack.upload(user, LOGO, processing="format:svg").json()["id"]
    assert stack.final(user, logo)["status"] == "completed"
    image = f"/api/v1/images/{logo}"
    small = stack.http.put(
        f"{image}/renditions/small", headers=user | {"Prefer": "wait=30"}, json={"processing": "resize:16"}
    )
    for change in ({"key": "logo.svg"}, {"trashed": True}, {"trashed": False}):
        stack.http.patch(image, headers=user, json=change).raise_for_status()
    link = stack.http.post(f"{image}/links", headers=user, json={"processing": "resize:16"})
    links = [urlsplit(url).path for url in (small.json()["result"]["url"], link.json()["url"])]
    return [*links, image, f"{image}/content", f"{image}/original"]


def use_windows_and_takedowns(stack, user):
    """Returns the paths of an embargoed, a licensed, a redacted and a taken-down image, and of their links.

    The image that was taken down is deleted, because the trash empties itself as time passes.
    """
    embargoed = upload_to_key(stack, user, "press/embargoed.jpg", 128, public_from=FAR_FUTURE)
    licensed = upload_to_key(stack, user, "press/licensed.jpg", 136, public_until=FAR_FUTURE)
    redacted = stack.upload(user, photo_jpeg(144, 64), processing="redact:20x20+4+4|resize:32").json()["id"]
    taken_down = upload_to_key(stack, user, "press/wrong.jpg", 152)
    images = [stack.final(user, each) for each in (embargoed, licensed, redacted, taken_down)]

    path = f"/api/v1/images/{taken_down}"
    stack.http.post(f"{path}/takedown", headers=user, json={"reason": "Keine Rechte"}).raise_for_status()
    stack.http.delete(path, headers=user).raise_for_status()
    return [
        *(urlsplit(image["result"]["url"]).path for image in images),
        *(f"/api/v1/images/{image['id']}" for image in images),
        "/api/v1/images?public=false",
        "/api/v1/hidden-files",
    ]


def use_captions_and_focus(stack, user):
    """Returns the paths that show a file's caption, and a crop that follows its focus."""
    file = saved("JPEG", xmp=xmp("<d:description>Grüße vom Hafen</d:description>"))
    sent = stack.upload(user, file, processing="resize:32").json()["id"]
    assert stack.final(user, sent)["embedded"] == {"caption": "Grüße vom Hafen"}
    image = f"/api/v1/images/{sent}"
    stack.http.patch(image, headers=user, json={"focus": [0.2, 0.4]}).raise_for_status()
    square = {"processing": "resize:8x8:fill:focus"}
    stack.http.put(f"{image}/renditions/square", headers=user | {"Prefer": "wait=30"}, json=square).raise_for_status()
    return [image, "/api/v1/images?q=hafen"]


def remake(stack, headers, image_id, steps):
    path = f"/api/v1/images/{image_id}/renditions/default"
    return stack.http.put(path, headers=headers, json={"processing": steps, "remake": True}).raise_for_status().json()


def use_remake(stack, user):
    """Returns the id of an image that has a retired result, and labels but no key."""
    labels = {"tag": ["remade", "Öl"], "metadata": '{"sizes": [1, 2.5], "by": {"name": "猫"}}'}
    sent = stack.upload(user, photo_jpeg(120, 64), processing="resize:32", **labels).json()["id"]
    assert stack.final(user, sent)["status"] == "completed"
    stack.http.patch(f"/api/v1/images/{sent}", headers=user, json={"focus": [0.25, 1]}).raise_for_status()
    assert remake(stack, user | {"Prefer": "wait=30"}, sent, "resize:24")["result"]["width"] == 24
    return sent


def use_quota(stack):
    account = f"/api/v1/accounts/{stack.account()}"
    admin = stack.as_user("admin-user")
    return stack.http.patch(account, headers=admin, json={"max_stored_bytes": QUOTA_BYTES}).json()["max_stored_bytes"]


def use_export(stack, user):
    """Returns the exported images, as the API describes them."""
    subprocess.run([*stack.program, "export", "exported", "--url", stack.url], cwd=stack.folder, check=True)
    return library_of(stack, user)


def use(stack, offer):
    """Leaves a completed, a failed, a deleted and an unfinished image, and `kill -9`s the service."""
    user = stack.as_user()
    ids = [
        stack.upload(user, content, "Käse 猫.jpg", processing="resize:48").json()["id"]
        for content in (PHOTO, DAMAGED, PHOTO)
    ]
    assert [stack.final(user, each)["status"] for each in ids] == ["completed", "failed", "completed"]
    stack.http.delete(f"/api/v1/images/{ids[2]}", headers=user).raise_for_status()
    paths = use_links_and_webhooks(stack, user, ids[0]) if "/links" in offer else []
    more, ticket = use_labels_and_tickets(stack, user) if "/tickets" in offer else ([], None)
    paths += more
    paths += use_source(stack) if "route GET /s/" in offer else []
    paths += use_folders_and_replacements(stack, user) if "/folders" in offer else []
    paths += use_svg_and_trash(stack, user) if "trashed" in offer else []
    paths += use_windows_and_takedowns(stack, user) if "/takedown" in offer else []
    paths += use_captions_and_focus(stack, user) if "read-embedded" in offer else []
    replacement = {"key": "drafts/next.jpg", "replace": "true"} if "/folders" in offer else {}
    paths += [f"/api/v1/images/{each}{part}" for each in ids for part in ("", "/status", "/content", "/original")]
    remade = use_remake(stack, user) if "renditions remake" in offer else None
    quota = use_quota(stack) if "accounts quota" in offer else None
    exported = use_export(stack, user) if "image-processor export" in offer and stack.is_one_process else None
    responses = {path: response_of(stack, user, path) for path in paths}
    for worker in stack.workers:
        worker.stop()
    unfinished = stack.upload(user, PHOTO, processing=SLOW_STEPS, **replacement).json()["id"]
    if remade:
        assert remake(stack, user, remade, SLOW_STEPS)["remaking"]
    stack.kill()
    seen = {
        "answers": responses,
        "failed": ids[1],
        "unfinished": unfinished,
        "ticket": ticket,
        "wanted_key": replacement.get("key"),
        "remade": remade,
        "quota": quota,
        "exported": exported,
    }
    (stack.folder / "seen.json").write_text(json.dumps(seen, indent=1))


def record_one_process(folder, program, offer):
    with closing(Stack(folder, ENVIRONMENT, None, program)) as stack:
        stack.start()
        (folder / "cat.jpg").write_bytes(PHOTO)
        subprocess.run(["touch", "-t", "202601010000", folder / "cat.jpg"], check=True)  # archives lose nanoseconds
        subprocess.run([*program, "push", "cat.jpg", "--url", stack.url, "--out", "pushed"], cwd=folder, check=True)
        use(stack, offer)
    if (notes := folder / "pushed/.image-processor/notes.db").exists():
        with closing(sqlite3.connect(notes)) as database:
            script = "\n".join(database.iterdump()).replace(str(folder.parent), "/example/release")
        notes.unlink()
        with closing(sqlite3.connect(notes)) as database:
            database.executescript(script)


def record_distributed(folder, program, offer):
    settings = load()
    with own_services(settings, is_migrated=False) as services:
        assert Process(["migrate"], services, folder / "migrate.log", program).wait() == 0
        with closing(Stack(folder, services | ENVIRONMENT | LINK_KEYS, settings.issuer, program)) as stack:
            stack.start()
            use(stack, offer)
        dump = subprocess.check_output(
            [service_program("pg_dump"), "--inserts", "--no-owner", "--no-acl", services["POSTGRES_URL"]], text=True
        )
        fetch_objects(object_store(settings), f"{services['S3_PREFIX']}/", folder / "objects")
    # Without psql's own commands, and a setting that older servers lack.
    lines = [line for line in dump.splitlines() if not line.startswith(("\\", "SET transaction_timeout"))]
    (folder / "database.sql").write_text("\n".join(lines))


def fetch_objects(store, prefix, folder):
    for bucket in ("raw-images", "processed-images"):
        for key in (found.object_name for found in store.list_objects(bucket, prefix, recursive=True)):
            store.fget_object(bucket, key, str(folder / bucket / key.removeprefix(prefix)))


def packed(member):
    member.uid = 0
    member.gid = 0
    member.uname = ""
    member.gname = ""
    return None if member.name.endswith(".log") else member


def record(commit, folder):
    python = install(commit, folder)
    target = RECORDS / commit
    target.mkdir(exist_ok=True)
    (target / "offer.json").write_bytes(subprocess.check_output([python, OFFER], cwd=folder))
    for example in ("config.example.yaml", ".env.example"):
        (target / example).write_bytes((folder / example).read_bytes())
    offer = (target / "offer.json").read_text()
    for name, write in (("embedded", record_one_process), ("distributed", record_distributed)):
        (folder / name).mkdir()
        if "route GET /s/" in offer:
            (folder / name / "origin").mkdir()
            (folder / name / "config.yaml").write_text(SOURCES)
        write(folder / name, (python, "-c", "from cli.main import main; main()"), offer)
        with tarfile.open(target / f"{name}.tar.xz", "w:xz") as archive:
            archive.add(folder / name, ".", filter=packed)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        record(sys.argv[1], Path(temporary))
