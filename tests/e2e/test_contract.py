"""The contract's endpoints as a client meets them, on the running service.

The tests cover deletion, idempotency, waiting and downloads.
"""

import io
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import pytest
from PIL import Image

from tests.e2e.conftest import also_through_nginx, on_one_stack
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import Stack

JPEG = photo_jpeg(320, 240)


@pytest.fixture
def user(stack: Stack) -> dict[str, str]:
    return stack.as_user()


def _uploaded(stack: Stack, headers: dict[str, str], content: bytes = JPEG, **form: str) -> dict[str, Any]:
    response = stack.upload(headers, content, **form)
    assert response.status_code == 202, response.text
    image: dict[str, Any] = response.json()
    return image


def _completed(stack: Stack, headers: dict[str, str], content: bytes = JPEG, **form: str) -> dict[str, Any]:
    image = stack.final(headers, _uploaded(stack, headers, content, **form)["id"])
    assert image["status"] == "completed", image
    return image


def _slug(response: httpx.Response) -> tuple[int, str]:
    assert response.headers["Content-Type"] == "application/problem+json", response.text
    return response.status_code, response.json()["type"].rpartition(":")[2]


def test_a_deleted_image_is_gone_everywhere(stack: Stack, user: dict[str, str]) -> None:
    image = _completed(stack, user)
    address = f"/api/v1/images/{image['id']}"

    deleted = stack.http.delete(address, headers=user)

    assert (deleted.status_code, deleted.json()) == (200, {"message": "Image deleted successfully"})
    for path in (address, f"{address}/status", f"{address}/content", f"{address}/original"):
        assert _slug(stack.http.get(path, headers=user)) == (404, "not-found")
    assert _slug(stack.http.delete(address, headers=user)) == (404, "not-found")
    assert image["id"] not in stack.http.get("/api/v1/images?limit=100", headers=user).text


@pytest.mark.slow
def test_images_deleted_while_they_wait_or_are_processed_leave_nothing(stack: Stack, user: dict[str, str]) -> None:
    # given more work than the workers can do at once
    large = photo_jpeg(3000, 2000)
    made = [_uploaded(stack, user, large)["id"] for _ in range(8)]

    # when
    responses = [stack.http.delete(f"/api/v1/images/{image_id}", headers=user).status_code for image_id in made]

    # then
    assert responses == [200] * 8
    assert [stack.http.get(f"/api/v1/images/{image_id}", headers=user).status_code for image_id in made] == [404] * 8
    if stack.is_one_process:
        blobs = stack.folder / "data" / "blobs"

        def left() -> list[str]:
            # `rglob` raises an error if a folder is removed meanwhile.
            paths = (f"{folder}/{name}" for folder, _, names in os.walk(blobs) for name in names)
            return [path for path in paths if any(image_id in path for image_id in made)]

        wait_until(lambda: not left(), f"no object of a deleted image, of which there are {left()}", 30)


def test_the_same_upload_with_the_same_key_is_one_image(stack: Stack, user: dict[str, str]) -> None:
    # given
    key = {"Idempotency-Key": f"order-{uuid4()}"}

    # when, at once
    with ThreadPoolExecutor(6) as threads:
        responses = list(threads.map(lambda _: stack.upload(user | key, JPEG), range(6)))

    # then
    assert {response.status_code for response in responses} == {202}, [response.text for response in responses]
    assert len({response.json()["id"] for response in responses}) == 1
    image_id = responses[0].json()["id"]
    assert {response.headers["Location"] for response in responses} == {f"/api/v1/images/{image_id}"}


@also_through_nginx
def test_waiting_ends_with_the_final_state(stack: Stack, user: dict[str, str]) -> None:
    # given
    image_id = _uploaded(stack, user, photo_jpeg(2400, 1600))["id"]

    # when
    wait_is_over_at = time.monotonic() + 25
    response = stack.http.get(f"/api/v1/images/{image_id}/status", headers=user | {"Prefer": "wait=25"})

    # then
    assert response.json()["status"] == "completed"
    assert time.monotonic() < wait_is_over_at
    assert response.headers["Preference-Applied"] == "wait=25"
    assert "Retry-After" not in response.headers


@also_through_nginx
def test_a_download_url_works(stack: Stack, user: dict[str, str]) -> None:
    image = _completed(stack, user)

    url = image["result"]["download_url"]

    is_presigned = bool(urlsplit(url).netloc)
    content = (httpx.get(url, trust_env=False) if is_presigned else stack.http.get(url, headers=user)).content
    assert len(content) == image["result"]["size_bytes"]
    assert Image.open(io.BytesIO(content)).size == (800, 600)


@pytest.mark.parametrize(
    ("processing", "kind", "size", "canonical"),
    [
        ("resize:100", "JPEG", (100, 75), "resize:100"),
        ("resize:x60|format:png", "PNG", (80, 60), "resize:x60|format:png"),
        ("resize:50x50:fill|format:webp|quality:70", "WEBP", (50, 50), "resize:50x50:fill|format:webp|quality:70"),
        ("rotate:90|grayscale|format:gif", "GIF", (240, 320), "rotate:90|grayscale|format:gif"),
        ("crop:20x10+5+5|blur:1.50|format:tiff", "TIFF", (20, 10), "crop:20x10+5+5|blur:1.5|format:tiff"),
        ("flip|mirror|sharpen|format:bmp", "BMP", (320, 240), "flip|mirror|sharpen:1|format:bmp"),
        ("resize:40|format:avif", "AVIF", (40, 30), "resize:40|format:avif"),
        ("resize:640x480:fit:down", "JPEG", (320, 240), "resize:640x480:down"),
    ],
)
@on_one_stack
def test_every_step_and_format(
    stack: Stack, user: dict[str, str], processing: str, kind: str, size: tuple[int, int], canonical: str
) -> None:
    image = _completed(stack, user, processing=processing)

    content = stack.http.get(image["links"]["content"], headers=user)

    assert image["processing"] == canonical
    picture = Image.open(io.BytesIO(content.content))
    assert (picture.format, picture.size) == (kind, size)
    assert (image["result"]["width"], image["result"]["height"]) == size
    assert content.headers["Content-Type"] == image["result"]["content_type"] == f"image/{kind.lower()}"
