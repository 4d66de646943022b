"""What one worker lacks is left to another that may have it."""

import sys
from datetime import timedelta
from functools import partial
from unittest.mock import AsyncMock

import pytest

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.domain.jobs.job import Lane
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing, PassedOn, PictureRefused, TryLater, Unavailable
from common.formats import Format
from common.ports.render_calls import RenderRequest
from common.ports.renderer import FACE_MODELS
from tests.support.rows.reports import a_report
from tests.support.worlds.world import DISPATCH, World
from worker.imaging.decoding import damage_is_refused
from worker.imaging.decoding.jxl import codec
from worker.imaging.opening import _decoder_of
from worker.imaging.pdf.library import pdfium
from worker.imaging.svg.resvg_library import resvg
from worker.jobs.dispatch_due import dispatch_due
from worker.pool import installed
from worker.renders.pass_on import kind_of
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

NO_FONT = PictureRefused(FailureCode.MISSING_FONT, "No font has it.", lacking=abilities.FONTS)


@pytest.fixture
def world(tmp_path):
    return World(tmp_path)


async def is_passed_on(world, error, tried_by="", **peer):
    world.renderer.error = error
    world.images.live_reports = AsyncMock(return_value=[a_report(**peer)])
    request = RenderRequest(
        lane=Lane("ann"), original=b"pixels", processing="resize:9", large_key="", tried_by=tried_by
    )
    try:
        await RequestRenderer(world.ports, world.renderer, RenderSlots(1), None, Tally()).render(request)
    except TryLater as raised:
        return isinstance(raised, PassedOn)
    return False


@pytest.mark.parametrize(("last_error", "status"), [(None, "completed"), (NO_FONT, "failed")])
async def test_a_job_fails_only_when_every_kind_of_worker_has_tried(world, last_error, status):
    for fonts in "abbc":
        await world.images.save_report(a_report(abilities=f"fonts ({fonts})", fault="is full"))
    image = await world.submit()
    world.renderer.error = NO_FONT
    for fonts in "aabab":
        world.renderer.abilities = lambda fonts=fonts: f"fonts ({fonts})"
        assert (await world.process(image)).status == "queued"
        await dispatch_due(world.ports, Tally(), DISPATCH)

    world.renderer.abilities = lambda: "fonts (c)"
    world.renderer.error = last_error
    image = await world.process(image)

    assert (image.status, image.attempts, image.failure) == (status, 1, last_error and last_error.failure)


@pytest.mark.parametrize(("fault", "last_status"), [("is full", "failed"), (None, "queued")])
async def test_a_job_waits_15_minutes_for_an_unfit_workers_fonts(world, fault, last_status):
    world.images.live_reports = AsyncMock(return_value=[a_report(abilities="fonts (one more)", fault=fault)])
    image = await world.submit()
    statuses = []
    # The outage's hour doesn't count.
    for error, minutes in ((Unavailable("object store", "down"), 60), (NO_FONT, 7), (NO_FONT, 7), (NO_FONT, 1)):
        world.renderer.error = error
        statuses.append((await world.process(image)).status)
        world.now += timedelta(minutes=minutes)
        await dispatch_due(world.ports, Tally(), DISPATCH)

    image = await world.process(image)

    assert (statuses, image.status, image.failure) == (["queued"] * 4, last_status, fault and NO_FONT.failure)


async def test_a_call_goes_only_to_a_fit_and_untried_worker_with_other_fonts(world):
    assert await is_passed_on(world, NO_FONT, abilities="fonts (many)")
    assert not await is_passed_on(world, NO_FONT, kind_of("fonts (many)"), abilities="fonts (many)")
    assert not await is_passed_on(world, NO_FONT, abilities="fonts (many)", fault="is full")
    assert not await is_passed_on(world, NO_FONT, abilities="fonts (few)\nthe extra jxl")
    assert not await is_passed_on(world, NO_FONT, abilities=None)
    assert not await is_passed_on(world, PictureRefused(FailureCode.CORRUPT_IMAGE, "Cut."), abilities="fonts (many)")


async def test_each_real_refusal_finds_the_worker_that_has_what_it_needs(world, monkeypatch):
    monkeypatch.setattr(installed, "find_spec", lambda _: True)
    everything = "\n".join([*installed.fonts_and_packages(None), "the face models", "the plugin swirl (swirls 1.0)"])
    errors = []
    with_extra = [kind for kind in Format if kind.needs_extra]
    for module in ("imagecodecs._jpegxl", "resvg", "pypdfium2_raw", *(kind.traits.decoder for kind in with_extra)):
        monkeypatch.setitem(sys.modules, module, None)
    decoders = [partial(damage_is_refused()(_decoder_of), kind) for kind in with_extra]
    for use in (*decoders, codec, resvg, pdfium.__wrapped__, lambda: parse("resize:9|swirl:3")):
        with pytest.raises((PictureRefused, InvalidProcessing)) as raised:
            use()
        errors.append(raised.value)

    for error in (*errors, Unavailable(FACE_MODELS, "none", lacking=abilities.FACE_MODELS)):
        assert await is_passed_on(world, error, abilities=everything), error
        assert not await is_passed_on(world, error, abilities="fonts (many)\nthe plugin other (others 1.0)")


def test_fonts_are_compared_by_their_files_and_not_their_folders(tmp_path):
    for folder, content in (("a", "one"), ("b", "one"), ("c", "other")):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "font.ttf").write_text(content)

    first, same, other = (installed.fonts_and_packages(tmp_path / folder) for folder in "abc")

    assert first == same != other
