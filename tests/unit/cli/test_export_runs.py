"""Repeated exports of a library that changes, some of which stop halfway."""

import errno
import hashlib
import itertools
import json
import os
import random
import shutil
from contextlib import closing
from datetime import UTC, datetime

import httpx
import pytest

from cli.messages import RequestFailed, WrongUsage
from cli.moving.export.catalog import Catalog
from cli.moving.export.command import Selection, _export
from cli.moving.export.destinations import FolderDestination
from cli.moving.importing.exports.manifest import EARLIER, MANIFEST, Exported, FilesInFolder
from cli.moving.importing.reporting.report import Tally
from image_processor_client import Refused, Unreachable


def checksum(content):
    return hashlib.sha256(content).hexdigest()


class Library:
    """Stands in for the client.

    An image's tag identifies it in an import.
    """

    def __init__(self, out):
        self.out = out
        self.stored = {}
        self.numbers = itertools.count()
        self.while_listing = lambda: None
        self.rendition = None
        self.hidden = []
        self.trash = []
        self.replaced = {}
        self.hiding = {"hides": [], "hiding_renditions": {}}

    def add(self, key, content=b"cat", tag=None):
        for name, each in self.stored.items():
            if key and each["key"] == key:
                self.replaced[name] = each | {"key": None, "former_key": key}
        self.stored = {name: each for name, each in self.stored.items() if not key or each["key"] != key}
        name = f"id{next(self.numbers):04}"
        self.stored[name] = {
            "id": name,
            "key": key,
            "content": content,
            "tags": [tag or name],
            "filename": "c.png",
            "owner": "me",
        }
        return self.stored[name]

    async def get(self, image_id):
        known = self.stored | self.replaced | {each["id"]: each | {"trashed": True} for each in self.trash}
        if image_id not in known:
            raise Refused(
                httpx.Response(
                    404,
                    json={"type": "urn:image-processor:problem:not-found"},
                    request=httpx.Request("GET", "http://localhost"),
                )
            )
        file = {"sha256": checksum(known[image_id]["content"]), "content_type": "image/png"}
        renditions = {"web": {"processing": "", "result": file, "hides": []}}
        first = {"rendition": "web", "processing": ""}
        return known[image_id] | file | first | self.hiding | {"renditions": renditions}

    def hide(self, image):
        """Returns the copy, which gets the old id as its key if the image had none."""
        self.hidden.append({"image_id": image["id"], "sha256": checksum(image["content"])})
        del self.stored[image["id"]]
        return self.add(image["key"] or image["id"], b"redacted")

    async def hidden_files(self, owner):
        for each in self.hidden:
            yield each

    async def images(self, tags=(), key_prefix=None, sha256=None, trashed=False, **_):
        if sha256:
            for each in self.trash if trashed else self.stored.values():
                if checksum(each["content"]) == sha256:
                    yield each
            return
        last = ""
        while last := min((name for name in self.stored if name > last), default=""):
            if set(tags) <= set(self.stored[last]["tags"]) and (self.stored[last]["key"] or "").startswith(
                key_prefix or ""
            ):
                yield await self.get(last)
            self.while_listing()

    async def save(self, image_id, path, *_, **__):
        image = await self.get(image_id)
        if image["content"] == b"rotten":
            raise Unreachable("Check the address")
        path.write_bytes(image["content"])

    async def usage(self):
        return {}

    async def export(self, writes=1000, tags=(), key_prefix=None):
        """Returns whether all went well.

        After so many `writes`, nothing more is stored, as if the process had been killed.
        """
        put = FolderDestination.put
        done = itertools.count()
        tally = Tally("copied")

        async def limited(*arguments):
            if next(done) >= writes:
                raise OSError(errno.ENOSPC, "No space")
            return await put(*arguments)

        with pytest.MonkeyPatch.context() as patch, closing(Catalog()) as catalog:
            patch.setattr(FolderDestination, "put", limited)
            patch.setattr("os.fsync", lambda _: None)
            try:
                await _export(
                    self, str(self.out), "", Selection("me", tags, key_prefix, self.rendition), catalog, tally
                )
            except* OSError:
                assert next(done) > writes
                tally.counts["failed"] += 1
        return not tally.counts["failed"]

    async def restored(self):
        """Returns the tag, key and bytes of each image that an import gets."""
        source = Exported(self.out / MANIFEST, FilesInFolder(self.out), ())
        return [
            (each.tags[0], None if each.is_keyless else each.key, (await source.fetch(each, self.out)).read_bytes())
            async for each in source.entries()
        ]

    def state(self):
        return {(each["tags"][0], each["key"], each["content"]) for each in self.stored.values()}


@pytest.fixture
def library(tmp_path):
    return Library(tmp_path.resolve())


