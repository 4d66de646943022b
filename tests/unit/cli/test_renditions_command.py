"""The options, questions and exit codes of `renditions` and `verify`."""

import asyncio
import io
import shlex
from datetime import timedelta

import pytest

from cli.main import main
from common.ports.blob_store import Bucket
from tests.support.rows.builders import image
from tests.support.servers.databases import opened, sqlite_database

HOUR = timedelta(hours=1)


@pytest.fixture
def stored(tmp_path):
    url = sqlite_database(tmp_path)

    async def with_store(call):
        async with opened(url) as store:
            return await call(store)

    for bucket in Bucket:
        (tmp_path / "blobs" / bucket).mkdir(parents=True)
    asyncio.run(with_store(lambda store: store.add(image(owner="bob", key="a.jpg"), HOUR)))
    return lambda call: asyncio.run(with_store(call))


@pytest.fixture
def run(stored, tmp_path, monkeypatch, capsys):
    def run(line, code=0):
        monkeypatch.setattr("sys.argv", ["image-processor", *shlex.split(line), "--data", str(tmp_path)])
        monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
        with pytest.raises(SystemExit) as ended:
            main()
        assert ended.value.code == code
        return "".join(capsys.readouterr())

    return run


@pytest.mark.slow
def test_empty_values_are_refused(run):
    for rest in ("--owner", "--tag", "--key-prefix", "--since", "--until", ""):
        run(f"renditions remake {rest} ''", 2)
    assert "STEPS is empty" in run("renditions update thumb ''", 2)


@pytest.mark.slow
def test_a_servers_dispatcher_finds_the_job_at_once(run, stored):
    run("renditions add thumb resize:7")

    assert "resize:7" in [job.rendition.processing for job in stored(lambda store: store.take_due(9, HOUR))]


def test_repair_creates_a_lost_bucket(run, tmp_path):
    (results := tmp_path / "blobs" / Bucket.PROCESSED).rmdir()

    run("verify", 1)  # the image has no original
    assert not results.exists()
    run("verify --repair", 1)
    assert results.is_dir()


@pytest.mark.slow
def test_remove_asks_first(run):
    run("renditions add thumb resize:7")

    assert "1 image, 0 bytes: resize:7" in run("renditions remove thumb --dry-run --yes")
    assert "Remove them?" in run("renditions remove thumb", 1)
    assert "1 removed" in run("renditions remove thumb --yes")


@pytest.mark.slow
def test_verify_names_a_lost_original(run):
    assert "(owner bob, key a.jpg): the original is missing" in run("verify", 1)
    assert "from a backup" in run("verify --repair", 1)


@pytest.mark.parametrize(
    "command", ["verify", "renditions add a resize:7", "renditions update a resize:7", "renditions remove a"]
)
def test_an_empty_selection_gets_a_warning_with_its_filters(run, command):
    assert "no such images. Check --owner bbo, --tag red." in run(f"{command} --owner bbo --tag red")


def test_images_that_need_no_change_get_no_warning(run):
    assert "Warning" not in run("renditions remove thumb --owner bob") + run("verify --owner bob", 1)


@pytest.mark.slow
def test_add_names_a_redacted_picture(run):
    run("renditions add thumb redact:5x5+1+1")

    assert "key a.jpg): thumb is skipped, because it has a redact step" in run("renditions add thumb resize:7")
    assert "1 image will get it" in run("renditions add thumb resize:7 --force")
