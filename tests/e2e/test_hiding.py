"""`image-processor hide` against a running service."""

import hashlib
import os
import re
import signal
import subprocess
import sys
from email.utils import formatdate
from io import BytesIO
from itertools import count
from pathlib import Path
from random import Random
from time import time
from unittest.mock import patch
from uuid import uuid4
from zipfile import ZipFile

import httpx
import pytest
import typer
from PIL import Image
from PIL.PngImagePlugin import PngInfo

from cli.messages import RequestFailed
from cli.moving.importing.exports.manifest import MANIFEST, Line
from cli.pictures import visitor
from cli.pictures.hide import command, review
from cli.pictures.hide.step_edit import StepEdit
from image_processor_client import AsyncClient, Client, Password, Refused
from tests.e2e.conftest import standalone_with
from tests.support.files.pdf_files import page, pdf
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command

pytestmark = pytest.mark.slow

AREA = "redact:300x80+40+500:000000"
CORNER = "redact:9x9+0+0:000000"
SIZE = (1200, 900)
SAMPLES = Path(__file__).parents[2] / "samples"
SOURCES = (
    "sources: {shop: {owner: user, public: true, cloudinary_url: 'cloudinary://123:a-secret-of-more-than-32-characters@acme'},"
    " street: {owner: user, public: true, key_prefix: street/, defaults: 'steps=redact:900x900+6000+6000:000000'},"
    " all: {owner: other, public: true, key_prefix: ''}}"
)


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hiding")
    (folder / "config.yaml").write_text(SOURCES)
    with standalone_with(folder, f"--source=origin={SAMPLES}") as url:
        yield url


@pytest.fixture
def client(url):
    with Client(url, Password("user", "password")) as client:
        yield client


def upload(client, folder, color, size=SIZE, **options):
    """Uploads a file that no other test has, because `hide` fails while the account has the same file again."""
    comment = PngInfo()
    comment.add_text("Comment", uuid4().hex)
    Image.new("RGB", size, color).save(folder / "car.png", pnginfo=comment)
    return client.wait(client.upload(folder / "car.png", **options)["id"])


def hide(url, image, *arguments, answers=None, typed_ahead=b""):
    """Types an answer into a terminal after each question, or else passes --yes."""
    if answers is None:
        return run_command("hide", image["id"], *arguments, "--url", url, "--yes")
    (keyboard, terminal), left, echo = os.openpty(), iter(answers), typer.echo

    def answer(text, **options):
        echo(text, **options)
        if text.endswith("[y/N] "):
            keys.write(f"{next(left)}\n".encode())

    with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal) as stdin, patch.object(sys, "stdin", stdin):
        keys.write(typed_ahead)
        with patch.object(typer, "echo", answer):
            return run_command("hide", image["id"], *arguments, "--url", url)


async def hide_with_hook(url, image, after_response):
    def http():
        return httpx.AsyncClient(trust_env=False, verify=False, timeout=60, event_hooks={"response": [after_response]})  # noqa: S501 (no TLS)

    async with AsyncClient(url, Password("user", "password"), http=http()) as client, http() as stranger:
        await command.hide(client, stranger, image["id"], StepEdit(CORNER), interactive=False)


def get(url):
    return httpx.get(url, timeout=60, trust_env=False)


def is_hidden(content):
    picture = Image.open(BytesIO(content)).convert("L").resize(SIZE)
    return picture.getpixel((190, 540)) < 20 < picture.getpixel((800, 200))


