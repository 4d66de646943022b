"""Files whose format needs an extra that isn't installed."""

import sys
from io import BytesIO
from pathlib import Path

import pytest

from common.domain.images.rendition import Failure
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import PictureRefused
from common.formats import Limits, samples
from tests.support.api.gateway import running
from tests.support.api.tickets import send, ticket
from worker.imaging.opening import measure
from worker.pool.files import Files

JXL = (Path(__file__).parents[2] / "data/cjxl-turned.jxl").read_bytes()
PHOTOSHOP = b"8BPS" + bytes(100)
LINK_KEY = "a7" * 32


@pytest.fixture(autouse=True)
def _without_extras(monkeypatch):
    for module in ("imagecodecs", "av", "rawpy"):
        monkeypatch.setitem(sys.modules, module, None)


@pytest.mark.parametrize("mode", ["server", "embedded"])
async def test_one_process_refuses_a_jpeg_xl_at_once(mode):
    async with running(mode=mode, link_keys=LINK_KEY) as world:
        world.http.base_url = "http://localhost"
        for response in (await world.upload(JXL), await send(world, await ticket(world), JXL)):
            assert response.status_code == 415
            assert "the extra `jxl`" in response.json()["detail"]
        assert not world.blobs.objects


@pytest.mark.parametrize(("mode", "is_listed"), [("server", False), ("embedded", False), ("distributed", True)])
async def test_jpeg_xl_is_listed_only_if_a_worker_may_read_it(mode, is_listed):
    async with running(mode=mode, link_keys=LINK_KEY) as world:
        world.http.base_url = "http://localhost"
        detail = (await world.upload(PHOTOSHOP)).json()["detail"]

    assert ("AVIF" in detail, "JXL" in detail) == (True, is_listed)


async def test_a_gateway_needs_no_extra_itself():
    async with running() as world:
        assert (await world.upload(JXL)).status_code == 202


@pytest.mark.parametrize(("content", "extra"), [(samples.WEBM, "video"), (samples.DNG, "raw")], ids=["video", "raw"])
async def test_a_file_that_a_worker_measures_gets_415_and_is_not_called_damaged(content, extra):
    with pytest.raises(PictureRefused) as raised:
        measure(Files(BytesIO(content), BytesIO()), "page:1", Limits(), DEFAULT_OPTIONS)
    assert raised.value.failure_code == "missing-extra"

    async def reply(_):
        return Failure(code=raised.value.failure_code, detail=raised.value.detail)

    async with running() as world:
        world.ports.renders.call = reply
        response = await world.upload(content)

    assert response.status_code == 415
    assert f"the extra `{extra}`" in response.json()["detail"]
