"""The fork server loads the face models, also when they are installed while it runs."""

import shutil
from pathlib import Path

import pytest

from common.config.settings import Settings
from common.domain.processings.processing import parse
from common.errors import Unavailable
from common.ports.renderer import FACE_MODELS
from common.runtime.face_models import are_installed
from tests.support.servers.programs import missing
from worker.pool.renderer import RenderPool

pytestmark = pytest.mark.slow

SAMPLE = Path(__file__).parents[3] / "samples" / "sample.jpg"


async def test_models_are_noticed_without_a_restart(tmp_path):
    if not are_installed(installed := Settings().models_dir):
        missing("The face models are missing; run image-processor models install")
    steps = parse("resize:40x30:fill:face")
    async with RenderPool(Settings(worker_processes=1, models_dir=tmp_path / "models")) as pool:
        await pool.render(SAMPLE, tmp_path / "out", steps.without_faces(), "owner")
        with pytest.raises(Unavailable) as caught:
            await pool.render(SAMPLE, tmp_path / "out", steps, "owner")
        assert (caught.value.service, "image-processor models install" in caught.value.reason) == (FACE_MODELS, True)
        assert caught.value.lacking == "the face models"

        shutil.copytree(installed, tmp_path / "models")
        assert (await pool.render(SAMPLE, tmp_path / "out", steps, "owner")).width == 40
