"""The link in an import's report hides what the image and the options hide, or the report says why there is none."""

import csv
import io
from unittest.mock import AsyncMock, Mock
from urllib.parse import unquote

import pytest

from cli.moving.importing.entry import Entry
from cli.moving.importing.importer import Importer
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.reporting.report import ImportReport
from cli.moving.importing.storing.fingerprints import Fingerprints
from image_processor_client import AsyncClient
from tests.support.api.gateway import PICTURE

AREA = "redact:10x10+0+0"
OTHER_AREA = "redact:5x5+12+12"
LINK = "resize:10"


@pytest.mark.parametrize(
    ("first", "further", "renditions", "link", "expected"),
    [
        (AREA, None, {}, LINK, AREA),
        (AREA, None, {"web": "flip"}, LINK, AREA),
        ("blur:9", None, {}, LINK, "blur:9"),
        ("flip", AREA, {}, LINK, AREA),
        ("flip", "blur:9", {}, LINK, LINK),
        (AREA, None, {}, f"{AREA}|{LINK}|format:auto", f"{AREA}|{LINK}|format:auto"),
        (AREA, OTHER_AREA, {}, LINK, None),
        (AREA, None, {}, OTHER_AREA, None),
        ("flip", None, {"default": AREA}, LINK, None),
    ],
)
async def test_the_link_of_a_stored_file(world, tmp_path, first, further, renditions, link, expected):
    async def entries():
        yield Entry("cat.jpg", "cat.jpg", "cat.jpg")

    await world.completed(key="cat.jpg", processing=first)
    [image] = (await world.get("/api/v1/images")).json()["items"]
    if further:
        response = await world.http.put(
            f"/api/v1/images/{image['id']}/renditions/card",
            json={"processing": further},
            headers={"Authorization": "Bearer alice-token"},
        )
        response.raise_for_status()
    (tmp_path / "cat.jpg").write_bytes(PICTURE)
    source = Mock(
        entries=entries, fetch=AsyncMock(return_value=tmp_path / "cat.jpg"), fingerprint=AsyncMock(return_value="")
    )
    client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
    report = io.StringIO()

    options = ImportOptions(renditions, link, (), "", verify=False)
    await Importer(client, None, source, options, tmp_path, Fingerprints(None)).run(ImportReport(report, 1))

    [row] = csv.DictReader(io.StringIO(report.getvalue()))
    _, _, steps = unquote(row["link"]).partition(f"{image['id']}/")
    assert steps.replace("/", "|") == (expected or "")
    assert row["error"].startswith("no link: ") == (expected is None)
    assert "web" not in (await client.get(image["id"]))["renditions"]
