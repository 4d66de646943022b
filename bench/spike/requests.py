"""Prepares requests, each of which is new work for the service."""

import hmac
import os
import shutil
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from itertools import count
from pathlib import Path

from bench.server import LINKS_OF_A_FILE
from bench.spike.clients import Request
from common.resources import IMAGES

LINK_KEY = os.urandom(16)


def get(path: str) -> Request:
    return (f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode(),)


def new_files(folder: Path, path: str) -> Iterator[Request]:
    original = folder / "0.jpg"
    for number in count(1):
        file = folder / f"{number}.jpg"
        if number % LINKS_OF_A_FILE:
            file.hardlink_to(original)
        else:
            original = shutil.copyfile(original, file)
        yield get(path.format(file.name))


def uploads(key: str, picture: bytes) -> Iterator[Request]:
    """Eight random bytes behind the picture make each file a new one."""
    boundary = os.urandom(16).hex()
    opening = (
        f'--{boundary}\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'.encode() + picture
    )
    closing = f"\r\n--{boundary}--\r\n".encode()
    head = (
        f"POST {IMAGES} HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer {key}\r\n"
        f"Content-Type: multipart/form-data; boundary={boundary}\r\n"
        f"Content-Length: {len(opening) + 8 + len(closing)}\r\n\r\n"
    ).encode()
    return ((head, opening, os.urandom(8) + closing) for _ in count())


def new_links(image_ids: list[str], step: str = "format:webp") -> Iterator[Request]:
    """The width decides the size, so each height names a new rendition of the same cost."""
    for height in count(800):
        for image_id in image_ids:
            path = f"/{image_id}/resize:800x{height}/{step}"
            signature = urlsafe_b64encode(hmac.digest(LINK_KEY, path.encode(), "sha256")).rstrip(b"=").decode()
            yield get(f"/i/{signature}{path}")
