"""The Python client on the running service: both of its classes, on both ways of running it."""

import asyncio
import io
import os
import re
import runpy
from collections.abc import AsyncIterator
from pathlib import Path
from uuid import uuid4

import httpx
import pytest
from PIL import Image

from image_processor_client import ApiKey, AsyncClient, Client, LinkSigner, Password, ProcessingFailed, Refused
from tests.support.api.clients import Either, either
from tests.support.chaos.proxy import Proxy
from tests.support.files.pdf_files import page, pdf
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually
from tests.support.running.stack import OneServer, Stack

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


# Each class and each login once.
PAIRS = [("serve", Client), ("services", AsyncClient)]
on_each_stack = pytest.mark.parametrize(("stack", "client"), PAIRS, indirect=True)


def login(stack):
    return ApiKey(stack.token()) if isinstance(stack, OneServer) else Password("user", "password")


@pytest.fixture
async def client(request: pytest.FixtureRequest, stack: Stack) -> AsyncIterator[Either]:
    made = either(request.param, stack.url, login(stack))
    yield made
    await made.close()


@pytest.mark.parametrize(("stack", "client"), [*PAIRS, ("serve", AsyncClient), ("nginx", Client)], indirect=True)
async def test_the_life_of_an_image(client: Either, tmp_path: Path) -> None:
    # given
    position = (await client.events_page())["next"]
    # Events of other images follow as well, such as those that earlier tests have left waiting.
    await client.wait((await client.upload(photo_jpeg(64, 48)))["id"])
    picture = photo_jpeg(640, 480)

    # when
    image = await client.upload(
        picture, filename="Öl.jpg", renditions={"small": "resize:64", "thumb": "resize:20x20:fill|format:webp"}
    )
    done = await client.wait(image["id"])

    # then
    assert (done["status"], done["filename"], list(done["renditions"])) == ("completed", "Öl.jpg", ["small", "thumb"])
    assert await client.download(image["id"], original=True) == picture
    with Image.open(io.BytesIO(await client.download(image["id"]))) as first:
        assert (first.format, first.size) == ("JPEG", (64, 48))
    with Image.open(await client.save(image["id"], tmp_path / "thumb.webp", "thumb")) as thumb:
        assert (thumb.format, thumb.size) == ("WEBP", (20, 20))
    added = await client.add_rendition(image["id"], "gray", "resize:32|grayscale")
    assert added["result"]["width"] == 32
    remade = await client.remake(image["id"], "gray")
    assert (remade["remaking"], remade["result"]["sha256"]) == (False, added["result"]["sha256"])
    await client.delete_rendition(image["id"], "gray")
    assert list((await client.get(image["id"]))["renditions"]) == ["small", "thumb"]
    # The second is too large for a worker's reply, and comes through the store.
    for width in (16, 2000):
        with Image.open(io.BytesIO(await client.preview(image["id"], f"resize:{width}|format:png"))) as preview:
            preview.load()
            assert preview.width == width
    assert (await client.steps())[0]["name"] == "resize"
    assert await client.source_url(image["id"], "resize:16") is None
    link = await client.link(image["id"], "resize:16", expires_in=60)
    assert await client.read_url(link) == (image["id"], "resize:16")
    assert (await asyncio.to_thread(httpx.get, link, timeout=60)).headers["Content-Type"] == "image/jpeg"
    assert image["id"] in [listed["id"] for listed in await client.first(100, "images", "completed")]

    # and when it is deleted
    await client.delete(image["id"])
    with pytest.raises(Refused, match="no image"):
        await client.get(image["id"])
    told = await client.first(3, "events", after=position, only=lambda event: image["id"] in event["data"].values())
    assert [event["type"] for event in told] == ["image.completed", "rendition.completed", "image.deleted"]


