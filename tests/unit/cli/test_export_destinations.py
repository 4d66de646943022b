"""What an export relies on, in a folder and in a bucket alike."""

import pytest

from cli.moving.export.bucket_destination import BucketDestination
from cli.moving.export.destinations import FolderDestination
from cli.moving.importing.sources.bucket_source import S3Folder
from tests.support.worlds.fakes import FakeBlobStore


def bucket(folder):
    return BucketDestination(S3Folder(FakeBlobStore(), "backups", "pictures", exclude=(), max_bytes=1000), folder)


def local_folder(folder):
    return FolderDestination(folder / "export", folder)


@pytest.mark.parametrize("open_destination", [bucket, local_folder])
async def test_a_stored_file_has_the_fingerprint_that_was_recorded(open_destination, tmp_path):
    """Otherwise the next export would read every file again."""
    destination = open_destination(tmp_path)
    file = tmp_path / "download"
    file.write_bytes(b"cat")
    assert await destination.fingerprint("pets/cat.jpg") == ""

    recorded = await destination.put("pets/cat.jpg", file, "image/jpeg")

    assert recorded != ""
    assert await destination.fingerprint("pets/cat.jpg") == recorded
