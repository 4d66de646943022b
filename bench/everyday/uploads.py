"""Clients who upload a picture, poll its status, and download the result."""

import asyncio
import os
import time
from collections.abc import AsyncIterator
from pathlib import Path

import httpx

from bench.everyday.sites import Site
from bench.spike.clients import Reply
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.files.pictures import coloured_pdf, jpeg, photo, png

# Longer than the service lets a request wait.
TIMEOUT_SECONDS = 40
POLL_SECONDS = 0.5
PIECE_BYTES = 4096


def small_photo() -> bytes:
    """Eight random bytes behind the picture make each file a new one."""
    return jpeg(photo(320, 240)) + os.urandom(8)


def large_photo() -> bytes:
    return jpeg(photo(960, 640)) + os.urandom(8)


def client_of(site: Site) -> httpx.AsyncClient:
    headers = {"Authorization": f"Bearer {site.api_key}"}
    return httpx.AsyncClient(base_url=site.url, mounts=DIRECT, headers=headers, timeout=TIMEOUT_SECONDS)


async def store_originals(site: Site, images: int, processing: str = "none") -> list[str]:
    """Returns the ids of new images."""
    async with client_of(site) as http:
        return [await _upload(http, small_photo(), processing) for _ in range(images)]


async def main_job(http: httpx.AsyncClient, picture: bytes, processing: str, upload_seconds: float = 0) -> Reply:
    """The reply covers all three steps.

    The client repeats no request that fails.
    """
    began = time.monotonic()
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            image = f"{IMAGES}/{await _upload(http, picture, processing, upload_seconds)}"
            while not await _is_final(http, image):  # noqa: ASYNC110 - polling is part of the load
                await asyncio.sleep(POLL_SECONDS)
            status = str((await http.get(f"{image}/content")).status_code)
    except httpx.HTTPStatusError as error:
        status = str(error.response.status_code)
    except httpx.TransportError:
        status = "broken"
    except TimeoutError:
        status = "left"
    return Reply(status, began, time.monotonic())


def write_mixed_folder(folder: Path, each: int) -> int:
    """Writes `each` files of every kind, and returns the number of files."""
    folder.mkdir()
    for number in range(each):
        (folder / f"{number}-small.jpg").write_bytes(small_photo())
        (folder / f"{number}-large.jpg").write_bytes(large_photo())
        (folder / f"{number}-graphic.png").write_bytes(png(photo(160, 120, number)))
        (folder / f"{number}-document.pdf").write_bytes(coloured_pdf(f"#{number:06}"))
    return len(list(folder.iterdir()))


async def _is_final(http: httpx.AsyncClient, image: str) -> bool:
    return (await http.get(f"{image}/status")).raise_for_status().json()["status"] in ("completed", "failed")


async def _upload(http: httpx.AsyncClient, picture: bytes, processing: str, seconds: float = 0) -> str:
    request = http.build_request("POST", IMAGES, data={"processing": processing}, files={"image": picture})
    if seconds:
        request = http.build_request("POST", IMAGES, headers=request.headers, content=_slowly(request.read(), seconds))
    return str((await http.send(request)).raise_for_status().json()["id"])


async def _slowly(body: bytes, seconds: float) -> AsyncIterator[bytes]:
    for start in range(0, len(body), PIECE_BYTES):
        await asyncio.sleep(seconds * PIECE_BYTES / len(body))
        yield body[start : start + PIECE_BYTES]
