"""An import into a service with PRIVATE_UPLOADS makes public only what the export says was public."""

from contextlib import closing
from hashlib import sha256

import pytest

from cli.moving.importing.exports.manifest import MANIFEST, Exported, FilesInFolder, Line
from cli.moving.importing.importer import Importer
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.reporting.report import open_report
from cli.moving.importing.storing.fingerprints import Fingerprints
from image_processor_client import AsyncClient
from tests.support.api.gateway import PICTURE, running

FILE = {"path": "a.jpg", "sha256": sha256(PICTURE).hexdigest(), "content_type": "image/jpeg"}
WITHOUT_ORIGINAL = {
    "sha256": "a" * 64,
    "renditions": {"web": "resize:64"},
    "deleted_original": {"original_deleted_at": "2026-03-01T12:00:00Z", "size_bytes": 1},
    "pictures": [FILE | {"name": "web", "processing": "resize:64"}],
}


@pytest.mark.parametrize("kind", [{}, WITHOUT_ORIGINAL], ids=["original", "results"])
async def test_only_a_picture_that_was_public_stays_so(tmp_path, kind):
    folder = tmp_path.resolve()
    (folder / "a.jpg").write_bytes(PICTURE)
    lines = [
        Line(**FILE | kind, id=key, key=key, filename="a.jpg", width=64, height=48, private=private)
        for key, private in {"public": False, "private": True, "unsaid": None}.items()
    ]
    (folder / MANIFEST).write_text("".join(f"{line.model_dump_json()}\n" for line in lines))
    source = Exported(folder / MANIFEST, FilesInFolder(folder), ())
    options = ImportOptions({}, "resize:64", (), "", verify=False)
    out = folder / "imported.csv"

    async with running(private_uploads=True) as world:
        client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
        with open_report(out, len(lines)) as report, closing(Fingerprints.beside(out)) as fingerprints:
            await Importer(client, None, source, options, folder, fingerprints).run(report)
        privacy = {image["key"]: image["private"] async for image in client.images()}

    assert privacy == {"public": False, "private": True, "unsaid": True}
    assert [row.partition(",")[0] for row in out.read_text().splitlines() if "http" in row] == ["public"]
