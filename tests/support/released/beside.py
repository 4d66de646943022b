"""For tests that run a release's programs beside today's."""

import subprocess
from io import BytesIO

from PIL import Image

from tests.support.pictures import photo_jpeg
from tests.support.programs import missing
from tests.support.released.record import install

PHOTO = photo_jpeg(96, 64)


def program_of(commit, folder):
    if subprocess.run(["git", "cat-file", "-e", commit], capture_output=True).returncode:
        missing(f"This clone lacks the commit {commit}; run: git fetch --unshallow")
    folder.mkdir()
    return install(commit, folder), "-c", "from cli.main import main; main()"


def width_of(stack, path, user=None):
    response = stack.http.get(path, headers=user)
    assert response.status_code == 200, f"{path}: {response.text}"
    return Image.open(BytesIO(response.content)).width
