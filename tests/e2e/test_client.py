"""The Python client on the running service: both of its classes, on both ways of running it."""

import asyncio
import io
import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import httpx
import pytest
from PIL import Image

from image_processor_client import AsyncClient, Client, Password, ProcessingFailed, Refused
from tests.support.chaos.proxy import Proxy
from tests.support.clients import Either, either
from tests.support.pictures import photo_jpeg
from tests.support.polling import eventually
from tests.support.stack import Stack

ROOT = Path(__file__).parents[2]
USER = Password("user", "password")


@pytest.fixture(params=[Client, AsyncClient])
async def client(request: pytest.FixtureRequest, stack: Stack) -> AsyncIterator[Either]:
    made = either(request.param, stack.url, USER)
    yield made
    await made.close()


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
    link = await client.link(image["id"], "resize:16", expires_in=60)
    assert (await asyncio.to_thread(httpx.get, link)).headers["Content-Type"] == "image/jpeg"
    assert image["id"] in [listed["id"] for listed in await client.first(100, "images", "completed")]

    # and when it is deleted
    await client.delete(image["id"])
    with pytest.raises(Refused, match="no image"):
        await client.get(image["id"])
    told = await client.first(3, "events", after=position, only=lambda event: image["id"] in event["data"].values())
    assert [event["type"] for event in told] == ["image.completed", "rendition.completed", "image.deleted"]


async def test_a_damaged_picture_is_an_error_that_says_why(client: Either) -> None:
    picture = photo_jpeg(640, 480)

    image = await client.upload(picture[: len(picture) // 2])

    with pytest.raises(ProcessingFailed) as failed:
        await client.wait(image["id"])
    assert failed.value.code == "corrupt-image"


@pytest.mark.parametrize("kind", [Client, AsyncClient])
async def test_an_upload_whose_answer_is_lost_makes_one_image(stack: Stack, kind: type[Client | AsyncClient]) -> None:
    with Proxy(stack.port) as proxy:
        client = either(kind, f"http://localhost:{proxy.port}", USER)
        before = [image["id"] for image in await client.first(100, "images")]

        async def stored() -> list[str]:
            answer = await asyncio.to_thread(stack.http.get, "/api/v1/images?limit=100", headers=headers)
            return [image["id"] for image in answer.json()["items"] if image["id"] not in before]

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


@pytest.mark.parametrize("stack", ["embedded"], indirect=True)
def test_the_examples_of_its_page_work(stack: Stack, tmp_path: Path) -> None:
    """Each one is a program of its own."""
    page = (ROOT / "client/README.md").read_text()
    (tmp_path / "samples").symlink_to(ROOT / "samples")
    examples = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    assert examples

    for example in examples:
        program = example.replace("http://localhost:3000", stack.url)
        ended = subprocess.run(
            [sys.executable, "-W", "error", "-c", program],
            cwd=tmp_path,
            env=os.environ,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert ended.returncode == 0, example + ended.stderr