def test_the_area_is_hidden_everywhere_and_another_picture_of_the_key_stays(url, client, tmp_path):
    options = {
        "key": "shop/my car",
        "replace": True,
        "renditions": {"wide": "resize:400|format:webp", "small": "resize:200"},
    }
    unrelated, earlier, old = [
        upload(client, tmp_path, color, tags=["car"], **options) for color in ("pink", "yellow", "white")
    ]
    client.add_rendition(old["id"], "later", "resize:300")
    by_path = [f"{url}/s/shop/my%20car?w=400", f"{url}/cloudinary/acme/image/upload/w_400/my%20car.jpg"]
    assert not any(is_hidden(get(each).content) for each in by_path)

    code, output, errors = hide(url, old, AREA, answers="yyn")

    assert code == 0, errors
    assert re.findall(r"^(still public|kept as you chose): (.*)", output, re.MULTILINE) == [
        ("kept as you chose", unrelated["id"])
    ]
    [new] = client.images(key=old["key"])
    assert (new["rendition"], new["tags"], (new["width"], new["height"])) == ("wide", ["car"], SIZE)
    assert {name: each["result"]["width"] for name, each in new["renditions"].items()} == {
        "wide": 400,
        "small": 200,
        "later": 300,
    }
    for each in by_path + [each["result"]["url"] for each in new["renditions"].values()]:
        assert is_hidden(get(each).content), each
    with ZipFile(BytesIO(get(client.create_archive(key_prefix="shop/")["url"]).content)) as archive:
        assert [is_hidden(archive.read(name)) for name in archive.namelist()] == [True]
    assert [get(each["result"]["url"]).status_code for each in (unrelated, earlier, old)] == [200, 404, 404]
    assert [each["id"] for each in client.images(former_key=old["key"])] == [unrelated["id"]]


def test_the_area_is_hidden_in_an_image_without_key_or_renditions(url, client, tmp_path):
    old = upload(client, tmp_path, "white", processing="none", tags=["car"], metadata={"lot": 7})

    assert hide(url, old, AREA).returncode == 0

    [new] = client.images(key=old["id"])
    assert is_hidden(client.download(new["id"], original=True))
    assert (new["result"], client.get(old["id"])["trashed"]) == (None, True)
    assert (new["tags"], new["metadata"]) == (["car"], {"lot": 7})


def test_an_image_without_a_key_stays_private_where_a_source_shows_every_key(url, tmp_path):
    with Client(url, Password("other", "password")) as client:
        old = upload(client, tmp_path, "white", (40, 30))
        path = f"{url}/s/all/"
        Image.effect_noise((400, 300), 50).save(tmp_path / "cut.jpg")
        # With its end marker, the file is uploaded, and only the worker finds the damage.
        (tmp_path / "cut.jpg").write_bytes((tmp_path / "cut.jpg").read_bytes()[:9000] + b"\xff\xd9")

        for edit, code in ((f"--file={tmp_path}/cut.jpg", 1), (CORNER, 0)):
            assert hide(url, old, edit, "--user", "other").returncode == code
            assert get(path + old["id"]).status_code == 404
        assert client.get(old["id"])["trashed"]


def test_an_image_that_was_restored_under_another_key_is_hidden_again(url, client, tmp_path):
    old = upload(client, tmp_path, "white", (40, 30), key="first place")
    assert hide(url, old, CORNER).returncode == 0
    client.allow_file(old["id"])
    client.restore(old["id"], key="second place")

    assert hide(url, old, CORNER).returncode == 0

    assert {each["key"] for each in client.images(name=old["id"])} == {"first place", "second place"}
    assert client.get(old["id"])["trashed"]


@pytest.mark.parametrize("key", ["not-the-admins", None])
def test_an_admin_changes_nothing_and_learns_how_to_get_the_owners_key(url, client, tmp_path, key):
    old = upload(client, tmp_path, "white", key=key)
    with Client(url, Password("admin-user", "password")) as admin:
        before = list(admin.images())

        code, _, output = hide(url, old, AREA, "--user", "admin-user")

        assert list(admin.images()) == before
    assert client.get(old["id"]) == old
    assert re.search(rf"keys add hiding-\d+ --account {old['owner']} ", output)
    assert (code, get(old["result"]["url"]).status_code) == (1, 200)


def test_the_id_of_an_earlier_version_changes_nothing(url, client, tmp_path):
    earlier, _ = [upload(client, tmp_path, color, key="twice", replace=True) for color in ("pink", "white")]
    before = list(client.images())

    assert "the current image's ID" in hide(url, earlier, AREA).stderr
    assert list(client.images()) == before


