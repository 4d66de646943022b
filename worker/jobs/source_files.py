"""The files that the renditions of a claimed image share: its original, its decoded pixels, and watermarks."""

import asyncio
from contextlib import AbstractContextManager, ExitStack, closing
from pathlib import Path
from typing import BinaryIO
from uuid import UUID

from common.domain.jobs.job import Job
from common.domain.jobs.turn_cost import TIME_SLICE_SECONDS
from common.domain.processings.processing import Processing
from common.ports import Ports
from common.ports.renderer import Renderer
from common.usecases.fetch_file import MarkFiles, NewPath, find_mark, mark_is_gone
from worker.jobs.document_files import OriginalFile

# Releasing an image's other renditions discards the decoded picture.
# So the image's time slice lasts for this multiple of the time that decoding took.
DECODING_FACTOR = 3
# It lasts at most this many ordinary time slices.
LONGEST_FACTOR = 10


class SourceFiles:
    """Fetches and decodes an image's original at most once, and holds it until `close`.

    A small file is returned as bytes. A large one is returned as a path in a temporary folder.
    """

    def __init__(
        self, ports: Ports, marks: MarkFiles, shared: AbstractContextManager[OriginalFile] | None = None
    ) -> None:
        """`shared` lends the original, if other claims use it too."""
        self._ports = ports
        self._marks = marks
        self._closing = ExitStack()
        self._original = self._closing.enter_context(shared or closing(OriginalFile()))
        self.shared: BinaryIO | None = None
        """The pixels that the renderer has decoded once for all renditions."""
        self.unshared: list[Processing] = []
        """The processings that will share one decoded picture.

        Empty once the renderer has been asked to decode it.
        """
        self.kept_until = 0.0
        """Until then, by the event loop's clock, the decoded picture is worth keeping."""

    def close(self) -> None:
        self._closing.close()

    async def source(self, job: Job) -> Path | bytes:
        """Returns the image's original, which the first call fetches.

        Raises BlobNotFound, Unavailable, and RenderInterrupted if the store returns other bytes than were uploaded.
        """
        return await self._original.content(self._ports, job.original.raw_object)

    async def mark(self, job: Job, mark_id: UUID, new_path: NewPath) -> Path | bytes:
        """Returns the file of a watermark.

        Checks in the database each time that the job may use it. Raises as `MarkFiles` does.
        """
        mark = await find_mark(self._ports, job.owner, mark_id)
        if mark is None:
            self._marks.forget(str(mark_id))
            raise mark_is_gone(mark_id)
        return await self._marks.fetch(self._ports, mark.raw_object, new_path)

    async def share(self, renderer: Renderer, job: Job) -> None:
        """Decodes a still picture once for all renditions.

        Later calls do nothing. Raises PictureRefused.
        """
        if not self.unshared or job.original.frames != 1:
            return

        now = asyncio.get_running_loop().time
        began = now()
        processings = self.unshared
        self.unshared = []

        source = await self.source(job)
        self.shared = await renderer.share(source, (job.original.width, job.original.height), processings, job.owner)
        if self.shared is not None:
            self._closing.enter_context(self.shared)

        decoding_seconds = now() - began
        self.kept_until = now() + min(DECODING_FACTOR * decoding_seconds, LONGEST_FACTOR * TIME_SLICE_SECONDS)
