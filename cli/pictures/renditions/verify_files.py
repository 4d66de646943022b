"""`image-processor verify`: compares stored files with what the database has recorded, and repairs damaged results.

A damaged result is made again from its original. A damaged original can only be restored by the operator. An
original that was deleted isn't damaged, but its image's results can't be made again.
"""

import hashlib
import time
from collections import Counter
from collections.abc import AsyncIterator
from datetime import timedelta
from functools import partial
from typing import NamedTuple
from uuid import UUID

from cli.pictures.renditions.report import Report
from cli.pictures.renditions.run_tasks import (
    CONCURRENT_CALLS,
    PROGRESS_SECONDS,
    TaskRunner,
    in_background,
    jobs_by_image,
)
from cli.pictures.renditions.selection import Selection
from cli.pictures.renditions.task import Task
from common.domain.images.image import Image, RawObject, Upload
from common.domain.images.rendition import Rendition, Result
from common.errors import Archived, BlobNotFound, Unreadable
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.read_object import read_object
from gateway.images.remake_rendition import repair_result


class Fault(NamedTuple):
    """What is wrong with a file. `text` follows the file's name in a sentence, as in "is missing"."""

    text: str
    is_archived: bool = False


class StoredFile(NamedTuple):
    """A stored file, with the size and checksum that the database has `recorded`. An original has no `rendition`."""

    image: Image
    rendition: Rendition | None
    bucket: Bucket
    recorded: RawObject | Result

    @property
    def is_original(self) -> bool:
        return self.rendition is None