def test_the_area_is_hidden_in_a_jpeg_near_the_upload_limit(url, client, tmp_path):
    size = (4000, 3000)
    Image.frombytes("RGB", size, Random(0).randbytes(4000 * 3000 * 3)).save(tmp_path / "large.jpg", quality=86)
    old = client.wait(client.upload(tmp_path / "large.jpg", key="large", processing="resize:200")["id"])
    assert old["size_bytes"] > 9_000_000

    assert hide(url, old, AREA).returncode == 0

    [new] = client.images(key="large")
    picture = Image.open(BytesIO(client.download(new["id"], original=True))).convert("L")
    assert picture.size == size
    assert picture.crop((60, 520, 320, 560)).getextrema()[1] < 20


def upload_pdf(client, folder):
    (folder / "two.pdf").write_bytes(pdf(page(f"% {uuid4()}\n"), page("")))
    renditions = {"back": "page:2|resize:100", "front": "resize:100"}
    return client.wait(client.upload(folder / "two.pdf", key=folder.name, replace=True, renditions=renditions)["id"])


def test_a_pdf_is_replaced_by_a_tiff_of_its_pages_but_not_by_a_pdf_with_a_box(url, client, tmp_path):
    old = upload_pdf(client, tmp_path)
    (tmp_path / "boxed.pdf").write_bytes(pdf(page(""), page("0 0 50 50 re f")))
    for name in ("black", "gray"):
        edited = Image.new("RGB", (40, 30), name)
        edited.save(tmp_path / f"{name}.tif", save_all=True, append_images=[edited])

    code, _, errors = hide(url, old, f"--file={tmp_path}/boxed.pdf")
    assert (code, "under a drawn box" in errors, next(client.images())) == (1, True, old)

    code, _, errors = hide(url, old, CORNER)
    assert (code, "with all 2 pages" in errors, next(client.images())) == (1, True, old)

    code, _, errors = hide(url, old, f"--file={tmp_path}/black.tif")

    assert code == 0, errors
    [new] = client.images(key=old["key"])
    assert (new["pages"], set(new["renditions"])) == (2, {"front", "back"})
    assert "other STEPS or another file" in hide(url, old, f"--file={tmp_path}/gray.tif").stderr


def test_nothing_is_trashed_after_a_refused_upload(url, client, tmp_path):
    upload(client, tmp_path, "white", key=tmp_path.name)
    old = upload(client, tmp_path, "pink", key=tmp_path.name, replace=True, processing="crop:100x100+500+500")
    Image.new("RGB", (40, 30)).save(tmp_path / "small.png")
    before = list(client.images())

    code, _, errors = hide(url, old, f"--file={tmp_path}/small.png", answers="yy")

    assert (code, "422" in errors, list(client.images())) == (1, True, before)


def test_an_earlier_version_that_nobody_looked_at_fails_every_run_until_it_is_trashed(url, client, tmp_path):
    earlier, old = [upload(client, tmp_path, each, (40, 30), key="unseen", replace=True) for each in ("pink", "white")]

    for _ in range(2):
        code, output, errors = hide(url, old, CORNER)
        assert (code, f"still public: {earlier['id']}" in output, "without --yes" in errors) == (1, True, True)
    assert hide(url, old, CORNER, answers="yn").returncode == 0
    client.trash(earlier["id"])

    assert hide(url, old, CORNER).returncode == 0


def test_nothing_changes_without_consent_or_without_a_hidden_area(url, client, tmp_path):
    old = upload(client, tmp_path, "white", (40, 30))

    assert run_command("hide", old["id"], CORNER, "--url", url).returncode == 2
    assert hide(url, old, CORNER, answers="n", typed_ahead=b"y\n").returncode == 1
    assert hide(url, old, "quality:90").returncode == 2
    assert hide(url, old, f"{CORNER}|{AREA}").returncode == 1
    assert hide(url, old, f"--file={tmp_path}/car.png").returncode == 1
    assert next(client.images()) == old


