"""Stores the files of a source, several at once, and reports on them in the source's order."""

import asyncio
import hashlib
from collections import deque
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from cli.importing.entry import BadFile, Entry, NoPicture, Source
from cli.importing.report import Outcome, Report
from cli.push.pushing import HOPELESS_STATUSES, UPLOADS_AT_ONCE, WAIT_SECONDS
from common.domain.labels import checked_key, checked_metadata, checked_tags
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, Image, NotFinished, ProcessingFailed, Refused

# How many files may overtake a slow one. This bounds the memory.
AHEAD = 256


@dataclass(frozen=True, slots=True)
class Wanted:
    """`renditions`: steps by name. `link`: the steps of the report's links. `verify`: fetch and compare what is there already."""

    renditions: Mapping[str, str]
    link: str
    tags: Sequence[str]
    key_prefix: str
    verify: bool


class Storing:
    """`owner`: the caller, if their lists would otherwise show everybody's images. `scratch`: a folder for downloads."""

    def __init__(self, client: AsyncClient, owner: str | None, source: Source, wanted: Wanted, scratch: Path) -> None:
        self._client, self._owner, self._source, self._wanted, self._scratch = client, owner, source, wanted, scratch
        self._free = asyncio.Semaphore(UPLOADS_AT_ONCE)

    async def run(self, report: Report) -> None:
        """Raises the errors that don't concern a single file, in a group."""
        begun: deque[asyncio.Task[Outcome]] = deque()
        try:
            async with asyncio.TaskGroup() as tasks, aclosing(self._source.entries()) as entries:
                async for entry in entries:
                    begun.append(tasks.create_task(self._import(entry)))
                    if len(begun) >= AHEAD:
                        report.note(await begun.popleft())
                while begun:
                    report.note(await begun.popleft())
        finally:
            for task in begun:
                if not task.cancelled() and not task.exception():
                    report.note(task.result())

    async def _import(self, entry: Entry) -> Outcome:
        key, image_id = self._wanted.key_prefix + entry.key, ""
        if entry.error:
            return Outcome("failed", key, error=entry.error)
        if not entry.address:
            return Outcome("without a picture", key)
        try:
            async with self._free:
                # A source's copy goes when its origin's file does, so it doesn't count.
                found = self._client.images(owner=self._owner, key=checked_key(key))
                there = [image async for image in found if not image.get("is_copy")]
                image = await self._store(entry, key, there[0] if there else None)
                image_id = image["id"]
                if image["status"] != "completed":
                    await self._client.wait(image_id, WAIT_SECONDS)
                link = await self._client.link(image_id, self._wanted.link)
        except NoPicture:
            return Outcome("without a picture", key)
        except OSError as error:
            return Outcome("failed", key, error=error.strerror or str(error))
        except (BadFile, InvalidParameter, Refused, ProcessingFailed, NotFinished) as error:
            if isinstance(error, Refused) and (error.status in HOPELESS_STATUSES or error.slug == "quota-exceeded"):
                raise
            return Outcome("failed", key, image_id, error=str(error))
        return Outcome("there already" if there else "imported", key, image_id, link, warning="" if there else entry.warning)

    async def _store(self, entry: Entry, key: str, there: Image | None) -> Image:
        if there and not self._wanted.verify and not await self._source.may_differ(entry, there["size_bytes"]):
            return there
        scratch = self._scratch / uuid4().hex
        try:
            file = await self._source.fetch(entry, scratch)
            if there:
                if await asyncio.to_thread(_sha256, file) != there["sha256"]:
                    raise BadFile(f"Another picture has this key. Delete the image {there['id']}, or use --key-prefix.")
                return there
            return await self._client.upload(
                file,
                filename=entry.filename,
                processing=None if self._wanted.renditions else "none",
                renditions=self._wanted.renditions,
                priority="low" if self._wanted.renditions else None,
                key=key,
                tags=checked_tags([*self._wanted.tags, *entry.tags]),
                metadata=checked_metadata(entry.metadata),
            )
        finally:
            scratch.unlink(missing_ok=True)


def _sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