def change(library, chance):
    key = chance.choice(["a.png", "b.png", "c.png", "d/e.png", None])
    content = bytes([chance.randrange(5)])
    image = chance.choice([each for each in library.stored.values() if each["key"] != "stays.png"])
    action = chance.choice(["add", "move", "delete", "remake"])
    if action == "delete" and len(library.stored) > 2:
        del library.stored[image["id"]]
    elif action == "move" and key:
        for other in library.stored.values():
            if other["key"] == key:
                other["key"] = image["key"] or f"moved/{image['id']}.png"
        image["key"] = key
    elif action == "remake" and library.rendition:
        image["content"] = content
    else:
        library.add(key, content)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_stopped_runs_lose_nothing_and_finished_runs_are_exact(library, seed):
    chance = random.Random(seed)
    library.rendition = None if seed % 3 else "web"
    library.add("a.png")
    library.add("stays.png", b"owl")  # An export stops if all its images are gone.
    assert await library.export()
    finished = set(library.stored)
    since = library.state()
    for _ in range(25):
        for _ in range(chance.randrange(4)):
            change(library, chance)
        since |= library.state()
        if await library.export(writes=chance.randrange(11)):
            finished = set(library.stored)
            since = library.state()
            assert all((library.out / key).read_bytes() == content for _, key, content in since if key)
        restored = await library.restored()
        for name in finished & set(library.stored):
            [(key, content)] = [each[1:] for each in restored if each[0] == name]
            assert (name, key) in {each[:2] for each in since}
            assert (name, content) in {each[::2] for each in since}


@pytest.mark.parametrize("writes", range(8))
async def test_one_version_of_a_replaced_picture_always_imports(library, writes):
    library.add("a")
    await library.export()
    library.add("a", b"dog")
    await library.export(writes)
    assert await library.restored() in ([("id0000", "a", b"cat")], [("id0001", "a", b"dog")])


async def test_every_run_names_a_key_whose_path_has_another_file(library, capsys):
    library.add("a")
    await library.export()
    (library.out / "a").write_bytes(b"")
    for _ in range(2):
        await library.export()
        assert "a: saved as id0000/c.png" in capsys.readouterr().err


@pytest.mark.parametrize("has_exported", [False, True])
async def test_a_service_that_does_not_say_what_images_hide_is_refused(library, has_exported):
    library.add("a.png")
    if has_exported:
        await library.export()
    before = {path: path.read_bytes() for path in library.out.rglob("*") if path.is_file()}
    library.add("b.png")
    library.hiding = {}

    with pytest.raises(RequestFailed, match=r"older than 2\.1.*Upgrade the service"):
        await library.export()

    assert {path: path.read_bytes() for path in library.out.rglob("*") if path.is_file()} == before


async def test_an_image_that_moves_during_the_listing_is_exported(library):
    def move():
        if image["key"] == "a":
            image["key"] = "b"
            library.add("a", b"dog")

    image = library.add("a")
    library.while_listing = move
    assert await library.export()
    assert set(await library.restored()) == library.state()


@pytest.mark.parametrize("exports_between", [True, False])
async def test_the_path_of_a_moved_image_gets_the_new_picture(library, exports_between):
    image = library.add("hero.png")
    await library.export()
    image["key"] = "old.png"
    if exports_between:
        await library.export()
    library.add("hero.png", b"dog", "new")
    assert await library.export(tags=["new"])
    assert (library.out / "hero.png").read_bytes() == b"dog"
    key = "old.png" if exports_between else None
    assert set(await library.restored()) == {("id0000", key, b"cat"), ("new", "hero.png", b"dog")}


FILTERS = pytest.mark.parametrize("filters", [{"key_prefix": "public/"}, {"tags": ["public"]}], ids=["prefix", "tag"])


def make_private(library, image):
    image.update(
        key=image["key"] and "secret/a.png", tags=["secret"], filename="secret.png", metadata={"name": "secret"}
    )
    if library.rendition:
        image["content"] = b"secret"


def leaks(library):
    return [
        file
        for file in library.out.rglob("*")
        if "secret" in file.name or (file.is_file() and b"secret" in file.read_bytes())
    ]


@pytest.mark.slow
@FILTERS
@pytest.mark.parametrize("rendition", [None, "web"])
@pytest.mark.parametrize("successor", ["uploaded", "moved"])
async def test_nothing_new_is_written_of_an_image_that_left_the_selection(tmp_path, filters, rendition, successor):
    for writes in range(8):
        library = Library(tmp_path.resolve() / str(writes))
        library.rendition, image = rendition, library.add("public/a.png", tag="public")
        other = library.add("public/b.png", b"dog", "public") if successor == "moved" else None
        await library.export(**filters)
        make_private(library, image)
        (other or library.add(None, b"dog", "public"))["key"] = "public/a.png"

        await library.export(writes, **filters)
        assert not leaks(library)
        assert b"cat" in [content for *_, content in await library.restored()]

        assert await library.export(**filters)
        assert not leaks(library)
        assert await library.restored() == [("public", "public/a.png", b"dog"), ("public", None, b"cat")]
        assert (library.out / "public/a.png").read_bytes() == b"dog"

    assert await library.export()
    assert set(await library.restored()) == library.state()


