"""`import` skips a file that its key has already, whatever the stored image's steps."""

from unittest.mock import AsyncMock, Mock

import pytest

from cli.moving.importing.entry import Entry
from cli.moving.importing.importer import Importer
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.storing.fingerprints import Fingerprints
from image_processor_client import AsyncClient
from tests.support.api.gateway import PICTURE


@pytest.mark.parametrize("is_race", [False, True])
@pytest.mark.parametrize("replace", [False, True])
async def test_a_stored_file_with_other_steps_is_skipped(world, tmp_path, is_race, replace):
    file = tmp_path / "cat.jpg"
    file.write_bytes(PICTURE)

    async def store():
        await world.completed(key="cat.jpg", processing="redact:10x10+0+0")

    async def entries():
        yield Entry("cat.jpg", str(file), "cat.jpg")

    async def fetch(*_):
        if is_race:
            await store()
        return file

    if not is_race:
        await store()
    source = Mock(entries=entries, fetch=fetch, fingerprint=AsyncMock(return_value=""))
    options = ImportOptions({"small": "flip"}, "resize:10", (), "", verify=False, replace=replace)
    client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
    report = Mock()

    await Importer(client, None, source, options, tmp_path, Fingerprints(None)).run(report)

    [image] = (await world.get("/api/v1/images")).json()["items"]
    [outcome] = report.note.call_args.args
    assert (outcome.status, outcome.image_id) == ("there already", image["id"]), outcome.error
    assert image["processing"] == "redact:10x10+0+0"
