"""A repeated `push` doesn't publish what the owner has closed since."""

import asyncio
from uuid import UUID

import pytest

from cli.moving.push.report import PushReport
from cli.moving.push.send_files import PushOptions, push
from image_processor_client import AsyncClient
from tests.support.api.gateway import ALICE, PICTURE

EMBARGO = "2090-01-01T00:00:00Z"


@pytest.fixture
def client(world, monkeypatch):
    async def completed(self, image_id, _seconds):
        await world.complete(UUID(image_id))
        return await self.get(image_id)

    monkeypatch.setattr(AsyncClient, "wait", completed)
    return AsyncClient("http://gateway", lambda: "alice-token", http=world.http)


@pytest.fixture
def pushed(client, tmp_path):
    """Pushes one picture again, and returns the report and the account's images, the newest first."""
    (tmp_path / "cat.jpg").write_bytes(PICTURE)

    async def run(steps="flip", **choices):
        report = PushReport()
        options = PushOptions([tmp_path / "cat.jpg"], tmp_path / "out", {"default": steps}, again=True, **choices)
        await push(client, options, report, asyncio.Event())
        return report, [image async for image in client.images()]

    return run


async def test_a_trashed_picture_comes_back_only_if_asked(client, pushed, capsys):
    _, [first] = await pushed()
    await client.trash(first["id"])

    report, images = await pushed()

    assert (report.skipped, report.failed, images) == (1, 0, [])
    assert "--include-closed" in capsys.readouterr().err
    report, images = await pushed(include_closed=True)
    assert (report.done, len(images)) == (1, 1)


async def test_the_new_image_keeps_the_window(client, pushed):
    _, [first] = await pushed()
    await client.update(first["id"], public_from=EMBARGO)

    await pushed()
    await pushed("mirror")
    _, images = await pushed(include_closed=True)

    assert [image["public_from"] for image in images] == [None, EMBARGO, EMBARGO, EMBARGO]


async def test_the_new_image_stays_private(client, pushed):
    _, [first] = await pushed()
    await client.update(first["id"], private=True)

    report, _ = await pushed()
    _, images = await pushed(include_closed=True)

    assert report.done == 1
    assert [image["private"] for image in images] == [False, True, True]


async def test_a_picture_that_was_redacted_since_is_skipped(world, pushed):
    _, [first] = await pushed()
    path = f"/api/v1/images/{first['id']}/renditions/default"
    body = {"processing": "redact:10x10+0+0|flip", "remake": True}
    (await world.http.put(path, json=body, headers=ALICE)).raise_for_status()

    report, images = await pushed()

    assert (report.skipped, len(images)) == (1, 1)


async def test_the_commands_own_redaction_can_be_repeated_and_corrected(pushed):
    for steps in ("redact:10x10+0+0", "redact:10x10+0+0", "redact:10x10+20+0"):
        report, _ = await pushed(steps)

        assert report.done == 1