@FILTERS
async def test_an_image_that_leaves_the_selection_during_the_listing_is_left_out(library, filters):
    def move():
        if image["key"] == "public/a.png":
            make_private(library, image)
            library.add("public/a.png", b"dog", "public")

    image = library.add("public/a.png", tag="public")
    library.while_listing = move
    assert await library.export(**filters)
    assert await library.restored() == [("public", "public/a.png", b"dog")]


async def test_a_twin_without_a_key_keeps_its_old_line_outside_the_selection(library):
    image = library.add(None, tag="public")
    await library.export(tags=["public"])
    make_private(library, image)
    library.add(None, tag="public")
    assert await library.export(tags=["public"])
    assert await library.restored() == [("public", None, b"cat")] * 2


@pytest.mark.parametrize("fate", ["removed", "edited", "outside"])
async def test_only_the_exported_file_of_an_unselected_image_moves_aside(tmp_path, fate):
    library = Library(tmp_path.resolve() / "out")
    image = library.add("a", tag="public")
    file = library.out / "a"
    manifest = library.out / MANIFEST
    await library.export()
    file.rename(tmp_path / "a")
    if fate == "edited":
        file.write_bytes(b"edited")
    elif fate == "outside":
        manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"path": "../a"}))
    make_private(library, image)
    library.add("a", b"dog", "public")

    assert await library.export(tags=["public"])
    assert await library.restored() == [("public", "a", b"dog")]
    assert not (library.out / image["id"]).exists()


async def test_a_file_that_gives_way_keeps_its_labels(library):
    for name in ("cat", "dog", "owl"):
        library.add("a", name.encode(), name)
        await library.export()
    lines = map(json.loads, (library.out / EARLIER).read_text().splitlines())
    assert [(line["tags"], (library.out / line["path"]).read_bytes()) for line in lines] == [
        (["cat"], b"cat"),
        (["dog"], b"dog"),
    ]
    assert await library.restored() == [("owl", "a", b"owl")]


def old_pictures(library):
    files = [each for each in library.out.rglob("*") if each.is_file() and each.read_bytes() == b"cat"]
    return [each.relative_to(library.out).as_posix() for each in files]


@pytest.mark.parametrize(
    ("rendition", "key", "moved_to"),
    [(None, "a.png", None), (None, None, None), ("web", None, None), ("web", "a.png", "b.png")],
)
async def test_every_run_names_a_hidden_picture_until_it_is_deleted(library, capsys, rendition, key, moved_to):
    library.rendition = rendition
    image = library.add(key)
    await library.export()
    copy = library.hide(image)
    copy["key"] = moved_to or copy["key"]

    for _ in range(2):
        assert not await library.export()
        [path] = old_pictures(library)
        assert f"{path}: It shows an area that was hidden" in capsys.readouterr().err
    (library.out / path).unlink()

    assert await library.export()
    assert set(await library.restored()) == library.state()


async def test_a_hidden_rendition_that_is_overwritten_and_a_deleted_image_are_not_named(library):
    library.rendition = "web"
    image = library.add("a.png")
    deleted = library.add("b.png", b"dog")
    await library.export()
    library.hide(image)
    del library.stored[deleted["id"]]

    assert await library.export()
    assert old_pictures(library) == []


@pytest.mark.parametrize("rendition", [None, "web"])
async def test_another_upload_of_a_hidden_file_is_named_too(library, capsys, rendition):
    library.rendition = rendition
    twin = library.add("twin.png")
    library.hide(library.add("a.png"))

    assert not await library.export()
    assert f"Trash the image {twin['id']}" in capsys.readouterr().err
    library.trash.append(library.stored.pop(twin["id"]))
    assert not await library.export()
    assert "twin.png: It shows an area" in capsys.readouterr().err


async def test_restored_images_without_keys_do_not_double(library):
    for tags in ("xxy", "yxx"):
        library.stored.clear()
        for tag in tags:
            library.add(None, tag=tag)
        await library.export()
    assert sorted(tag for tag, *_ in await library.restored()) == ["x", "x", "y"]
    assert len(list(library.out.rglob("*.png"))) == 3


@pytest.mark.parametrize("key", [".git/config", "a/.GIT/config", "CON", "a/nul.png", "c:/x.png"])
async def test_a_reserved_name_gets_the_fallback(library, key):
    library.add(key)["filename"] = "aux.png"
    await library.export()
    assert json.loads((library.out / MANIFEST).read_text())["path"] == "id0000/_aux.png"


