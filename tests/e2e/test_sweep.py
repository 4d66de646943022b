"""`image-processor sweep` as an operator types it, beside a service that runs."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.domain.ids import uuid7
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack, free_port

pytestmark = pytest.mark.slow


def sweep(*arguments: str, **environment: str) -> tuple[int, list[str], str]:
    """Returns the exit status, the lines it printed, and what it said beside them."""
    ended = run_command("sweep", *arguments, environment=environment)
    assert "Traceback" not in ended.stderr
    return ended.returncode, ended.stdout.splitlines(), ended.stderr


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    stack = ForkedStack(tmp_path_factory.mktemp("swept"), {}, None)
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


@pytest.fixture
def standalone(shared: Stack) -> Iterator[Stack]:
    """Empties the service afterwards, because whatever a test leaves would change what the next one is told."""
    yield shared
    user = shared.as_user()
    for image in shared.http.get("/api/v1/images", headers=user).json()["items"]:
        shared.http.delete(f"/api/v1/images/{image['id']}", headers=user).raise_for_status()
    (shared.folder / "data/blobs/raw-images/notes.txt").unlink(missing_ok=True)
    shutil.rmtree(shared.folder / "data/blobs/raw-images/set-aside", ignore_errors=True)


def litter(stack: Stack, key: str) -> Path:
    path = stack.folder / "data/blobs" / key
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"nobody's")
    return path


def test_a_database_that_knows_little_of_what_is_stored_is_doubted(standalone: Stack) -> None:
    strays = [
        litter(standalone, f"{bucket}/{uuid7()}{end}")
        for bucket, end in (("raw-images", ""), ("processed-images", "/1"))
        for _ in range(60)
    ]
    data = str(standalone.folder / "data")

    status, lines, said = sweep("--data", data, "--grace", "0")
    assert (status, lines) == (1, [])
    assert said.startswith("image-processor: The database knows nothing of 120 of 120 objects")
    assert "--however-many" in said
    # and whoever wants to look sees them
    status, lines, again = sweep("--data", data, "--dry-run")
    assert (status, len(lines), again) == (1, 121, said)
    assert all(path.exists() for path in strays)

    status, lines, _ = sweep("--data", data, "--grace", "0", "--however-many")
    assert (status, len(lines)) == (0, 122)
    assert not any(path.exists() for path in strays)


def test_orphaned_objects_are_removed_and_images_are_still_served(standalone: Stack) -> None:
    user = standalone.as_user()
    data = str(standalone.folder / "data")
    image_id = standalone.upload(user, photo_jpeg(64, 48)).json()["id"]
    standalone.final(user, image_id)
    original, result = f"raw-images/{uuid7()}", f"processed-images/{image_id}/7"
    strays = [litter(standalone, original), litter(standalone, result)]
    folder = standalone.folder / "data/blobs/raw-images/set-aside"
    note = litter(standalone, "raw-images/notes.txt")

    # when it is only asked what it would do
    status, lines, _ = sweep("--data", data, "--dry-run")
    assert status == 0
    assert set(lines[:-1]) == {f"would be set aside: {original}", f"would be removed: {result}"}
    assert all(path.exists() for path in strays)

    # when it does it, after its grace
    status, lines, said = sweep("--data", data, "--grace", "0.2")
    assert status == 0
    assert set(lines[:-2]) == {f"set aside: {original}", f"removed: {result}"}
    assert lines[-1] == f"Set aside for TRASH_DAYS (30): 1 original in {folder}"
    assert [path.read_bytes() for path in folder.glob("unknown/*/*")] == [b"nobody's"]
    assert lines[-2].startswith("5 objects: 1 removed, 1 set aside, 1 not of this service and left.")
    assert "0.2 s" in said
    assert not any(path.exists() for path in strays)
    assert note.exists()
    assert standalone.http.get(f"/api/v1/images/{image_id}/content", headers=user).status_code == 200

    # and again
    _, [line, _], _ = sweep("--data", data, "--grace", "0")
    assert line.startswith("3 objects: 0 removed, ")
    assert line.endswith(" 0 final images without an object. 0 expired idempotency keys removed.")


def test_an_image_whose_object_is_gone_is_named(standalone: Stack) -> None:
    user = standalone.as_user()
    image_id = standalone.upload(user, photo_jpeg(64, 48)).json()["id"]
    standalone.final(user, image_id)
    (standalone.folder / "data/blobs/raw-images" / image_id).unlink()

    status, lines, _ = sweep("--data", str(standalone.folder / "data"), "--grace", "0")

    assert (status, lines[0]) == (0, f"without its object: image {image_id}")
    assert standalone.http.get(f"/api/v1/images/{image_id}", headers=user).status_code == 200


def test_a_database_that_is_not_migrated_is_refused(migrated_environment: dict[str, str]) -> None:
    postgres = migrated_environment["POSTGRES_URL"].rpartition("/")[0] + "/postgres"
    status, lines, said = sweep("--dry-run", **migrated_environment | {"POSTGRES_URL": postgres})
    assert (status, lines) == (1, [])
    assert "run: image-processor migrate" in said


def test_an_unavailable_object_store_is_reported_in_one_line(migrated_environment: dict[str, str]) -> None:
    unavailable = {"MINIO_ENDPOINT": f"127.0.0.1:{free_port()}", "SERVICE_TIMEOUT_SECONDS": "2"}
    status, lines, said = sweep("--dry-run", **migrated_environment | unavailable)
    assert (status, lines) == (1, [])
    assert said.startswith("image-processor: ")
    assert len(said.splitlines()) == 1