def test_the_files_for_a_look_are_private_and_removed(url, client, tmp_path, monkeypatch):
    earlier, old = [upload(client, tmp_path, color, (40, 30), key="look", replace=True) for color in ("pink", "white")]
    seen = []

    async def look(_):
        folder = Path(sys.stdout.getvalue().splitlines()[-1].strip())
        seen.extend([folder, folder.stat().st_mode & 0o777, {each.name for each in folder.iterdir()}])

    monkeypatch.setattr(review, "confirm", look)
    hide(url, old, CORNER, answers="")

    assert [seen[0].exists(), *seen[1:]] == [False, 0o700, {"copy.png", f"{earlier['id']}.png"}]
    assert f"still public: {earlier['id']}" in hide(url, old, CORNER).stdout


def test_frames_full_metadata_and_many_renditions_are_kept(url, client, tmp_path):
    first, second = [Image.new("RGB", (40, 30), color) for color in ("white", "yellow")]
    first.save(tmp_path / "a.gif", save_all=True, append_images=[second])
    renditions = {f"r{number}": "resize:20" for number in range(20)}
    old = client.wait(
        client.upload(tmp_path / "a.gif", key="gif", metadata={"a": "x" * 4088}, renditions=renditions)["id"]
    )
    client.add_rendition(old["id"], "z", "resize:10")

    assert hide(url, old, CORNER).returncode == 0

    [new] = client.images(key="gif")
    assert (new["metadata"], len(new["renditions"])) == (old["metadata"], 21)
    copy = Image.open(BytesIO(client.download(new["id"], original=True)))
    copy.seek(1)
    assert copy.convert("L").getpixel((4, 4)) < 20


def cut_after(requests):
    numbers = count(1)

    async def cut(_):
        if next(numbers) == requests:
            raise EOFError

    return cut


@pytest.mark.parametrize("has_key", [True, False])
async def test_the_same_command_finishes_after_a_cut_at_any_request(url, client, tmp_path, has_key):
    for requests in count(1):
        old = upload(
            client, tmp_path, "white", (40, 30), processing="resize:20", key=f"cut/{requests}" if has_key else None
        )
        try:
            await hide_with_hook(url, old, cut_after(requests))
            break
        except EOFError:
            await hide_with_hook(url, old, cut_after(None))
        assert [each["key"] for each in client.images(name=old["id"])] == [old["key"] or old["id"]]
        assert client.get(old["id"])["trashed"]
    assert requests > 12


@pytest.mark.parametrize("moment", ["preview", "last read", "upload"])
async def test_nothing_is_trashed_if_somebody_replaces_the_image_meanwhile(url, client, tmp_path, moment):
    old = upload(client, tmp_path, "white", (40, 30), key=moment)
    reads = count(1)
    rivals = []

    async def interfere(response):
        path = response.url.path
        moments = {
            "preview": "preview" in path,
            "last read": path.endswith(old["id"]) and next(reads) == 2,
            "upload": response.status_code == 202,
        }
        if moments[moment] and not rivals:
            rivals.append(upload(client, tmp_path, "pink", (40, 30), key=moment, replace=True))

    with pytest.raises(RequestFailed, match="Somebody"):
        await hide_with_hook(url, old, interfere)
    assert not any(client.get(each["id"])["trashed"] for each in (old, *rivals))


@pytest.mark.parametrize("route", ["i", "s", "untagged"])
async def test_a_cached_picture_fails_every_run_until_it_is_purged(url, client, tmp_path, monkeypatch, route):
    monkeypatch.setattr(visitor, "PAUSES_SECONDS", (0,))
    old = upload(client, tmp_path, "white", (40, 30), key=f"shop/{route}")
    cached = get(old["result"]["url"] if route == "i" else f"{url}/s/shop/{route}")
    if route == "untagged":  # CDNs keep the tags from visitors
        del cached.headers["Cache-Tag"], cached.headers["Surrogate-Key"]
        cached.headers["Last-Modified"] = formatdate(time() - 60, usegmt=True)

    async def cache(response):
        if response.url == cached.url:
            response.status_code, response.headers = cached.status_code, cached.headers

    for _ in range(2):
        with pytest.raises(RequestFailed, match="a cache still serves"):
            await hide_with_hook(url, old, cache)
    await hide_with_hook(url, old, cut_after(None))