class Verification:
    """Checks the files of the selected images, and names each damaged file in the report.

    Args:
        reads_data: Also compare checksums, not only sizes.
        raw_folder: Where the operator finds the originals.

    Attributes:
        checked: The number of files that were checked.
        damaged: The number of damaged files in each bucket.
    """

    def __init__(
        self, ports: Ports, report: Report, stale_after: timedelta, *, reads_data: bool, raw_folder: str
    ) -> None:
        self._raw_folder = raw_folder
        self._ports = ports
        self._report = report
        self._stale_after = stale_after
        self._reads_data = reads_data
        self._image_count = 0
        self.checked = 0
        self.damaged: Counter[Bucket] = Counter()

    async def run(self, selection: Selection, *, repairs: bool) -> None:
        """Checks the files. With `repairs`, also makes the damaged results again, and waits for them."""
        if not repairs:
            async for _unused_repairs in self._check_pages(selection):
                pass  # the check reports the damage as it goes
            return
        # `check` creates a lost bucket again. Without the bucket, each repair would wait as if the store were down.
        await self._report.retry(self._ports.blobs.check)
        async with in_background(self._count_images(selection)):
            await TaskRunner(self._ports, self._report).run(self._check_pages(selection))

    async def _pages(self, selection: Selection) -> AsyncIterator[list[Image]]:
        for trashed in (False, True):
            async for page in selection.used_pages(self._ports, self._report.retry, trashed=trashed):
                yield page

    async def _count_images(self, selection: Selection) -> None:
        count = 0
        async for page in self._pages(selection):
            count += len(page)
        self._image_count = count

    async def _check_pages(self, selection: Selection) -> AsyncIterator[list[Task]]:
        """Checks the images a page at a time, and yields the repairs that each page needs."""
        repair_count = 0
        last_progress_at = time.monotonic()
        async for page in self._pages(selection):
            tasks = await self._check_page(page)
            self._report.selected += len(page)
            repair_count += len(tasks)
            # The estimate assumes that the remaining images are as damaged as these.
            self._report.total = repair_count * self._image_count // max(self._report.selected, 1)
            if time.monotonic() > last_progress_at + PROGRESS_SECONDS:
                last_progress_at = time.monotonic()
                self._report.print_progress(f"{self.checked:,} files checked")
            yield tasks

    async def _check_page(self, page: list[Image]) -> list[Task]:
        """Reports the page's damaged files, and returns a repair for each damaged result whose original is whole."""
        files = await self._recorded_files(page)
        findings = await overlap(
            self._report.retry, [partial(self._find_fault, file) for file in files], CONCURRENT_CALLS
        )
        self.checked += len(files)
        faults = {file.recorded: fault for file, fault in zip(files, findings, strict=True) if fault}
        if not faults:
            return []

        repairs = []
        # The rows are read again, because a file that was deleted or replaced meanwhile isn't damaged.
        for file in await self._recorded_files(page):
            fault = faults.get(file.recorded)
            if fault is None:
                continue
            self._report_damage(file, fault)
            has_intact_original = file.image.has_original and file.image.raw_object not in faults
            if file.rendition and has_intact_original and not fault.is_archived:
                repairs.append(self._repair_task(file.image, file.rendition))
        return repairs

    def _report_damage(self, file: StoredFile, fault: Fault) -> None:
        self.damaged[file.bucket] += 1
        name = file.rendition.processing if file.rendition else "the original"
        self._report.print_about(file.image, f"{name} {fault.text}")
        if file.is_original and not fault.is_archived:
            self._report.print_finding(f"  To restore it, {self._restore_advice(file.image)}")
        elif not (file.image.has_original or fault.is_archived):
            self._report.print_finding(
                f"  Its original was deleted. Copy the result {file.recorded.key} from a backup, "
                "or upload the original again under its key, and then repair it."
            )

    def _repair_task(self, image: Image, rendition: Rendition) -> Task:
        start = partial(repair_result, self._ports, rendition, self._stale_after, is_request=False)
        return Task(image=image, old=rendition, processing=rendition.processing, start=start)

    def _restore_advice(self, image: Image) -> str:
        """Returns how to restore an image's original."""
        from_backup = (
            f"copy {image.filename} from a backup (SHA-256 {image.sha256}) to {self._raw_folder}{image.raw_key}"
        )
        # Uploading the file again restores an image only if the image still has its key. In any other case, the upload
        # would add a new image, or replace the image that has the key now.
        if image.key and not image.is_copy:
            return f"upload it again under its key, as its owner, or {from_backup}"
        return from_backup

    async def _recorded_files(self, page: list[Image]) -> list[StoredFile]:
        """Returns the originals and then the results that the database has for these images now."""
        jobs = await jobs_by_image(self._ports, [image.id for image in page], self._report)
        # An image has no jobs if it was deleted, or if it was uploaded without processing.
        current = [jobs[image.id][0].original for image in page if jobs[image.id]]
        current += await self._uploads([image.id for image in page if not jobs[image.id]])
        originals = {upload.id: upload.raw_object for upload in current if upload.has_original}

        files = [StoredFile(image, None, Bucket.RAW, originals[image.id]) for image in page if image.id in originals]
        for image in page:
            for job in jobs[image.id]:
                if job.rendition.result:
                    files.append(StoredFile(image, job.rendition, Bucket.PROCESSED, job.rendition.result))
        return files

    async def _uploads(self, image_ids: list[UUID]) -> list[Upload]:
        if not image_ids:
            return []
        uploads = await self._report.retry(partial(self._ports.catalog.uploads_by_id, image_ids))
        return [upload for upload, _ in uploads]

    async def _find_fault(self, file: StoredFile) -> Fault | None:
        try:
            return await read_object(self._ports.blobs, file.bucket, partial(self._compare, file))
        except BlobNotFound:
            return Fault("is missing")
        except Unreadable as error:
            return Fault(f"is unreadable ({error.reason})")
        except Archived:
            return Fault("is archived; restore it with the object store's own tools", is_archived=True)

    async def _compare(self, file: StoredFile) -> Fault | None:
        """Compares the file's size with the record, and with `reads_data` also its checksum."""
        recorded = file.recorded
        digest = hashlib.sha256()
        if self._reads_data:
            async with self._ports.blobs.open(file.bucket, recorded.key) as blob:
                size_bytes = blob.size_bytes
                async for chunk in blob.chunks:
                    digest.update(chunk)
        else:
            size_bytes = (await self._ports.blobs.head(file.bucket, recorded.key, 1)).size_bytes
        if size_bytes != recorded.size_bytes:
            return Fault(f"has {size_bytes:,} bytes instead of {recorded.size_bytes:,}")
        if self._reads_data and digest.hexdigest() != recorded.sha256:
            return Fault("has the wrong checksum")
        return None
