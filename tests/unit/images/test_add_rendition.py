"""An owner gives a name to a picture that a link has asked for."""

from pathlib import Path

from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, ImageStatus, Rendition
from common.domain.jobs.job import Job
from common.domain.processings.processing import parse
from common.formats import Limits
from gateway.images.add_rendition import RenditionPolicy, add_rendition, further_rendition
from gateway.images.get_image import get_image
from tests.support.worlds.world import ALICE, STALE, World

POLICY = RenditionPolicy(
    limits=Limits(), render_seconds=30, max_renditions=10, max_stored_bytes=None, stale_after=STALE
)


async def added(world: World, first: Job, steps: str, name: str | None = None) -> Rendition:
    requested = further_rendition(
        first.original, parse(steps), POLICY, Priority.HIGH, AskedBy.NAME if name else AskedBy.LINK
    )
    return await add_rendition(world.ports, requested, name, POLICY)


async def test_the_name_is_seen_at_once(tmp_path: Path) -> None:
    world = World(tmp_path)
    upload = await world.image_in(ImageStatus.COMPLETED)
    linked = await added(world, upload, "flip")
    await world.process(world.images.rows[linked.id].job)
    await get_image(world.ports, ALICE, upload.id)

    await added(world, upload, "flip", "flipped")

    assert "flipped" in (await get_image(world.ports, ALICE, upload.id)).named()
