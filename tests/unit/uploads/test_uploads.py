"""What is accepted, what is refused and why, and that nothing is left of a refusal."""

import asyncio
import hashlib
import tempfile
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from weakref import WeakSet

import httpx
import pytest
from starlette.types import Message, Receive, Scope, Send

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image, Priority
from common.domain.images.rendition import ImageStatus
from common.domain.processings.processing import DEFAULT
from common.errors import UnsupportedMedia
from common.ports.blob_store import IN_MEMORY_BYTES
from tests.support.api.gateway import ADMIN, ALICE, PICTURE, World, running, slug, unavailable
from tests.support.files.hostile_files import apng
from tests.support.files.pictures import huge_header_png, photo_png
from tests.support.rows.builders import image_of

LIMIT = 10_485_760
LONG = apng((800, 800), [(0, 0, 800, 800)] * 300)
FORM = {"Content-Type": "multipart/form-data; boundary=x", **ALICE}


@pytest.fixture
async def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    """Its temporary files are in a folder of its own, and none is there afterwards."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    async with running() as world:
        yield world
    assert list(tmp_path.iterdir()) == []


def stored(world: World) -> Image:
    (row,) = world.images.rows.values()
    return image_of([row.job])


def is_empty(world: World) -> bool:
    return not world.images.rows and not world.blobs.objects


async def test_an_accepted_upload(world: World) -> None:
    response = await world.upload(name="Öl & Wasser.jpg")

    assert response.status_code == 202
    image = response.json()
    own = f"/api/v1/images/{image['id']}"
    assert response.headers["Location"] == own
    assert datetime.fromisoformat(image["created_at"]).tzinfo is UTC
    assert image["created_at"].endswith("Z")
    assert image == {
        "id": image["id"],
        "status": "uploaded",
        "filename": "Öl & Wasser.jpg",
        "content_type": "image/jpeg",
        "size_bytes": len(PICTURE),
        "sha256": hashlib.sha256(PICTURE).hexdigest(),
        "width": 64,
        "height": 48,
        "owner": "alice",
        "tags": [],
        "metadata": {},
        "key": None,
        "former_key": None,
        "frames": 1,
        "pages": None,
        "duration": None,
        "replaces": None,
        "trashed": False,
        "trashed_at": None,
        "trashed_key": None,
        "purge_at": None,
        "original_deleted_at": None,
        "delay": None,
        "embedded": {},
        "focus": None,
        "public_from": None,
        "public_until": None,
        "private": False,
        "is_copy": False,
        "hold": False,
        "rendition": "default",
        "processing": DEFAULT,
        "priority": "normal",
        "attempts": 0,
        "error": None,
        "result": None,
        "renditions": {
            "default": {
                "status": "uploaded",
                "processing": DEFAULT,
                "attempts": 0,
                "error": None,
                "result": None,
                "hides": [],
                "remaking": False,
                "remake_error": None,
                "page": None,
                "focus_processing": None,
                "links": {"self": f"{own}/renditions/default"},
            }
        },
        "hides": [],
        "hiding_renditions": {},
        "placeholder": None,
        "created_at": image["created_at"],
        "updated_at": image["created_at"],
        "completed_at": None,
        "links": {"self": own, "status": f"{own}/status", "content": f"{own}/content", "original": f"{own}/original"},
    }
    assert (stored(world).owner, stored(world).request_id) == ("alice", response.headers["X-Request-ID"])
    assert list(world.blobs.objects.values()) == [PICTURE]


@pytest.mark.parametrize("path", ["/api/v1/upload", "/api/v1/images", "/upload"])
@pytest.mark.parametrize("field", ["image", "file", "document"])
async def test_every_path_and_field_name(world: World, path: str, field: str) -> None:
    response = await world.http.post(path, headers=ALICE, files={field: ("a.png", photo_png(8, 8))})

    assert response.status_code == 202
    assert stored(world).content_type == "image/png"


async def test_form_fields_before_and_after_the_picture(world: World) -> None:
    parts = [
        ("priority", (None, b"high")),
        ("image", ("a.jpg", PICTURE)),
        ("processing", (None, b"grayscale|resize:32")),
    ]

    response = await world.http.post("/upload", headers=ALICE, files=parts)

    assert response.status_code == 202, response.text
    assert (stored(world).priority, stored(world).processing) == (Priority.HIGH, "grayscale|resize:32")


async def test_the_resource_counts_frames_unless_the_row_lacks_them(world):
    image = (await world.upload(apng((8, 8), [(0, 0, 8, 8)] * 3))).json()

    assert image["frames"] == 3
    assert replace(stored(world), frames=0).known_frames is None


async def test_an_empty_processing_is_the_default(world: World) -> None:
    await world.uploaded(processing="")

    assert stored(world).processing == DEFAULT


async def test_the_content_decides_the_type_not_the_name(world: World) -> None:
    await world.http.post("/upload", headers=ALICE, files={"image": ("cat.png", PICTURE, "image/png")})

    assert (stored(world).content_type, stored(world).filename) == ("image/jpeg", "cat.png")


@pytest.mark.parametrize(
    ("content", "form", "expected", "said"),
    [
        (b"just text", {}, (415, "unsupported-media-type"), "JPEG"),
        (b"", {}, (415, "unsupported-media-type"), "empty"),
        (b"GIF89a" + b"\0" * 50, {}, (415, "unsupported-media-type"), "GIF"),
        (photo_png(64, 48)[:900], {}, (415, "unsupported-media-type"), "cut off"),
        (huge_header_png(30_000, 30_000), {}, (413, "too-large"), "30000"),
        (b"\xff" * (LIMIT + 1), {}, (413, "too-large"), "may have 10 MB"),
        (PICTURE, {"processing": "explode:1"}, (422, "invalid-processing"), "explode"),
        (PICTURE, {"processing": "resize:0"}, (422, "invalid-processing"), "resize:0"),
        (PICTURE, {"processing": "resize:16384"}, (422, "invalid-processing"), "resize:16384"),
        (LONG, {"processing": "|".join(["blur:100"] * 19)}, (422, "invalid-processing"), "blur:100: takes about"),
        (PICTURE, {"priority": "urgent"}, (422, "validation"), "priority"),
        (PICTURE, {"priority": ""}, (422, "validation"), "priority"),
        (PICTURE, {"colour": "blue"}, (422, "validation"), "colour"),
        (PICTURE, {"processing": "x" * 16_385}, (422, "validation"), "processing"),
    ],
    ids=[
        *(
            "text",
            "empty",
            "gif",
            "half",
            "30000x30000",
            "over 10 MiB",
            "unknown step",
            "no width",
            "too large an output",
            "too long",
        ),
        *("unknown priority", "no priority", "unknown field", "long field"),
    ],
)
async def test_invalid_uploads_are_refused(
    world: World, content: bytes, form: dict[str, str], expected: tuple[int, str], said: str
) -> None:
    response = await world.upload(content, **form)

    assert slug(response) == expected
    assert said in response.json()["detail"]
    assert is_empty(world)


async def test_high_priority_can_be_kept_to_a_role() -> None:
    async with running(high_priority_role="vip") as world:
        world.tokens.principals["vip-token"] = Principal(subject="carol", roles=frozenset({"user", "vip"}))

        async def upload(headers: dict[str, str], priority: str) -> httpx.Response:
            return await world.http.post(
                "/upload", headers=headers, files={"image": PICTURE}, data={"priority": priority}
            )

        refused = await upload(ALICE, "high")
        assert slug(refused) == (403, "forbidden")
        assert 'error="insufficient_scope"' in refused.headers["WWW-Authenticate"]
        assert "vip" in refused.json()["detail"]
        assert is_empty(world)
        for headers, priority in ((ALICE, "normal"), (ADMIN, "high"), ({"Authorization": "Bearer vip-token"}, "high")):
            assert (await upload(headers, priority)).status_code == 202


async def test_a_field_at_fault_is_named_by_itself(world: World) -> None:
    response = await world.upload(colour="blue")

    (error,) = response.json()["errors"]
    assert error["field"] == "colour"
    assert "processing" in error["message"]


async def test_exactly_the_limit_is_not_over_it(world: World) -> None:
    # a picture may have anything behind its end
    response = await world.upload(PICTURE + b"\0" * (LIMIT - len(PICTURE)))

    assert response.status_code == 202
    assert response.json()["size_bytes"] == LIMIT


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ([], (400, "bad-multipart")),
        (["image", "image"], (400, "bad-multipart")),
        (["image", "document"], (400, "bad-multipart")),
        (["picture"], (400, "bad-multipart")),
        (["picture", "image"], (422, "validation")),
        (["image", "colour"], (422, "validation")),
        (["image", "processing", "processing"], (422, "validation")),
    ],
)
async def test_fields_missing_or_given_twice(world: World, names: list[str], expected: tuple[int, str]) -> None:
    body = b"".join(b'--x\r\nContent-Disposition: form-data; name="%s"\r\n\r\n\r\n' % name.encode() for name in names)

    response = await world.http.post("/upload", headers=FORM, content=body + b"--x--\r\n")

    assert slug(response) == expected
    assert is_empty(world)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"this is no multipart body",
        b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n' + PICTURE,
        b"--x\r\n\r\nno header at all\r\n--x--\r\n",
        b'--x\r\nContent-Disposition: form-data; name="im\xffage"\r\n\r\n\r\n--x--\r\n',
    ],
    ids=["nothing", "other", "no end", "no name", "not UTF-8"],
)
async def test_a_malformed_body(world: World, body: bytes) -> None:
    response = await world.http.post("/upload", headers=FORM, content=body)

    assert slug(response) == (400, "bad-multipart")
    assert is_empty(world)


@pytest.mark.parametrize(
    "content_type",
    [
        None,
        "",
        "image/jpeg",
        "application/json",
        "multipart/mixed; boundary=x",
        "multipart/form-data",
        "multipart/form-data; boundary=",
    ],
)
async def test_a_body_that_is_no_form(world: World, content_type: str | None) -> None:
    headers = ALICE | ({} if content_type is None else {"Content-Type": content_type})

    response = await world.http.post("/upload", headers=headers, content=PICTURE)

    assert slug(response) == (415, "unsupported-media-type")


@pytest.mark.parametrize("declared", [True, False], ids=["with Content-Length", "without"])
async def test_a_body_over_the_limit_is_not_read_to_its_end(world: World, declared: bool) -> None:
    # given a body without end, of which the sender knows how much was taken
    sent = 0

    async def body() -> AsyncIterator[bytes]:
        nonlocal sent
        yield b'--x\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'
        while True:
            sent += 65536
            yield b"\xff" * 65536

    # when
    headers = FORM | ({"Content-Length": str(LIMIT * 100)} if declared else {})
    response = await world.http.post("/upload", headers=headers, content=body())

    # then
    assert slug(response) == (413, "too-large")
    assert sent <= (0 if declared else LIMIT + 65536)
    assert is_empty(world)


@pytest.mark.parametrize(("port", "call"), [("blobs", "put"), ("images", "add")])
async def test_without_the_object_store_or_the_database_nothing_is_accepted(
    world: World, port: str, call: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(getattr(world, port), call, unavailable)

    response = await world.upload()

    assert slug(response) == (503, "unavailable")
    assert int(response.headers["Retry-After"]) > 0
    assert "10.0.0.7" not in response.text
    assert is_empty(world)


async def test_without_room_on_the_disk_nothing_is_accepted(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", "/nonexistent")

    response = await world.upload(PICTURE + bytes(IN_MEMORY_BYTES))

    assert slug(response) == (503, "unavailable")
    assert is_empty(world)


async def test_without_the_queue_and_the_cache_uploads_go_on(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.queue, "publish", unavailable)
    for call in ("get", "put"):
        monkeypatch.setattr(world.cache, call, unavailable)

    response = await world.upload()

    assert response.status_code == 202
    assert stored(world).status is ImageStatus.UPLOADED


async def test_a_client_that_disconnects_midway_leaves_nothing(world: World) -> None:
    # given a server whose client hangs up after half of the picture
    half = b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n' + b"\xff" * 1_000_000
    incoming: list[Message] = [{"type": "http.request", "body": half, "more_body": True}, {"type": "http.disconnect"}]
    answered: list[Message] = []

    async def receive() -> Message:
        return incoming.pop(0)

    async def send(message: Message) -> None:
        answered.append(message)

    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": "POST",
        "path": "/upload",
        "query_string": b"",
        "headers": [(name.lower().encode(), value.encode()) for name, value in FORM.items()],
    }

    # when
    await world.app(scope, receive, send)

    # then
    assert answered == []
    assert is_empty(world)


async def test_an_upload_cut_off_by_a_stop_leaves_nothing(world: World) -> None:
    # given an upload that waits for more of its body
    waiting = asyncio.Event()

    async def body() -> AsyncIterator[bytes]:
        yield b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n' + b"\xff" * 1_000_000
        waiting.set()
        await asyncio.Event().wait()

    uploading = asyncio.create_task(world.http.post("/upload", headers=FORM, content=body()))
    await waiting.wait()

    # when
    uploading.cancel()
    await asyncio.wait([uploading])

    # then
    assert is_empty(world)


async def test_nothing_of_a_refused_upload_is_kept_while_its_response_is_sent(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A client can leave the response unread for half a minute.

    An error's traceback holds the variables of every function.
    """
    parsed: WeakSet[object] = WeakSet()
    kept = []

    class Parser:
        def fail(self) -> None:
            self.error = ValueError()  # a cycle, as in the parser of forms
            raise self.error

    def read_header() -> None:
        parser = Parser()
        parsed.add(parser)
        parser.fail()

    def refuse(*_: object) -> None:
        try:
            read_header()
        except ValueError as error:
            raise UnsupportedMedia("The TIFF is damaged.") from error

    async def watched(scope: Scope, receive: Receive, send: Send) -> None:
        async def counting(message: Message) -> None:
            kept.append(len(parsed))
            await send(message)

        await world.app(scope, receive, counting)

    monkeypatch.setattr("common.formats.check_upload.QUICK_STEPS", 0)
    monkeypatch.setattr("gateway.uploads.accept_upload.inspect", refuse)
    async with httpx.AsyncClient(transport=httpx.ASGITransport(watched), base_url="http://localhost") as http:
        response = await http.post("/upload", headers=ALICE, files={"image": ("a.tif", PICTURE)})

    assert response.status_code == 415
    assert kept == [0, 0]


@pytest.mark.parametrize("position", [0, 2, 5])
async def test_the_fields_of_uppy_and_dropzone_are_ignored(world, position):
    texts = {
        "relativePath": "null",
        "name": "other.png",
        "processing": "flip",
        "type": "image/png",
        "fullPath": "a/cat.jpg",
    }
    parts = [(name, (None, text)) for name, text in texts.items()]
    parts.insert(position, ("file", ("cat.jpg", PICTURE)))

    image = (await world.http.post("/upload", headers=ALICE, files=parts)).raise_for_status().json()

    assert (image["filename"], image["content_type"], image["processing"]) == ("cat.jpg", "image/jpeg", "flip")
    assert image["size_bytes"] == len(PICTURE)
