from common.config.settings import load
from common.domain.processings.processing import parse
from tests.support.files.pictures import photo_jpeg
from tests.support.imaging.rendering import render
from worker.pool.renderer import RenderPool


async def test_a_render_process_finds_the_same_subject(tmp_path):
    """It can neither open the weights nor import a part of numpy."""
    content = photo_jpeg(600, 200)
    steps = "resize:50x50:fill:auto"
    centred, expected = (render(tmp_path, content, each)[1] for each in ("resize:50x50:fill", steps))

    async with RenderPool(load(worker_processes=1)) as pool:
        await pool.render(tmp_path / "source", tmp_path / "result", parse(steps), "alice")

    assert (tmp_path / "result").read_bytes() == expected != centred
