"""Without the face models, a rendition waits or is refused, and a variant shows `fill:auto` for the time being."""

from datetime import timedelta
from unittest.mock import patch

import pytest
from structlog.testing import capture_logs

from cli.server.doctor.examine_machine import examine_face_models
from cli.server.doctor.finding import Grade
from common.config.settings import Settings
from common.domain.images.rendition import ImageStatus
from common.domain.jobs import abilities
from common.domain.jobs.job import RetryPolicy
from common.errors import Unavailable
from common.ports.renderer import FACE_MODELS
from tests.support.api.gateway import ALICE, running
from tests.support.by_path.sources import CAT, shop, signed, status
from tests.support.by_path.variants import LARGE, another_gateway, objects, small_and_large, watched
from tests.support.imaging.face_models import put_models, use_small_models
from tests.support.worlds.world import World

FACE = "resize:20x20:fill:face"


@small_and_large
async def test_variant_shows_fill_auto_briefly_and_is_never_found_as_the_real_one(picture):
    url = signed(f"{CAT}?w=20&h=20&fit=facearea")
    async with watched(picture) as world:
        world.renderer.render.__self__._errors.append(
            Unavailable(FACE_MODELS, "Install them.", lacking=abilities.FACE_MODELS)
        )
        with capture_logs() as logs:
            first = await world.http.get(url)
        await another_gateway(world)

        assert (first.content, first.headers["Cache-Control"]) == (picture, "public, max-age=60")
        assert ["fill:auto" in each.processing for each in world.calls] == [False, True]
        assert "Install them." in str(logs)
        assert list(objects(world)) == ([world.calls[1].large_key] if picture is LARGE else [])

        second = await world.http.get(url)
        assert "fill:face" in world.calls[2].processing
        assert second.headers["Cache-Control"] != first.headers["Cache-Control"]


async def test_a_source_that_hides_faces_shows_nothing_without_the_models():
    async with shop(defaults="face-blur=100", fallback="cat.jpg") as world:
        urls = CAT, f"{CAT}?fm=json", f"{CAT}?w=20&h=20&fit=facearea", "/s/shop/missing.jpg"
        render = world.renderer.render
        asked = []

        async def without_models(source, target, processing, *more, **how):
            asked.append(processing.canonical)
            if processing.needs_faces:
                raise Unavailable(FACE_MODELS, "Install them.", lacking=abilities.FACE_MODELS)
            return await render(source, target, processing, *more, **how)

        world.renderer.render = without_models

        assert [await status(world, url) for url in urls] == [503] * 4
        assert [each.partition("|")[0] for each in asked] == ["redact:faces"] * 4


async def test_rendition_is_postponed_however_often(tmp_path):
    world = World(tmp_path)
    retry = RetryPolicy(max_attempts=1, max_outages=1)
    image = await world.image_in(ImageStatus.UPLOADED)
    world.renderer.error = Unavailable(FACE_MODELS, "Install them.", lacking=abilities.FACE_MODELS)

    # The fourth message comes before the job is due.
    delays = [timedelta(0), timedelta(0), timedelta(hours=1)]
    with capture_logs() as logs, patch.object(RetryPolicy, "delay_up_to", side_effect=delays):
        assert [(await world.process(image, retry=retry)).status for _ in range(4)] == [ImageStatus.QUEUED] * 4

    assert [each["reason"] for each in logs if "postponed" in each["event"]] == ["Install them."] * 3


@pytest.mark.parametrize("mode", ["server", "distributed"])
async def test_one_process_refuses_renditions_and_links_until_the_models_are_there(tmp_path, monkeypatch, mode):
    use_small_models(monkeypatch)
    async with running(mode=mode, models_dir=tmp_path, link_keys=["5e" * 32]) as world:
        path = f"/api/v1/images/{await world.uploaded()}"
        body = {"processing": FACE}

        async def responses():
            return [
                await world.upload(processing=FACE),
                await world.http.put(f"{path}/renditions/avatar", headers=ALICE, json=body),
                await world.http.post(f"{path}/links", headers=ALICE, json=body),
            ]

        if mode == "server":
            assert [
                (each.status_code, "image-processor models install" in each.text) for each in await responses()
            ] == [(422, True)] * 3
            put_models(tmp_path)
        assert [each.is_success for each in await responses()] == [True] * 3


async def test_doctor_names_the_command(tmp_path, monkeypatch):
    use_small_models(monkeypatch)
    settings = Settings(mode="embedded", models_dir=tmp_path)
    found = await examine_face_models(settings)
    assert (found.level, found.advice) == (Grade.WARNING, "Run: image-processor models install")
    put_models(tmp_path)
    assert (await examine_face_models(settings)).level is Grade.OK
