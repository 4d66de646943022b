"""One more rendition for images that are stored already."""

import asyncio
import sys
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from cli.main import main
from cli.pictures.renditions import selection
from cli.pictures.renditions.add_to_all import Totals, add_to_all
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.processings.processing import parse
from common.formats import Limits
from gateway.images.add_rendition import RenditionPolicy, add_named_rendition
from gateway.images.delete_image import delete_image
from tests.support.rows.builders import image
from tests.support.servers.databases import opened, sqlite_database
from tests.support.worlds.world import ALICE, BOB, STALE, World

POLICY = RenditionPolicy(limits=Limits(), render_seconds=30, max_renditions=3, max_stored_bytes=None, stale_after=STALE)


async def added(world: World, steps: str = "resize:7", **chosen: Any) -> Totals | None:
    found = [
        progress
        async for progress in add_to_all(world.ports, "thumb", parse(steps), POLICY, selection.Selection(**chosen))
    ]
    return found[-1] if found else None


async def test_every_image_gets_it_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selection, "PAGE", 2)
    world = World(tmp_path)
    images = [await world.image_in(status) for status in ImageStatus]
    await delete_image(world.ports, ALICE, images.pop().id)

    first = await added(world)
    again = await added(world)

    assert first is not None
    assert again is not None
    assert (first.added, first.already_present, first.refused) == (4, 0, 0)
    assert (again.added, again.already_present, again.refused) == (0, 4, 0)
    for each in images:
        whole = await world.images.get(each.id)
        assert whole is not None
        thumb = whole.named()["thumb"]
        assert (thumb.processing, world.images.rows[thumb.id].job.priority, thumb.asked_by) == (
            "resize:7",
            Priority.LOW,
            AskedBy.NAME,
        )


async def test_only_those_that_were_chosen_get_it(tmp_path: Path) -> None:
    world = World(tmp_path)
    await world.submit()
    theirs = await world.submit(principal=BOB)

    chosen = await added(world, owner="bob", since=theirs.created_at - timedelta(minutes=1))
    nobodys = await added(world, since=theirs.created_at + timedelta(minutes=1))

    assert chosen is not None
    assert (chosen.added, nobodys) == (1, None)


async def test_a_new_name_does_not_show_what_another_rendition_hides(tmp_path: Path) -> None:
    world = World(tmp_path)
    upload = await world.submit()
    await add_named_rendition(world.ports, upload, "safe", parse("redact:5x5+1+1"), Priority.LOW, POLICY)

    plain = await added(world)
    everything = selection.Selection()
    forced = [each async for each in add_to_all(world.ports, "thumb", parse("flip"), POLICY, everything, force=True)]

    assert plain is not None
    assert (plain.added, plain.skipped) == (0, 1)
    assert (forced[-1].added, forced[-1].skipped) == (1, 0)


async def test_a_redacted_picture_that_the_image_has_already_can_get_a_name(tmp_path: Path) -> None:
    world = World(tmp_path)
    upload = await world.submit()
    await add_named_rendition(world.ports, upload, "safe", parse("redact:5x5+1+1"), Priority.LOW, POLICY)

    totals = await added(world, "redact:5x5+1+1")

    assert totals is not None
    assert (totals.added, totals.skipped) == (1, 0)


@pytest.mark.parametrize("own", ["crop:5x5+1+1", "text:Sold", "watermark:{mark}"])
async def test_a_name_keeps_its_crop_text_or_watermark_unless_forced(tmp_path: Path, own: str) -> None:
    world = World(tmp_path)
    upload = await world.submit()
    steps = parse(own.format(mark=upload.id))
    await add_named_rendition(world.ports, upload, "thumb", steps, Priority.LOW, POLICY)

    plain = await added(world)
    kept = await world.images.get(upload.id)
    everything = selection.Selection()
    forced = [each async for each in add_to_all(world.ports, "thumb", parse("flip"), POLICY, everything, force=True)]

    assert plain is not None
    assert kept is not None
    assert (plain.added, plain.skipped, kept.named()["thumb"].processing) == (0, 1, steps.canonical)
    assert (forced[-1].added, forced[-1].skipped) == (1, 0)


async def test_an_image_that_cannot_have_it_holds_up_no_other(tmp_path: Path) -> None:
    world = World(tmp_path)
    await world.submit()
    small = (await world.images.add(image(width=10, height=10), STALE)).image

    done = await added(world, "crop:20x20+0+0")

    assert done is not None
    assert (done.added, done.refused) == (1, 1)
    assert (await world.images.get(small.id)) == small


def run(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> int:
    monkeypatch.setattr(sys, "argv", ["image-processor", "renditions", "add", *arguments])
    try:
        main()
    except SystemExit as ended:
        return int(ended.code or 0)
    return 0


async def _stored(url: str) -> None:
    async with opened(url) as store:
        await store.add(image(), timedelta(hours=1))


@pytest.mark.slow
def test_the_command_says_what_it_did(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    url = sqlite_database(tmp_path)
    asyncio.run(_stored(url))

    assert run(monkeypatch, "thumb", "resize:7", "--data", str(tmp_path)) == 0
    assert "1 image will get it; 0 had it already." in capsys.readouterr().out
    assert run(monkeypatch, "Thumb", "resize:7", "--data", str(tmp_path)) == 2
    assert run(monkeypatch, "thumb", "flop", "--data", str(tmp_path)) == 2
    assert "unknown step" in capsys.readouterr().err


def test_the_command_does_not_take_an_error_for_no_images(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "images.db").touch()

    assert run(monkeypatch, "thumb", "resize:7", "--data", str(tmp_path)) == 1
    assert "no such images" not in capsys.readouterr().out
