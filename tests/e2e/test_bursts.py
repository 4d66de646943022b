"""A shop's backend is one account.

All that it sends at once succeeds, and another account is served meanwhile.
"""

import asyncio
import io
import json
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from PIL import Image

from common.runtime.http_server import allow_open_files
from tests.e2e.conftest import on_serve_and_through_nginx
from tests.support.api.gateway_server import END, FORM, PART
from tests.support.files.pictures import photo_jpeg

pytestmark = pytest.mark.slow

SMALL = photo_jpeg(64, 48)
BURST = 300


async def ask(stack, path, headers, body=b"", together=None):
    """Returns status and body.

    `together`: a barrier to pass twice before the last byte. httpx is slow with so many connections.
    """
    reader, writer = await asyncio.open_connection("127.0.0.1", stack.port)
    lines = [f"{'POST' if body else 'GET'} {path} HTTP/1.1", "Host: localhost", "Connection: close", FORM]
    lines += [f"Content-Length: {len(body)}", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    request = "\r\n".join(lines).encode() + body
    with closing(writer):
        writer.write(request[:-1])
        if together:
            await together.wait()
            await together.wait()
        writer.write(request[-1:])
        head, _, content = (await asyncio.wait_for(reader.read(), 120)).partition(b"\r\n\r\n")
    return int(head.split()[1]), content


@pytest.fixture(autouse=True)
def _open_files():
    allow_open_files()


@on_serve_and_through_nginx
async def test_300_uploads_at_once_succeed_and_another_account_passes_them_while_they_stall(stack):
    user = stack.as_user()
    other = stack.as_user("other")
    together = asyncio.Barrier(BURST + 1)
    body = b'--x\r\nContent-Disposition: form-data; name="processing"\r\n\r\nflip\r\n' + PART + SMALL + END
    burst = asyncio.gather(*(ask(stack, "/upload", user, body, together) for _ in range(BURST)))
    await together.wait()

    beside = [(await ask(stack, "/upload", other, body))[0] for _ in range(3)]
    await together.wait()
    responses = await burst

    assert beside == [202] * 3
    assert [status for status, _ in responses] == [202] * BURST
    assert {stack.final(user, json.loads(content)["id"])["status"] for _, content in responses} == {"completed"}


async def test_300_searches_at_once_succeed(stack):
    user = stack.as_user()
    together = asyncio.Barrier(BURST)
    image_id = stack.upload(user, SMALL, "needle.jpg").json()["id"]

    responses = await asyncio.gather(
        *(ask(stack, "/api/v1/images?name=needle&limit=1", user, b"", together) for _ in range(BURST))
    )

    assert [status for status, _ in responses] == [200] * BURST
    assert {json.loads(content)["items"][0]["id"] for _, content in responses} == {image_id}


@on_serve_and_through_nginx
async def test_a_gallery_gets_60_new_links_at_once(stack):
    user = stack.as_user()
    photo = photo_jpeg(1600, 1200)
    paths = []
    for image_id in [stack.upload(user, photo, processing="resize:16").json()["id"] for _ in range(60)]:
        stack.final(user, image_id)
        link = stack.http.post(f"/api/v1/images/{image_id}/links", headers=user, json={"processing": "resize:1280"})
        paths.append(urlsplit(link.json()["url"]).path)

    responses = await asyncio.gather(*(ask(stack, path, {}) for path in paths))

    assert [status for status, _ in responses] == [200] * 60
    assert {Image.open(io.BytesIO(content)).size for _, content in responses} == {(1280, 960)}
