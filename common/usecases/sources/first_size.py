"""Plans the size that a request asks for before its copy is stored, so that both rows are inserted together."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from common.domain.image import Upload
from common.domain.job import Job
from common.domain.processing import Processing
from common.errors import ImageProcessorError
from common.formats import Format
from common.formats.photos import HEAD_BYTES, is_opaque_and_lossy
from common.usecases.links.auto_format import Choice
from common.usecases.links.find_picture import LinkedPictures
from common.usecases.rates.requester import Requester


@dataclass(frozen=True, slots=True)
class RequestedSize:
    """The `FirstSize` of a request. `steps_for` returns what it asks of an image, and `accept` is its header.
    `pay_for_fetch`: the budget pays for the file before the size."""

    pictures: LinkedPictures
    requester: Requester
    steps_for: Callable[[Upload], Processing | Choice]
    auto_formats: frozenset[Format]
    accept: str
    pay_for_fetch: Callable[[], Awaitable[None]] | None = None

    async def job_for(self, upload: Upload, content: bytes | Path) -> Job | None:
        if self.pay_for_fetch:
            await self.pay_for_fetch()
        try:
            steps = self._option(upload)
            if isinstance(steps, Choice):
                if isinstance(content, Path):
                    return None
                steps = steps.for_photo if steps.for_photo and is_opaque_and_lossy(content[:HEAD_BYTES]) else steps.usual
            return None if steps.marks else await self.pictures.adder.new_size(upload, steps, self.requester)
        except ImageProcessorError:
            # Other requests may share the fetch. This one gets the same error when it asks for its size.
            return None

    def expect(self, upload: Upload, job: Job) -> None:
        self.pictures.expect(upload, self._option(upload), self.requester, job)

    async def make_room(self, job: Job) -> None:
        await self.pictures.adder.room_of(self.requester.source).make_room(job.id, job.expected_bytes)

    def _option(self, upload: Upload) -> Processing | Choice:
        return self.pictures.options_for_source(upload, self.steps_for(upload), self.auto_formats, self.accept)[0]
