"""Read the embedded facts of files that no job renders: after `processing=none`, and for `read-embedded`.

A stored TIFF also gets its number of pages here.
"""

from datetime import timedelta
from pathlib import Path

from common.domain.images.embedded import NOTHING_EMBEDDED, Embedded
from common.domain.images.image import Original
from common.domain.jobs.job import Lane
from common.errors import Archived, BlobNotFound, OriginalDeleted, RenderFailed, TryLater, Unreadable
from common.formats import Format
from common.formats.metadata_blocks import can_have_metadata
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.render_calls import MEASURE_SECONDS
from common.ports.renderer import Renderer
from common.runtime.overlap import overlap
from common.usecases.announce import announce_images
from common.usecases.fetch_file import fetch_file, full_disk_is_an_outage, temporary_paths
from common.usecases.record_embedded import record_embedded
from worker.renders.render_slots import RenderSlots

BATCH = 20
# Few, so that jobs keep the render processes and the connections to the store.
FILES_AT_ONCE = 2
# After a crash or an outage, the files are due again after this time.
HOLD = timedelta(minutes=1)


class EmbeddedReader:
    def __init__(self, ports: Ports, renderer: Renderer, slots: RenderSlots) -> None:
        self._ports = ports
        self._renderer = renderer
        self._slots = slots

    async def read_due_files(self) -> None:
        """Reads files until none is due, or a service is unavailable."""
        try:
            while files := await self._ports.embedded.take_due_readings(BATCH, HOLD):
                results = await overlap(self._read_or_give_up, files, FILES_AT_ONCE)
                found = {file.id: each for file, each in zip(files, results, strict=True) if each is not None}
                recorded_ids = await record_embedded(self._ports, found)
                for image_id in found.keys() - recorded_ids:  # it had these facts already
                    await self._ports.embedded.give_up_reading(image_id)
                if not found:
                    return  # during an outage, this holds only one batch for each poll
        except TryLater as error:
            log.warning("reading postponed", service=error.service, reason=error.reason)

    async def _read_or_give_up(self, file: Original) -> Embedded | None:
        try:
            return await self._read(file)
        except (BlobNotFound, OriginalDeleted, Archived, Unreadable, RenderFailed) as error:
            log.warning("file not read", image_id=str(file.id), detail=error.detail)
        except TryLater as error:
            log.warning("reading postponed", image_id=str(file.id), service=error.service, reason=error.reason)
            return None
        except Exception as error:  # noqa: BLE001 - one file must not stop the worker
            log.error("reading ended by an error in the program", image_id=str(file.id), exc_info=error)
        await self._ports.embedded.give_up_reading(file.id)
        return None

    async def _read(self, file: Original) -> Embedded:
        if not can_have_metadata(Format(file.content_type)):
            return NOTHING_EMBEDDED
        with full_disk_is_an_outage(), temporary_paths() as new_path:
            content = await fetch_file(self._ports, file.raw_object, new_path)
            async with self._slots.slot(Lane(file.owner)):
                embedded = await self._renderer.read_embedded(content, file.owner)
                pages = await self._count_pages(file, content) if file.has_uncounted_pages else None
        if pages:
            await self._ports.embedded.record_pages(file.id, pages)
            await announce_images(self._ports, await self._ports.catalog.images_by_id([file.id]))
        return embedded

    async def _count_pages(self, file: Original, content: Path | bytes) -> int | None:
        """Returns None if the file is damaged or beyond today's limits. Its facts are still worth storing then."""
        try:
            return (await self._renderer.measure(content, file.owner, MEASURE_SECONDS, 1, file.size_to_keep)).pages
        except RenderFailed as error:
            log.warning("pages not counted", image_id=str(file.id), detail=error.detail)
            return None