def test_a_sources_copy_is_refused(url):
    assert get(f"{url}/s/origin/sample.jpg?w=20").status_code == 200
    with Client(url, Password("admin-user", "password")) as admin:
        [copy] = admin.images(key="origin/sample.jpg")

    code, _, errors = hide(url, copy, CORNER, "--user", "admin-user")

    assert (code, "at its origin" in errors) == (1, True)
    assert f"image-processor takedown {copy['id']}" in errors


@pytest.mark.parametrize("has_key", [False, True])
def test_the_copy_keeps_the_window(url, client, tmp_path, has_key):
    window = {"public_from": "2090-01-01T00:00:00Z", "public_until": "2091-01-01T00:00:00Z"}
    old = upload(client, tmp_path, "white", (47 + has_key, 33), key=tmp_path.name if has_key else None, **window)

    code, _, errors = hide(url, old, CORNER)

    assert code == 0, errors
    [new] = client.images(key=old["key"] or old["id"])
    assert [new[name] for name in window] == [old[name] for name in window]
    assert get(new["result"]["url"]).status_code == 404


def test_the_copy_stays_private(url, client, tmp_path):
    old = upload(client, tmp_path, "white", (51, 33), key=None, private=True)

    code, _, errors = hide(url, old, CORNER)

    assert code == 0, errors
    [new] = client.images(key=old["id"])
    assert (new["private"], new["result"]["url"]) == (True, None)


@pytest.mark.parametrize(("size", "code"), [((80, 60), 1), ((40, 30), 0)])
def test_a_file_must_keep_the_size_if_a_rendition_hides_an_area(url, client, tmp_path, size, code):
    old = upload(client, tmp_path, "white", (40, 30), processing=CORNER)
    Image.new("RGB", size).save(tmp_path / "edited.png")

    assert hide(url, old, f"--file={tmp_path}/edited.png").returncode == code


@pytest.mark.parametrize("is_earlier_version", [True, False])
def test_another_upload_of_the_file_fails_every_run_until_it_is_trashed(url, client, tmp_path, is_earlier_version):
    other = upload(client, tmp_path, "white", (40, 30), key=tmp_path.name if is_earlier_version else None)
    content = (tmp_path / "car.png").read_bytes()
    between = upload(client, tmp_path, "pink", (40, 30), key=tmp_path.name, replace=True)
    old = client.wait(client.upload(content, key=tmp_path.name, replace=True)["id"])
    client.trash(between["id"])

    for _ in range(2):
        code, output, errors = hide(url, old, CORNER)
        assert code == 1
        assert output.splitlines()[-1].startswith(f"still public: {other['id']}")
        assert "Trash" in errors
    client.trash(other["id"])

    assert hide(url, old, CORNER).returncode == 0


@pytest.mark.parametrize(
    ("name", "start"), [("my.car.png", "my.car-hidden-"), ('ä"' * 125 + ".png", "ä")], ids=["short", "long"]
)
def test_the_copy_has_the_old_name_and_is_recognized_however_often_it_is_hidden(url, client, tmp_path, name, start):
    # With its own height, no other test's copy is one of the files that this one hides.
    old = client.update(
        upload(client, tmp_path, "white", (40, 32 + len(start)), key=tmp_path.name)["id"], filename=name
    )

    for left in range(5):
        steps = f"redact:4x4+{left * 5}+0:000000"
        assert hide(url, old, steps).returncode == 0
        assert "Going on" in hide(url, old, steps).stdout
        [new] = client.images(key=tmp_path.name)
        assert new["filename"].startswith(start)
        assert re.search(rf"-hidden-{old['id']}-[0-9a-f]{{16}}\.png$", new["filename"])
        old = new


def upload_copy_as_1_48(client, old):
    content = client.preview(old["id"], f"{CORNER}|format:png")
    digest = hashlib.sha256(f"{CORNER} {hashlib.sha256(content).hexdigest()}".encode()).hexdigest()
    name = f"hidden-{old['id']}-{digest[:16]}.png"
    return client.wait(client.upload(content, filename=name, key=old["key"], replace=True)["id"])


def test_an_interrupted_run_of_1_48_is_finished(url, client, tmp_path):
    old = upload(client, tmp_path, "white", (40, 30), key=tmp_path.name)
    copy = upload_copy_as_1_48(client, old)

    assert f"Going on with the copy {copy['id']}" in hide(url, old, CORNER).stdout
    assert client.get(old["id"])["trashed"]


