"""Plugins in real render processes.

They load before the sandbox closes, and their mistakes are told apart from damaged files.
"""

import pytest
from structlog.testing import capture_logs

from common.config.settings import load
from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import parse
from common.errors import RenderInterrupted, WrongConfiguration
from common.ports.renderer import ResultBuffer
from tests.support.files.pictures import photo_png
from tests.support.imaging.plugins import installed
from worker.app import open_renderer


async def test_a_plugin_loads_outside_the_sandbox_and_draws_inside():
    with installed("Ghost", "Moody"), capture_logs() as logs:
        async with open_renderer(load(worker_processes=1)) as renderer:
            for mood in ("raise", "read") if renderer.is_sandboxed else ("raise",):
                with pytest.raises(RenderInterrupted, match="step moody has failed") as failed:
                    await renderer.render(photo_png(8, 8), ResultBuffer(None), parse(f"ghost|moody:{mood}"), "owner")
                assert failed.value.failure_code is FailureCode.ATTEMPTS_EXHAUSTED

    lines = {line["event"]: line for line in reversed(logs)}
    assert lines["plugins loaded"]["steps"] == ["ghost (tricks 1.0)", "moody (tricks 1.0)"]
    assert (lines["plugin failed"]["plugin"], lines["plugin failed"]["step"]) == ("tricks 1.0", "moody")
    assert "UnidentifiedImageError" in lines["plugin failed"]["traceback"]


@pytest.mark.slow
async def test_a_plugin_that_cannot_load_stops_the_start():
    with (
        installed("Unloadable"),
        pytest.raises(WrongConfiguration, match=r"^plugin tricks 1.0: .*load raised FileNotFoundError.*$"),
    ):
        async with open_renderer(load(worker_processes=1)):
            pass