@on_each_stack
async def test_an_image_is_found_by_its_tags_and_key(client):
    tag = uuid4().hex
    key = f"Öl & co/{uuid4()}.jpg"
    image = await client.upload(photo_jpeg(64, 48), processing="none", tags=tag, key=key, metadata={"a": "ö", "b": 2})
    assert (image["tags"], image["renditions"]) == ([tag], {})
    _, etag = await client.get_with_etag(image["id"])

    changed = await client.update(
        image["id"], tags={tag, "sale"}, metadata={"b": None}, filename="new.jpg", if_match=etag
    )

    assert (changed["metadata"], changed["filename"]) == ({"a": "ö"}, "new.jpg")
    for requested in ({"tags": [tag, "sale"]}, {"key": key}):
        assert [found["id"] for found in await client.first(9, "images", **requested)] == [image["id"]]
    assert await client.first(9, "images", tags=[tag, "other"]) == []
    assert {"tag": tag, "count": 1} in await client.first(9999, "tags")
    with pytest.raises(Refused, match="412"):
        await client.update(image["id"], tags=[], if_match=etag)
    assert (await client.update(image["id"], tags=[]))["tags"] == []


@on_each_stack
async def test_a_large_picture_replaces_one_and_gets_a_focus(client):
    folder = f"{uuid4()}/"
    large = photo_jpeg(64, 48) + os.urandom(11 * 2**20)
    options = {"processing": "none", "key": f"{folder}a/b.jpg"}
    old = await client.upload(photo_jpeg(32, 32), tags="kept", **options)

    first, again = [await client.upload(large, replace=True, idempotency_key=folder, **options) for _ in range(2)]

    new = await client.wait(first["id"])
    assert (again["id"], new["replaces"], new["key"], new["tags"]) == (new["id"], old["id"], options["key"], ["kept"])
    for requested in ({"key_prefix": folder, "order": "oldest"}, {"sha256": new["sha256"]}):
        assert [found["id"] for found in await client.first(9, "images", **requested)] == [new["id"]]
    assert await client.first(9, "folders", folder) == [{"key_prefix": f"{folder}a/"}]
    await client.update(new["id"], focus=(0.3, 0.7))
    focused = await client.update(new["id"], filename="c.jpg")
    assert await client.link(focused, "resize:8x8:fill") == await client.link(new["id"], "resize:8x8:fill:0.3x0.7")
    assert (await client.update(new["id"], focus=None))["focus"] is None
    for send in (client.upload, client.upload_direct):
        assert (await send(photo_jpeg(16, 16) + os.urandom(8), replace=True, **options))["replaces"]


@on_each_stack
async def test_an_image_is_moved_found_trashed_and_restored(client):
    word = uuid4().hex
    image = (await client.upload(photo_jpeg(32, 32), processing="none", key=f"{word}/a.jpg", tags=word))["id"]

    async def found(**filters):
        return [each["id"] for each in await client.first(9, "images", q=f"{word} B.JPG", **filters)]

    assert await found() == []
    await client.move(image, f"{word}/b.jpg")
    assert await found(earlier=False) == [image]
    assert {"tag": word, "count": 1} in await client.first(1000, "tags", earlier=False)
    assert (await client.trash(image))["trashed"]
    assert (await found(), await found(trashed=True)) == ([], [image])
    assert (await client.restore(image))["key"] == f"{word}/b.jpg"
    await client.trash(image)
    assert (await client.restore(image, f"{word}/c.jpg"))["key"] == f"{word}/c.jpg"
    other = (await client.upload(photo_jpeg(16, 16), processing="none", key=f"{word}/d.jpg"))["id"]
    assert (await client.move(image, f"{word}/d.jpg", replace=True))["replaces"] == other
    await client.delete(other)
    assert await client.delete_images(tag=word, dry_run=True) == 1
    assert await client.delete_images(tag=word) == 1
    assert await client.delete_images(key_prefix=f"{word}/", forever=True) == 1
    assert await client.first(9, "images", tags=[word], trashed=True) == []