@pytest.mark.parametrize("key", ["synced", None])
def test_the_original_is_refused_until_its_owner_allows_it(url, client, tmp_path, key):
    old = upload(client, tmp_path, "white", (40, 30), key=key)
    assert hide(url, old, CORNER).returncode == 0
    [copy] = client.images(key=key or old["id"])
    client.update(copy["id"], filename="renamed.png")

    with pytest.raises(Refused, match=f"DELETE /api/v1/hidden-files/{old['id']}") as refusal:
        client.upload(tmp_path / "car.png", key=key, replace=bool(key))
    assert (refusal.value.status, refusal.value.slug) == (409, "hidden-file")

    client.allow_file(old["id"])
    assert client.upload(tmp_path / "car.png", key=key, replace=bool(key))["sha256"] == old["sha256"]


def test_an_import_reports_the_refusal_of_a_hidden_original(url, client, tmp_path):
    old = upload(client, tmp_path, "white", (40, 30), key=f"{tmp_path.name}/car.png")
    hide(url, old, CORNER)
    [copy] = client.images(key=old["key"])
    client.delete(old["id"])
    options = ["--url", url, f"--key-prefix={tmp_path.name}/", f"--out={tmp_path}/.report.csv", "--replace"]

    code, _, errors = run_command("import", str(tmp_path), *options)

    assert (code, f"/api/v1/hidden-files/{old['id']}" in errors) == (0, True)
    assert client.get(copy["id"])["key"] == old["key"]


@pytest.mark.parametrize("case", ["trashed", "moved", "replaced"])
def test_an_import_skips_a_hidden_original_whose_copy_has_lost_the_key(url, client, tmp_path, case):
    old = upload(client, tmp_path, "white", (60 + len(case), 31), key=f"{tmp_path.name}/car.png")
    hide(url, old, CORNER)
    [copy] = client.images(key=old["key"])
    if case == "trashed":
        client.update(copy["id"], trashed=True)
    elif case == "moved":
        client.update(copy["id"], key=f"{tmp_path.name}/sale/car.png")
    else:
        client.wait(client.upload(photo_jpeg(40, 30), key=old["key"], replace=True)["id"])

    arguments = [
        "import",
        str(tmp_path),
        "--url",
        url,
        f"--key-prefix={tmp_path.name}/",
        f"--out={tmp_path}/.report.csv",
    ]
    code, _, errors = run_command(*arguments, "--replace")

    assert (code, "car.png: skipped: " in errors) == (0, True)
    assert list(client.images(sha256=old["sha256"])) == []


@pytest.mark.parametrize("case", ["deleted", "hidden twice", "imported before"])
def test_an_export_doesnt_bring_back_a_hidden_image_without_a_key(url, client, tmp_path, case):
    # With its own width, each case's copy is another file too.
    old = upload(client, tmp_path, "white", (40 + len(case), 30))
    line = Line(path="car.png", id=old["id"], key=None, filename="car.png", sha256=old["sha256"])
    if case == "imported before":
        line.id = str(uuid4())
    (tmp_path / MANIFEST).write_text(line.model_dump_json())
    assert hide(url, old, CORNER).returncode == 0
    if case == "hidden twice":
        [copy] = client.images(key=old["id"])
        assert hide(url, copy, "redact:9x9+20+0:000000").returncode == 0
    if case != "imported before":
        client.delete(old["id"])

    code, _, errors = run_command("import", str(tmp_path), "--url", url, f"--out={tmp_path}/report.csv")

    reason = "is in the trash" if case == "imported before" else "hidden-files"
    assert (code, reason in errors, list(client.images(sha256=old["sha256"]))) == (0, True, [])


