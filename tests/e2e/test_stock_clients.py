"""Uploads by the HTTP clients that come with other languages, with their default settings."""

import hashlib
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.files.pictures import photo_jpeg
from tests.support.repeats import repeats
from tests.support.servers.programs import from_conda_forge

SOURCES = Path(__file__).parents[1] / "support/uploaders"
PACKAGES = {"curl": ("curl", "8"), "java": ("openjdk", "25"), "go": ("go-nocgo", "1"), "node": ("nodejs", "26")}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["curl", *repeats("java", "go", "node")])
def test_an_upload_arrives_whole(standalone_stack, name, tmp_path):
    stack = standalone_stack
    url = f"http://127.0.0.1:{stack.port}/api/v1/images"
    token = stack.as_user()["Authorization"]
    file = tmp_path / "cat.jpg"
    file.write_bytes(photo_jpeg(1600, 1200))
    arguments = {
        "curl": ["-sS", "--http2", "--noproxy", "*", url, "-H", f"Authorization: {token}", "-F", f"image=@{file}"],
        "java": [SOURCES / "Upload.java", url, token, file],
        "go": ["run", SOURCES / "upload.go", url, token, file],
        "node": [SOURCES / "upload.mjs", url, token, file],
    }[name]
    # Java needs its compiler to run a source file.
    program = name if shutil.which("javac" if name == "java" else name) else from_conda_forge(*PACKAGES[name]) / name

    image = json.loads(
        subprocess.check_output([program, *arguments], env=os.environ | {"CGO_ENABLED": "0"}, timeout=400)
    )

    assert image.get("sha256") == hashlib.sha256(file.read_bytes()).hexdigest(), image
    assert image["filename"] == "cat.jpg"