async def test_a_download_that_keeps_breaking_off_is_named(library, capsys):
    library.add("bad", b"rotten")
    library.add("good")
    assert not await library.export()
    assert "bad: Its download keeps breaking off" in capsys.readouterr().err
    assert await library.restored() == [("id0001", "good", b"cat")]


async def test_an_edited_rendition_is_not_overwritten(library):
    library.rendition = "web"
    image = library.add("a.png")
    await library.export()
    (library.out / "a.png").write_bytes(b"edited")
    image["content"] = b"remade"

    assert await library.export()
    assert (library.out / "a.png").read_bytes() == b"edited"


@pytest.mark.parametrize(("owner", "rendition"), [("other", None), ("me", "web")])
async def test_the_folder_of_another_export_is_refused(library, owner, rendition):
    library.add("a.png")
    await library.export()

    with closing(Catalog()) as catalog, pytest.raises(WrongUsage, match="another account or rendition"):
        await _export(library, str(library.out), "", Selection(owner, (), None, rendition), catalog, Tally("copied"))


@pytest.mark.parametrize("key", ["camera/10:15.png", "10:15/a.png"])
async def test_a_disk_that_refuses_a_name_with_enoent(library, monkeypatch, key):
    def refusing(call):
        def checked(*arguments):
            if ":" in str(arguments):
                raise OSError(errno.ENOENT, "No such file or directory")
            return call(*arguments)

        return checked

    for name in ("mkdir", "replace"):
        monkeypatch.setattr(os, name, refusing(getattr(os, name)))
    image = library.add(key)
    library.add("b:c.png", b"dog")["filename"] = "b:c.png"

    for _ in range(2):
        assert await library.export()
        assert set(await library.restored()) == library.state()
    assert (library.out / image["id"] / "c.png").read_bytes() == b"cat"


async def test_a_vanished_destination_is_not_a_refused_name(tmp_path, monkeypatch):
    (scratch := tmp_path / "out" / "parts").mkdir(parents=True)
    (scratch / "file").touch()
    monkeypatch.setattr(os, "fsync", lambda _: shutil.rmtree(scratch.parent))

    with pytest.raises(FileNotFoundError):
        await FolderDestination(scratch.parent, scratch).put("a.png", scratch / "file", "image/png")


@pytest.mark.parametrize("is_trashed", [True, False])
@pytest.mark.parametrize("key", ["a.png", None])
@pytest.mark.parametrize("tags", [(), ["dog"]])
async def test_an_image_that_is_gone_leaves_the_manifest_and_keeps_its_file(library, is_trashed, key, tags):
    image = library.add(key)
    library.add("b.png", b"dog", "dog")
    library.add("c.png", b"owl")
    await library.export()
    del library.stored[image["id"]]
    library.trash = [image] if is_trashed else []

    assert await library.export(tags=tags)

    assert set(await library.restored()) == library.state()
    line = json.loads((library.out / EARLIER).read_text())
    assert (line["id"], (library.out / line["path"]).read_bytes()) == (image["id"], b"cat")

    library.stored[image["id"]] = image
    library.trash = []
    assert await library.export()
    assert set(await library.restored()) == library.state()
    assert not (library.out / EARLIER).exists()


async def test_the_file_of_a_deleted_image_gives_way_to_a_later_one(library):
    image = library.add("a.png")
    library.add("b.png", b"dog")
    await library.export()
    del library.stored[image["id"]]
    await library.export()
    library.add("a.png", b"owl")

    assert await library.export()

    assert set(await library.restored()) == library.state()
    assert old_pictures(library) == [f"{image['id']}/c.png"]


@pytest.mark.parametrize("key", ["other.png", "a.png"])
async def test_a_service_without_any_of_the_exported_images_changes_nothing(library, key):
    library.add("a.png")
    library.add("b.png", b"dog")
    await library.export()
    before = {file: file.read_bytes() for file in library.out.glob("*.*") if file.is_file()}
    library.stored.clear()
    library.add(key, b"owl")

    with pytest.raises(WrongUsage, match="are gone"):
        await library.export()

    assert {file: file.read_bytes() for file in library.out.glob("*.*") if file.is_file()} == before


@pytest.mark.parametrize("tags", [(), ["dog"]])
async def test_the_manifest_gets_a_window_that_was_set_later(library, tags):
    image = library.add("a.png")
    library.add("b.png", b"dog", "dog")
    await library.export()
    image["public_until"] = "2030-01-01T00:00:00Z"

    await library.export(tags=tags)

    source = Exported(library.out / MANIFEST, FilesInFolder(library.out), ())
    assert [each.window.public_until async for each in source.entries()] == [datetime(2030, 1, 1, tzinfo=UTC), None]