def test_an_export_names_the_old_pictures_that_it_keeps(url, client, tmp_path):
    out = tmp_path / "out"
    export = ["export", str(out), "--url", url, f"--tag={tmp_path.name}"]
    key = f"{tmp_path.name}/car.png"
    earlier = upload(client, tmp_path, "pink", (40, 30), key=key, tags=[tmp_path.name])
    assert run_command(*export).returncode == 0
    old = upload(client, tmp_path, "white", (40, 30), key=key, replace=True)
    keyless = upload(client, tmp_path, "yellow", (40, 30), tags=[tmp_path.name])
    assert run_command(*export).returncode == 0
    assert hide(url, old, CORNER, answers="yy").returncode == hide(url, keyless, CORNER).returncode == 0

    code, _, errors = run_command(*export)

    named = re.findall(r"^(.*): It shows an area that was hidden", errors, re.MULTILINE)
    assert (code, {Path(path).parent.name for path in named}) == (1, {each["id"] for each in (earlier, old, keyless)})
    for path in named:
        (out / path).unlink()
    assert run_command(*export).returncode == 0


def test_only_an_admin_lists_another_accounts_hidden_files(url, client, tmp_path):
    images = [upload(client, tmp_path, "white", (40, 30)) for _ in range(2)]
    for each in images:
        client.refuse_file(each["id"])
    headers = {"Authorization": f"Bearer {client.token()}"}
    with httpx.Client(base_url=url, headers=headers, params={"limit": 1}, trust_env=False) as http:
        cursor = http.get("/api/v1/hidden-files").json()["next_cursor"]
        second_page = http.get("/api/v1/hidden-files", params={"cursor": cursor}).json()

    with Client(url, Password("admin-user", "password")) as admin, Client(url, Password("other", "password")) as other:
        listed = list(admin.hidden_files(owner=images[0]["owner"]))
        with pytest.raises(Refused, match="admin"):
            list(other.hidden_files(owner=images[0]["owner"]))
    assert (images[0]["id"], images[0]["sha256"]) in [(each["image_id"], each["sha256"]) for each in listed]
    assert second_page["items"] == listed[1:2]


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"])
def test_a_signal_removes_the_private_folder_and_warns(url, client, tmp_path, name):
    old = upload(client, tmp_path, "white", (40, 30))
    log = tmp_path / "log"
    keyboard, terminal = os.openpty()
    # The tests may run where these signals are ignored, as under nohup.
    program = f"import signal, cli; signal.signal(signal.{name}, signal.SIG_DFL); cli.start()"
    arguments = [sys.executable, "-c", program, "hide", old["id"], CORNER, "--url", url]
    with log.open("w") as output, subprocess.Popen(arguments, stdin=terminal, stdout=output, stderr=output) as process:
        try:
            wait_until(lambda: "[y/N]" in log.read_text(), "the question", 60)
            process.send_signal(signal.Signals[name])
            assert process.wait(30) != 0
        finally:
            process.kill()
            os.close(keyboard)
            os.close(terminal)

    [folder] = re.findall(r"^  (/.*)", log.read_text(), re.MULTILINE)
    assert not Path(folder).exists()
    assert "The area may still be public" in log.read_text()


def test_a_photo_beyond_the_limit_is_shown_and_gets_a_smaller_copy(url, client, tmp_path):
    Image.new("L", (9000, 7500), "white").save(tmp_path / "large.jpg")
    renditions = {"small": "resize:200", "covered": "redact:90x90+0+0|resize:200"}
    old = client.wait(client.upload(tmp_path / "large.jpg", key="street/large", renditions=renditions)["id"])
    assert Image.open(BytesIO(get(f"{url}/s/street/large?w=300").content)).size == (300, 250)
    area = "redact:3000x3000+0+0:000000"

    code, _, errors = hide(url, old, area)
    assert (code, "|redact:900x900+6000+6000:000000" in errors) == (1, True), errors
    code, output, errors = hide(url, old, f"{area}|redact:900x900+6000+6000:000000")

    assert code == 0, errors
    assert "4500x3750 pixels instead of 9000x7500" in output
    assert "the rendition covered, which names an area" in output
    [new] = client.images(key="street/large")
    assert list(new["renditions"]) == ["small"]
    copy = Image.open(BytesIO(client.download(new["id"], original=True))).convert("L")
    assert max(copy.getpixel((1499, 1499)), copy.getpixel((3200, 3200))) < 20 < copy.getpixel((1520, 1520))