@on_each_stack
async def test_the_other_ways_in(client, stack):
    picture = photo_jpeg(64, 48)

    direct = await client.upload_direct(picture, processing="none", tags=["direct"])
    ticket = await client.create_ticket(renditions={"small": "resize:8"}, metadata={"product": 1})
    posted = await asyncio.to_thread(httpx.post, ticket["url"], files={"image": picture}, timeout=60)

    assert (direct["tags"], await client.download(direct["id"], original=True)) == (["direct"], picture)
    visitors = await client.wait(posted.json()["id"])
    assert (visitors["metadata"], visitors["rendition"]) == ({"product": 1}, "small")
    with pytest.raises(Refused, match="IMPORT_HOSTS"):
        await client.import_url(f"{stack.url}/cat.jpg", key="cat", tags="cats")


@on_each_stack
async def test_a_ticket_refuses_small_pictures_and_can_be_deleted(client):
    ticket = await client.create_ticket(min_width=65, min_height=48)
    form = {"image": photo_jpeg(64, 48)}

    too_small = await asyncio.to_thread(httpx.post, ticket["url"], files=form, timeout=60)
    await client.delete_ticket(ticket["id"])
    too_late = await asyncio.to_thread(httpx.post, ticket["url"], files=form, timeout=60)

    assert (too_small.status_code, too_late.status_code) == (422, 410)


@pytest.mark.parametrize(("stack", "client"), [("standalone", Client), ("standalone", AsyncClient)], indirect=True)
async def test_the_life_of_a_webhook(client, stack):
    # The service itself is the receiver, and responds with 404.
    url = f"{stack.url.replace('127.0.0.1', 'localhost')}/hook"
    made = await client.create_webhook(url, "image.failed")
    hook = made["id"]
    assert made.pop("secret").startswith("whsec_")
    assert made["types"] == ["image.failed"]
    assert await client.get_webhook(hook) == made
    assert made in await client.first(20, "webhooks")

    sent = await client.test_webhook(hook)
    assert (await client.retry_delivery(hook, sent["event_id"]))["type"] == "test"
    assert [each["event_id"] for each in await client.first(9, "deliveries", hook)] == [sent["event_id"]]

    changed = await client.update_webhook(hook, url=f"{url}s", types={"image.deleted"}, enabled=False)
    assert changed == made | {"url": f"{url}s", "types": ["image.deleted"], "enabled": False}
    with pytest.raises(Refused, match="admin"):
        await client.create_webhook(url, owner="*")
    with pytest.raises(TypeError, match=r'webhook\["id"\]'):
        await client.delete_webhook(made)
    await client.delete_webhook(hook)
    await client.delete_webhook(hook)
    assert hook not in [each["id"] for each in await client.first(20, "webhooks")]


def test_a_srcset_need_not_enlarge(standalone_stack):
    image = standalone_stack.upload(standalone_stack.as_user(), photo_jpeg(64, 48)).json()
    signer = LinkSigner(standalone_stack.url, "646576656c6f706d656e74206b657921")

    def offered(*args, **options):
        candidates = map(str.split, signer.srcset(*args, "format:png", **options).split(", "))
        return [
            (Image.open(io.BytesIO(standalone_stack.http.get(link).content)).size, said) for link, said in candidates
        ]

    assert offered(image, [200, 32, 100]) == [((32, 24), "32w"), ((64, 48), "64w")]
    assert offered(image, [100], ratio=1) == [((48, 48), "48w")]
    assert offered(image["id"], [100], down=True) == [((64, 48), "100w")]
    assert offered(image["id"], [100], ratio=1, position="top", down=True) == [((48, 48), "100w")]
    assert offered(image["id"], [100, 32]) == [((100, 75), "100w"), ((32, 24), "32w")]
    assert signer.link(image, "flip") == signer.link(image["id"], "flip")


