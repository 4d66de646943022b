"""STORAGE_TYPE=local over the real services, as pods that share a volume."""

import io
from collections.abc import Iterator
from pathlib import Path

import pytest
from PIL import Image

from common.config.settings import Settings
from common.usecases.mark_store import MARKERS
from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack

pytestmark = pytest.mark.slow


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    """The folder that every gateway and worker has mounted.

    Nothing else of theirs outlives a pod.
    """
    folder = tmp_path / "volume"
    folder.mkdir()
    return folder


@pytest.fixture
def stack(settings: Settings, tmp_path: Path, volume: Path) -> Iterator[Stack]:
    """Services of its own: workers with another store would take its pictures."""
    # An object store that cannot be reached: nothing may ask for it.
    local = {"STORAGE_TYPE": "local", "STORAGE_PATH": str(volume / "blobs"), "MINIO_ENDPOINT": "127.0.0.1:9"}
    folder = tmp_path / "programs"
    folder.mkdir()
    with own_services(settings) as addresses:
        stack = ForkedStack(folder, addresses | local, settings.issuer)
        try:
            yield stack
        finally:
            stack.close()


def files_in(volume: Path, bucket: str) -> list[Path]:
    """Leaves out the store's marker and the database's sign of life."""
    return [path for path in (volume / "blobs" / bucket).rglob("*") if path.is_file() and path.parent.name != MARKERS]


def test_what_one_program_stores_another_reads(stack: Stack, volume: Path) -> None:
    stack.start(workers=1)
    picture = photo_jpeg(1600, 1200)
    user = stack.as_user()

    image_id = stack.upload(user, picture).json()["id"]

    # the worker has the gateway's file, and the gateway the worker's
    assert stack.final(user, image_id)["status"] == "completed"
    assert stack.http.get(f"/api/v1/images/{image_id}/original", headers=user).content == picture
    with Image.open(io.BytesIO(stack.http.get(f"/api/v1/images/{image_id}/content", headers=user).content)) as image:
        assert (image.mode, image.width) == ("L", 800)
    # and both are on the volume, where no unfinished file was left
    assert [len(files_in(volume, bucket)) for bucket in ("raw-images", "processed-images", ".incoming")] == [1, 1, 0]
