"""Plug-ins that are built on Cloudinary's SDKs: for Strapi, for Express and for Django."""

import io
import os
import subprocess
import sys
from pathlib import Path

import pytest
from PIL import Image

from tests.support.cloudinary import clients
from tests.support.cloudinary.clients import Refused
from tests.support.cloudinary.servers import BLUE, MAX_BYTES, RED, get, shown, variable

# The first test that needs Node also waits for `npm install`.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]


def record(name, **content):
    """Strapi's record of a file.

    `size` is in kilobytes, and only chooses between one request and chunks.
    """
    return {"hash": name, "ext": ".png", "size": 0.25} | content


def test_strapi(node, server, red, blue, folder):
    first = node("strapi", "upload", record(f"{folder}_a", buffer=red))
    assert first["provider_metadata"] == {"public_id": f"{folder}_a", "resource_type": "image"}
    assert shown(server, first["url"]) == ("PNG", (120, 80), RED)

    replaced = node("strapi", "replace", record(f"{folder}_a", buffer=blue), first)
    assert shown(server, replaced["url"])[2] == BLUE

    renamed = node("strapi", "replaceStream", record(f"{folder}_b", stream=red), replaced)
    assert (shown(server, renamed["url"])[2], get(server, replaced["url"]).status_code) == (RED, 404)

    chunked = node("strapi", "uploadStream", record("c", stream=blue, path=folder, size=None))
    assert (chunked["provider_metadata"]["public_id"], shown(server, chunked["url"])[2]) == (f"{folder}/c", BLUE)

    for _ in range(2):
        node("strapi", "delete", renamed)
    assert get(server, renamed["url"]).status_code == 404


def test_strapi_recognizes_a_file_that_is_too_large(node, red, folder):
    Path(red).write_bytes(Path(red).read_bytes() + bytes(2 * MAX_BYTES))

    with pytest.raises(Refused) as caught:
        node("strapi", "uploadStream", record(folder, stream=red))

    assert caught.value.name == "PayloadTooLargeError", caught.value


def test_multer(node, server, red, folder):
    params = {
        "folder": folder,
        "allowed_formats": ["jpg", "png"],
        "transformation": [{"width": 60, "height": 60, "crop": "limit"}],
    }

    file = node("multer", red, params)

    assert file["filename"].startswith(f"{folder}/")
    assert file["size"] > 0
    assert shown(server, file["path"]) == ("PNG", (60, 40), RED)
    with pytest.raises(Refused, match="png not allowed"):
        node("multer", red, params | {"allowed_formats": ["jpg"]})


def test_django(server, red):
    """The program has the assertions, and writes the picture that it read back."""
    command = [sys.executable, "-m", "tests.support.cloudinary.django_storage", red]
    # A proxy on loopback would lead past the guard.
    environment = os.environ | {"CLOUDINARY_URL": variable(server), "no_proxy": "*"}

    ended = subprocess.run(command, cwd=clients.HERE.parents[2], env=environment, capture_output=True, timeout=120)

    assert ended.returncode == 0, ended.stderr.decode()
    assert Image.open(io.BytesIO(ended.stdout)).convert("RGB").getcolors() == [(120 * 80, RED)]