def test_the_service_accepts_links_that_the_client_signs(standalone_stack):
    image_id = standalone_stack.upload(standalone_stack.as_user(), photo_jpeg(64, 48)).json()["id"]
    signer = LinkSigner(standalone_stack.url, "646576656c6f706d656e74206b657921")

    def width(link):
        with Image.open(io.BytesIO(standalone_stack.http.get(link).raise_for_status().content)) as shown:
            return shown.width

    assert width(signer.link(image_id, "resize:20×20 | background:#ffffff", expires_in=600)) == 20
    candidates = map(str.split, signer.srcset(image_id, [8, 16]).split(", "))
    assert [(width(link), said) for link, said in candidates] == [(8, "8w"), (16, "16w")]
    assert standalone_stack.http.get(signer.link(image_id, "resize:8", expires_in=-60)).status_code == 410
    with pytest.raises(ValueError, match="LINK_KEYS"):
        LinkSigner(standalone_stack.url, "secret")


@on_each_stack
async def test_a_damaged_picture_is_an_error_that_says_why(client: Either) -> None:
    picture = photo_jpeg(640, 480)

    image = await client.upload(picture[: len(picture) // 2])

    with pytest.raises(ProcessingFailed) as failed:
        await client.wait(image["id"])
    assert failed.value.code == "corrupt-image"


@pytest.mark.parametrize(("stack", "kind"), PAIRS, indirect=["stack"])
async def test_an_upload_whose_response_is_lost_makes_one_image(stack: Stack, kind: type[Client | AsyncClient]) -> None:
    with Proxy(stack.port) as proxy:
        client = either(kind, f"http://localhost:{proxy.port}", login(stack))
        before = [image["id"] for image in await client.first(100, "images")]

        async def stored() -> list[str]:
            response = await asyncio.to_thread(stack.http.get, "/api/v1/images?limit=100", headers=headers)
            return [image["id"] for image in response.json()["items"] if image["id"] not in before]

        # when the service has the picture, but the client doesn't hear of it
        headers = {"Authorization": f"Bearer {await client.token()}"}
        proxy.swallow("from_server")
        uploading = asyncio.ensure_future(client.upload(photo_jpeg(64, 48)))
        await eventually(stored, "the image")
        proxy.heal()
        proxy.reset()

        # then
        image = await uploading
        assert await stored() == [image["id"]]
        await client.close()


def test_the_guide_for_private_pictures_works(standalone_stack, tmp_path, monkeypatch, capsys):
    [example] = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/private.md").read_text(), re.DOTALL)
    (script := tmp_path / "example.py").write_text(example.replace("http://localhost:3000", standalone_stack.url))
    monkeypatch.chdir(ROOT)

    names = runpy.run_path(str(script))

    with names["service"], pytest.raises(PermissionError):
        names["picture_url"]("bob", names["upload"]["id"])
    link = capsys.readouterr().out.splitlines()[-1]
    response = standalone_stack.http.get(link)
    assert (response.status_code, response.headers["Cache-Control"].partition(",")[0]) == (200, "private")
    assert int(re.search(r"/expires:(\d+):private$", link)[1]) % 600 == 0
    assert "/i/" not in str(names["upload"])


@pytest.mark.parametrize("stack", ["standalone"], indirect=True)
def test_the_examples_of_its_page_work(stack: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each one runs as a script, with names of its own."""
    monkeypatch.chdir(tmp_path)
    page = (ROOT / "client/README.md").read_text()
    (tmp_path / "samples").symlink_to(ROOT / "samples")
    examples = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    assert examples

    for number, example in enumerate(examples):
        script = tmp_path / f"example_{number}.py"
        script.write_text(example.replace("http://localhost:3000", stack.url))
        runpy.run_path(str(script), run_name="__main__")


@on_each_stack
async def test_all_pages_are_added_listed_and_downloaded(client):
    image = await client.upload(pdf(page(size=(30, 15)), page(size=(60, 15))), processing="none")

    added = await client.add_rendition(image["id"], "ocr", "page:all|format:png")

    pages = await client.pages(image["id"], "ocr")
    assert [each["name"] for each in pages] == added["page_names"] == ["ocr-1", "ocr-2"]
    for each, width in zip(pages, (40, 80), strict=True):
        with Image.open(io.BytesIO(await client.download(image["id"], each["name"]))) as picture:
            assert picture.width == width
