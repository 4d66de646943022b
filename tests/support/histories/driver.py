"""Turns the steps of a history into calls of the ports, and returns what shown.py makes of the answers."""

import asyncio
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from itertools import count
from uuid import UUID

from sqlalchemy import select

from common import errors
from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.images import tables
from common.domain.events.event import ALL_TYPES
from common.domain.images.change import Change
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import IdempotencyKey, Image, OriginCopy, Priority, Upload
from common.domain.images.image_edit import delete_name, remove_name
from common.domain.images.key_state import holding
from common.domain.images.list_filter import ListFilter
from common.domain.images.remake import end_remake, request_remake, request_repair, swap_result
from common.domain.images.rendition import AskedBy, Cause, DelayCode, ImageStatus, Rendition, Result
from common.domain.jobs.completion import Completion
from common.domain.jobs.job import Lane, new_job
from common.domain.jobs.job_selection import JobSelection
from common.domain.sources.fetch import Finding
from common.domain.sources.variant import VariantId, VariantUse
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.remake_reservation import reserve
from tests.support.histories import shown
from tests.support.histories.steps import NAMES, OWNERS, TAGS
from tests.support.rows.image_stores import FAILURE, HOUR, age_keys
from tests.support.worlds.world import RENDITIONS, World

START = datetime(2026, 1, 2, tzinfo=UTC)
CENTURY = timedelta(days=36_500)
NOBODY = UUID(int=1)
MAX_RENDITIONS = 4
# After each step, this owner gets an event. So the events can be read at the end, and still be told apart by step.
MARKER = "marker"
FILES = {
    "a": {"content_type": "image/jpeg", "size_bytes": 1000},
    "b": {"content_type": "image/gif", "size_bytes": 1100, "frames": 7},
    "c": {"content_type": "application/pdf", "size_bytes": 1300, "pages": 3},
    "d": {"content_type": "video/mp4", "size_bytes": 1700, "duration": 2.5},
}
REFUSALS = (
    *(errors.IdempotencyMismatch, errors.KeyTaken, errors.FileHidden, errors.QuotaExceeded, errors.InvalidParameter),
    *(errors.TooManyRenditions, errors.NoSuchRendition, errors.RenditionOfUpload, errors.ResultNotReady),
    *(errors.ImageTrashed, errors.RemakePending, errors.PictureRefused, errors.Unavailable),
    *(errors.OnHold, errors.OriginalDeleted),
)
WAITING = ("new", "queued", "delayed")


@dataclass
class Memory:
    """All that a driver knows between steps, as plain data. Another driver can go on with it."""

    observations: list = field(default_factory=list)
    images: dict = field(default_factory=dict)  # as last seen, also those that are gone
    jobs: dict = field(default_factory=dict)
    updated_at: dict = field(default_factory=dict)
    results: set = field(default_factory=set)  # the keys that attempts have written
    removed: set = field(default_factory=set)  # the objects that deletions have removed, as `Objects` names them


class Objects:
    """An object store that notes what is deleted."""

    def __init__(self, results):
        self.results = results
        self.deleted = set()

    async def is_shared(self):
        return False

    async def keys(self, _bucket, folder):
        for key in sorted(self.results):
            if key.startswith(folder):
                yield key

    async def delete(self, bucket, key):
        if bucket is Bucket.RAW or key in self.results:
            self.deleted.add(f"{bucket.name}/{key}")


def id_at(number, part=0):
    """Returns a UUIDv7 from the time of that step."""
    milliseconds = int(START.timestamp() + number) * 1000
    return UUID(int=milliseconds << 80 | 7 << 76 | 2 << 62 | number << 16 | part)


def _labels(labels):
    focus = labels.get("focus")
    return labels | {"focus": tuple(map(Decimal, focus))} if focus else labels


class Driver:
    """Runs steps on `stores`."""

    def __init__(self, folder, stores, memory=None):
        self.now = datetime.now(UTC)
        self.stores = stores
        self.memory = memory or Memory()
        self.ports = replace(World(folder).ports, **self.stores.ports)

    async def run(self, steps):
        for call, arguments in steps:
            self.now = datetime.now(UTC)
            self.parts = count()
            try:
                answer = await getattr(self, call)(**arguments)
            except REFUSALS as error:
                answer = type(error).__name__
            self.memory.observations.append({"call": call, "answer": shown.plain(answer), **await self._observe()})

    async def observations(self):
        """Returns what was seen after each step. Call it after the last one."""
        events = []
        steps = iter(self.memory.observations)
        for event in await self._all_events():
            if event.owner == MARKER:
                next(steps)["events"], events = sorted(events), []
            else:
                events.append(shown.event(event))
        return self.memory.observations

    async def _all_events(self):
        """Any open transaction on PostgreSQL's server delays them."""
        async with asyncio.timeout(60):
            while True:
                events = await self.ports.events.events_after(BEGINNING, None, 100_000, CENTURY, ALL_TYPES)
                if sum(each.owner == MARKER for each in events) == self.number:
                    return events
                await asyncio.sleep(0.05)

    async def _observe(self):
        images = [
            *await self.stores.page(ListFilter(), before=None, limit=1000),
            *await self.stores.page(ListFilter(trashed=True), before=None, limit=1000),
        ]
        jobs = [each for each in await self.stores.all_jobs([each.id for each in images]) if shown.is_visible(each)]
        seen = {
            "order": [str(each.id) for each in images],
            "images": {each["id"]: each for each in shown.images(images)},
            "versions": {str(each.id): each.version for each in images},
            "jobs": {each["id"]: each for each in shown.jobs(jobs)},
            "usage": [shown.plain(await self.stores.usage(owner)) for owner in OWNERS],
            "stored_bytes": [await self._stored_bytes(owner, images) for owner in OWNERS],
            "removed": sorted(self.memory.removed | await self._retired_objects()),
            "next_lanes": shown.plain(await self.stores.next_lanes()),
        }
        self.memory.images |= seen["images"]
        self.memory.jobs |= seen["jobs"]
        seen["delays"] = {str(each.id): shown.plain(each.rendition.delay) for each in jobs}
        times = {str(each.id): each.updated_at for each in images}
        seen["updated"] = sorted(each for each in times if times[each] != self.memory.updated_at.get(each))
        self.memory.updated_at = times
        await self.ports.events.add_invalidation(MARKER, None, [])
        return seen

    async def _stored_bytes(self, owner, images):
        """Adds up the files that count for a quota, and the room that unfinished pictures have reserved."""
        originals = [each for each in images if each.owner == owner and each.has_original and not each.is_copy]
        total = sum(each.size_bytes for each in originals)
        for row in await self.stores.execute(select(tables.RENDITIONS).where(tables.RENDITIONS.c.owner == owner)):
            if not row.by_source:
                total += (row.result_size_bytes or 0) + row.reserved_bytes
            elif row.outcome == "completed":  # the owner's remake of a source's picture
                total += row.reserved_bytes
        return total

    async def _retired_objects(self):
        keys = await self.stores.execute(select(tables.RETIRED_RESULTS.c.key))
        return {f"PROCESSED/{key}" for key in keys.scalars()}

    # What a step acts on

    @property
    def number(self):
        return len(self.memory.observations)

    @property
    def created_at(self):
        return START + timedelta(seconds=self.number)

    def _new_id(self):
        return id_at(self.number, next(self.parts))

    def _pick(self, kind, number, suits):
        """Mostly picks one that exists and suits the call, and else any that there ever was."""
        known = list(getattr(self.memory, kind).values())
        suitable = [each for each in self.memory.observations[-1][kind].values() if suits(each)]
        choices = suitable if suitable and number % 8 else known
        return choices[number // 8 % len(choices)] if choices else {"id": str(NOBODY), "image_id": str(NOBODY)}

    def _image(self, number, suits=lambda _: True):
        return UUID(self._pick("images", number, suits)["id"])

    def _holder(self, number):
        """Often picks an image whose key has other versions."""
        images = self.memory.observations[-1]["images"].values()
        paths = {(each["owner"], each["former_key"] or each["wanted_key"]) for each in images}
        holders = [each for each in images if each["key"] and (each["owner"], each["key"]) in paths]
        return self._image(number, lambda each: each in holders or not holders or number % 3 == 0)

    def _job(self, number, *states, behind=0):
        """Returns its id, and a fence that is so far behind its own."""
        job = self._pick("jobs", number, lambda each: each["state"] in states)
        return UUID(job["id"]), job.get("fence", 0) - behind

    async def _attempt(self, number, behind=0):
        """Picks a running job as `_job` does. Mostly claims one if none runs."""
        if any(each["state"] == "running" for each in self.memory.observations[-1]["jobs"].values()):
            return self._job(number, "running", behind=behind)
        job_id, fence = self._job(number, *WAITING, behind=behind)
        return job_id, fence + bool(number % 5 and await self.stores.claim(job_id, HOUR))

    def _image_of(self, job_id):
        return UUID(self.memory.jobs[str(job_id)]["image_id"]) if job_id != NOBODY else NOBODY

    def _new_image(self, file, *, key=None, **more):
        upload = Upload(
            id=self._new_id(),
            owner=file["owner"],
            filename=f"{file['content']}-cat.jpg",
            sha256=file["content"] * 64,
            width=1600,
            height=1200,
            request_id=f"request-{self.number}",
            names=dict(zip(NAMES[1:], file["processings"], strict=False)) if len(file["processings"]) > 1 else {},
            key_state=holding(key),
            **FILES[file["content"]],
            **more,
        )
        new = Image.new(upload, dict.fromkeys(file["processings"], 500), Priority(file["priority"]), self.created_at)
        renditions = [each if each.is_first else replace(each, id=self._new_id()) for each in new.renditions]
        return replace(new, renditions=tuple(renditions))

    def _new_job(self, upload, processing, priority, asked_by):
        rendition = Rendition(
            id=self._new_id(),
            image_id=upload.id,
            owner=upload.owner,
            filename=upload.filename,
            processing=processing,
            asked_by=asked_by,
            expected_bytes=700,
            updated_at=self.created_at,
        )
        return new_job(upload, rendition, Priority(priority), self.created_at)

    def _result(self, job_id, fence, *, has_placeholder=True):
        key = f"{job_id}/{fence}"
        job = self.memory.jobs.get(str(job_id))
        if job and job["processing"] != "none" and fence > 0:
            self.memory.results.add(key)
        placeholder = {"color": f"#{self.number:06x}", "thumbhash": "abcd"} if has_placeholder else {}
        picture = {"content_type": "image/webp", "width": 400, "height": 300, "sha256": f"{self.number:064x}"}
        return Result(key=key, size_bytes=100 + self.number, **picture, **placeholder)

    # Images

    async def upload(self, file, new_key, labels, often, hours, idempotency, quota):
        new = self._new_image(file, key=new_key, **_labels(labels))
        key = idempotency and IdempotencyKey(text=idempotency[0], fingerprint=idempotency[1])
        added = await self.stores.add(new, hours * HOUR, key, quota, asks_to_replace=bool(new_key and often))
        return shown.image(added.image), shown.images(added.displaced)

    async def resolve_add(self, image, file, flag, hours):
        new = self._new_image(file)
        if flag and (stored := await self.stores.get(self._image(image))):
            new = replace(self._new_image(file | {"processings": []}), id=stored.id)
        return shown.image(await self.stores.resolve_add(new, hours * HOUR))

    async def age_keys(self, age):
        await age_keys(self.stores, age * HOUR)
        return await self.stores.forget_expired_keys(100) if self.number % 2 else None

    async def _change(self, image_id, owner=None, **change):
        changed = await self.ports.images.change(image_id, owner, Change(**change))
        return changed and (shown.image(changed.before), shown.image(changed.image), shown.images(changed.affected))

    async def relabel(self, image, of_owner, labels, rarely):
        filename = f"Dog {self.number}.jpg" if rarely else None
        return await self._change(self._image(image), of_owner, labels=_labels(labels), filename=filename)

    async def move(self, image, new_key, flag):
        return await self._change(self._holder(image), key=new_key, sets_key=True, overwrites=flag, is_readable=True)

    async def trash(self, image):
        return await self._change(self._holder(image), trashed=True)

    async def restore(self, image):
        return await self._change(self._image(image, lambda each: each["trashed_at"]), trashed=False)

    async def hold(self, image, flag):
        image_id = self._holder(image) if flag else self._image(image, lambda each: each["hold"])
        return await self._change(image_id, hold=flag)

    async def make_private(self, image, flag):
        return await self._change(self._holder(image), labels={"private": flag})

    async def delete_original(self, image):
        image_id = self._image(image, lambda each: each["result"] and not each["original_deleted_at"])
        outcome = await self.stores.delete_originals([image_id])
        return shown.images(outcome.images), outcome.skipped

    async def restore_original(self, image, quota, often):
        if often:
            await self.finish_deletions()
        image_id = self._image(image, lambda each: each["original_deleted_at"])
        restored = await self.stores.restore_original(image_id, quota)
        if restored:
            self.memory.removed.discard(f"RAW/{image_id}")
        return shown.image(restored)

    async def hide_file(self, image, often):
        if found := await self.stores.get(self._image(image)):
            sha256 = found.sha256 if often else None
            await self.stores.add_hidden_file(HiddenFile(image_id=found.id, owner=found.owner, sha256=sha256))

    async def delete(self, image, of_owner, hours):
        return bool(await self.stores.mark_deleted(self._holder(image), of_owner, hours * HOUR))

    async def empty_trash(self, limit):
        # Versions that went to the trash together are in no certain order.
        ids = sorted(await self.stores.trashed_before(self.now + HOUR, 1000))
        return ids, [bool(await self.stores.purge(each, self.now + HOUR)) for each in ids[:limit]]

    async def erase(self, owner, limit):
        await self.stores.begin_erasure(owner)
        deleted = 0
        while found := await self.stores.mark_images_deleted(owner, limit, -HOUR):
            deleted += len(found)
        answers = [deleted, await self.stores.has_jobs(owner), await self.finish_deletions()]
        answers.append(await self.stores.has_jobs(owner))
        await self.stores.end_erasure(owner, (await self.stores.erasures())[owner])
        return answers

    async def finish_deletions(self):
        """Ends every grace first, because it would otherwise end by the clock."""
        await self.stores.make_all_due()
        objects = Objects(self.memory.results)
        await finish_due_deletions(replace(self.ports, blobs=objects))
        self.memory.removed |= objects.deleted
        return objects.deleted

    # Renditions

    async def add_rendition(self, image, name, processing, priority, often, hours, quota):
        if (found := await self.stores.get(self._image(image))) is None:
            return None
        new = self._new_job(found, processing, priority, AskedBy.NAME if often else AskedBy.LINK)
        job = await self.stores.add_rendition(new, name if often else None, hours * HOUR, MAX_RENDITIONS, quota)
        return job and (job.id, job.rendition.status)

    async def _edit(self, image_id, decide, *arguments):
        if (edit := await self.ports.remakes.edit(image_id, decide, *arguments)) is None:
            return None
        self.memory.results |= edit.duplicates.keys()
        retired = sorted(await self.stores.retired_of(image_id))
        assert {each.key for each in edit.retired} <= set(retired)
        assert shown.image(await self.stores.get(image_id)) == shown.image(edit.image), "it isn't stored as decided"
        return {"edited": shown.image(edit.image), "queued": edit.queued and edit.queued.id, "retired": retired}

    async def _named(self, image, name, suits):
        """Returns an image, and mostly one of its own names with its rendition."""
        found = await self.stores.get(self._image(image, suits))
        named = found.named() if found else {}
        if named and name not in named:
            name = list(named)[-1]
        return found, name, named.get(name)

    async def delete_name(self, image, name, often):
        found, name, rendition = await self._named(image, name, lambda each: len(each["names"]) > 1)
        if rendition is None:
            return None
        return await self._edit(found.id, lambda edit: delete_name(edit, name, rendition.processing if often else None))

    async def free_rendition(self, image, name, often):
        found, name, rendition = await self._named(image, name, lambda each: len(each["names"]) > 1)
        if rendition is None:
            return None
        return await self._edit(found.id, lambda edit: remove_name(edit, name, rendition.processing if often else None))

    async def retry_renditions(self, job, quota):
        if (found := await self.stores.get(self._image_of(self._job(job, "failing", "failed")[0]))) is None:
            return None
        expected = {each.id: 900 for each in found.renditions} or {found.id: 0}
        return shown.jobs(await self.stores.retry_renditions(found, expected, self.now, quota))

    async def lend_placeholder(self, image, flag):
        image_id = self._image(image, lambda each: each["processing"] == "none")
        return shown.images(await self.stores.lend_placeholders({image_id: (flag, self._result(NOBODY, 0))}))

    async def remake(self, image, name, processing, priority, rarely, hours, quota):
        found, name, _ = await self._named(image, name, lambda each: any(r["result"] for r in each["renditions"]))
        if found is None:
            return None
        requested = self._new_job(found, processing, priority, AskedBy.NAME)

        def request(edit):
            request_remake(edit, name, requested, MAX_RENDITIONS, keeps_steps=rarely)
            reserve(edit, 700, RENDITIONS)

        return await self._edit(found.id, request, hours * HOUR, quota)

    async def repair(self, job, flag, rarely):
        found = await self.stores.job(self._job(job, "completed")[0])
        if found is None or found.rendition.result is None:
            return None
        how = {"is_request": flag, "is_for_link": rarely}
        return await self._edit(found.image_id, lambda edit: request_repair(edit, found.rendition, **how))

    # Dispatching

    async def mark_published(self, job, hours):
        await self.stores.mark_published(self._image_of(self._job(job, "new")[0]), hours * HOUR)

    async def mark_queued(self, job, behind, hours):
        return shown.job(await self.stores.mark_queued(*self._job(job, *WAITING, behind=behind), hours * HOUR))

    async def take_due(self, limit, hours, rarely):
        taken = await self.stores.take_due(limit, hours * HOUR, after_owner=OWNERS[0] if rarely else None)
        return [shown.job(each) for each in taken]

    async def take_waiting(self, limit, hours):
        return [shown.job(each) for each in await self.stores.take_waiting(timedelta(0), hours * HOUR, limit)]

    async def hurry(self, job, limit):
        if limit == 1:
            return await self.stores.make_stranded_due(100)
        if limit == 2:
            return await self.stores.end_outage_pauses(HOUR / 2, 100)
        return shown.jobs(await self.stores.end_pauses(self._job(job, "delayed")[0]))

    # Attempts

    async def claim(self, job, lease, flag):
        claimed = await self.stores.claim(self._job(job, *WAITING, "running")[0], lease * HOUR)
        others = await self.stores.claim_others(claimed, lease * HOUR) if claimed and flag else []
        return shown.job(claimed), shown.jobs(others)

    async def claim_batch(self, job, lease, of_owner, rarely, flag):
        lane = of_owner and Lane(of_owner, rarely)
        otherwise = self._job(job, *WAITING)[0] if job % 2 else None
        claimed = await self.stores.claim_batch(lease * HOUR, lane, otherwise=otherwise, max_seconds=60 * flag)
        return [shown.job(each) for each in claimed]

    async def renew(self, job, behind, lease):
        return await self.stores.renew(*self._job(job, "running", behind=behind), lease * HOUR)

    async def _remade(self, job_id, fence):
        """Returns the job as the claim with that fence had it, if it is being remade."""
        job = await self.stores.job(job_id)
        return replace(job, fence=fence) if job and job.rendition.remake else None

    async def _complete(self, job_id, fence, *, has_placeholder=True):
        result = self._result(job_id, fence, has_placeholder=has_placeholder)
        if claimed := await self._remade(job_id, fence):
            ids = self._new_id(), self._new_id()
            may_free = self.number % 3 > 0
            return await self._edit(
                claimed.image_id, lambda edit: swap_result(edit, claimed, result, ids, may_free=may_free)
            )
        ended = await self.stores.complete(job_id, fence, result)
        return ended and (shown.job(ended.job), shown.images(ended.affected))

    async def complete(self, job, behind, flag):
        return await self._complete(*await self._attempt(job, behind), has_placeholder=flag)

    async def complete_batch(self, job, behind):
        """A batch may leave out any job, so only the state afterwards is compared."""
        fences = dict([self._job(job + 8, "running"), self._job(job, "running", behind=behind)])
        jobs = {self._image_of(each): each for each in fences if not await self._remade(each, 0)}.values()
        batch = [Completion(each, fences[each], self._result(each, fences[each])) for each in jobs]
        # Replacements come last in every store, because their order decides who gets a key.
        plain = [each for each in batch if not self.memory.images.get(str(self._image_of(each[0])), {}).get("replaces")]
        ended = await self.stores.complete_batch(plain) if plain else {}
        for each in batch:
            if each.job_id not in ended:
                await self.stores.complete(*each)

    async def process_image(self, job):
        """Does all of a worker's part, so that many images get far."""
        if (claimed := await self.stores.claim(self._job(job, *WAITING)[0], HOUR)) is None:
            return None
        jobs = [claimed, *sorted(await self.stores.claim_others(claimed, HOUR), key=lambda each: each.id)]
        return [await self._complete(each.id, each.fence) for each in jobs]

    async def requeue(self, job, behind, hours, flag):
        cause = Cause(DelayCode.OUTAGE if flag else DelayCode.ATTEMPT_FAILED, f"Error {self.number}")
        job_id, fence = await self._attempt(job, behind)
        self._result(job_id, fence)
        return shown.job(await self.stores.requeue(job_id, fence, hours * HOUR, cause, outage=flag))

    async def release(self, job, hours, flag):
        if (found := await self.stores.job((await self._attempt(job))[0])) is None:
            return None
        cause = Cause(DelayCode.PASSED_ON, f"Passed on {self.number}", "small") if flag else None
        claimed = replace(found, fence=found.fence - (job % 5 == 0))
        return shown.jobs(await self.stores.release([claimed], hours * HOUR, cause))

    async def fail(self, job, behind, hours, flag):
        job_id, fence = await self._attempt(job, behind)
        if claimed := await self._remade(job_id, fence):
            return await self._edit(claimed.image_id, lambda edit: end_remake(edit, claimed, FAILURE))
        ended = await self.stores.fail(job_id, fence, FAILURE, hours * HOUR, f"Error {self.number}" if flag else None)
        return ended and (shown.job(ended.job), shown.images(ended.affected))

    async def finish(self, job, behind):
        await self.stores.finish(*self._job(job, "failing", behind=behind))

    async def cancel(self, job, limit):
        ids = {self._job(job + 8 * each, *WAITING, "running")[0] for each in range(min(limit, 3))}
        return shown.jobs(await self.stores.cancel(*sorted(ids)))

    async def retry(self, job):
        ids = {self._job(each, "failing", "failed")[0] for each in (job, job + 8)}
        return shown.jobs(await self.stores.retry_failed(*sorted(ids)))

    # Sources

    async def fetch(self, file, key, often, rarely):
        state = await self.stores.look_up(file["owner"], key)
        copy = OriginCopy(validator=f"origin {file['content']}", checked_at=state.now - HOUR * rarely)
        if state.holder is None and often:
            return await self.stores.add_source_copy(self._new_image(file | {"processings": []}, key=key, copy=copy))
        new = self._new_image(file | {"processings": file["processings"][:1]}, key=key, copy=copy)
        added = await self.stores.add(new, HOUR, asks_to_replace=True)
        return shown.image(added.image), shown.images(added.displaced)

    def _path(self, owner, key):
        """Prefers a path that has a copy."""
        copies = [each for each in self.memory.observations[-1]["images"].values() if each["copy"] and each["key"]]
        paths = [(each["owner"], each["key"]) for each in copies]
        return paths[0] if paths and (owner, key) not in paths else (owner, key)

    async def revalidate(self, owner, key, found):
        owner, key = self._path(owner, key)
        state = await self.stores.look_up(owner, key)
        file = {"sha256": found * 64, "validator": f"origin {self.number}"} if found in FILES else {}
        known_id = state.holder and state.holder.id
        finding = Finding(
            owner=owner, key=key, began=state.now, known_id=known_id, is_withheld=found == "withheld", **file
        )
        committed = await self.ports.paths.commit(finding)
        return state.purged_at, committed and (shown.upload(committed.holder), shown.image(committed.withdrawn))

    async def purge_path(self, owner, key):
        owner, key = self._path(owner, key)
        await self.stores.note_purge(owner, key)
        state = await self.stores.look_up(owner, key)
        if state.holder and state.holder.copy:
            await self.stores.mark_purged(state.holder.id, state.holder.copy.purged(state.now))

    async def use_copy(self, image, rarely, flag):
        image_id = self._image(image, lambda each: each["copy"])
        if rarely:
            return await self.stores.mark_linked(image_id)
        if flag:
            return await self.stores.mark_used("shop", [image_id], 1000 + 100 * self.number)
        variant = VariantId.of(image_id, f"resize:{self.number}")
        self.memory.results.add(variant.key)
        uses = {variant: VariantUse(self.number, self.created_at)}
        return await self.ports.variants.record("shop", uses, 1000 + 100 * self.number, 2)

    async def discard_copy(self, image):
        return shown.image(await self.stores.discard_copy(self._image(image, lambda each: each["copy"])))

    async def free_bytes(self, limit):
        before = await self.stores.charged_bytes("shop")
        freed = await self.stores.free_bytes("shop", 1200, limit)
        return before, freed.size_bytes, set(freed.variants), len(freed.copies), await self.stores.charged_bytes("shop")

    # Reading

    async def list_images(self, image, of_owner, status, filters, key, limit, rarely):
        choices = [
            *({"name": "DOG"}, {"tags": [TAGS[0]]}, {"tags": [each.lower() for each in TAGS]}, {"words": ["shoe"]}),
            *({"key": key}, {"former_key": key}, {"key_prefix": "shop/"}, {"sha256": "a" * 64}),
            *({"trashed": True}, {"earlier": False}, {"only_earlier": True}, {"oldest_first": True}),
        ]
        before = self._image(image) if rarely else None
        pages = []
        together = {name: value for each in filters for name, value in choices[each].items()}
        for wanted in (together, {"status": status and ImageStatus(status)}, *(choices[each] for each in filters)):
            page = await self.stores.page(ListFilter(owner=of_owner, **wanted), before=before, limit=limit)
            pages.append([shown.image(each) for each in page])
        return pages

    async def look_up(self, image, owner, key, processing, flag):
        image_id = self._image(image)
        ids = [UUID(each) for each in self.memory.images]
        return {
            "image": shown.image(await self.stores.get(image_id)),
            "by_id": shown.images(await self.stores.images_by_id(ids[-5:])),
            "rendition": shown.rendition(await self.stores.rendition(image_id, processing)),
            "holder": shown.upload(await self.stores.by_key(owner, key)),
            "versions": [shown.upload(each) for each in await self.stores.versions(owner, key, 5, trashed=flag)],
            "waiting_copies": {each.id for each in await self.stores.waiting_copies(owner, key)},
            "trashed_with": shown.images(await self.stores.trashed_with(image_id)),
            "is_pinned": await self.stores.is_pinned(image_id),
            "known": await self.stores.known_images(ids),
            "folders": await self.stores.folders(owner=owner, key_prefix="shop/" * flag, after=None, limit=5),
            "tags": await self.stores.tag_counts(owner=owner, after=None, limit=5, earlier=flag),
            "bytes": await self.stores.bytes_under(owner, "shop/", 1200),
            "samples": {each.id for each in await self.stores.sample_copies(owner, "shop/", HOUR / 2, 100)},
        }

    async def list_jobs(self, job, of_owner, limit, rarely):
        before = self._job(job)[0] if rarely else None
        failures = await self.stores.failures(owner=of_owner, before=before, limit=limit)
        backlog = await self.stores.backlog()
        answers = {"failures": [shown.job(each) for each in failures], "backlog": [backlog.images, backlog.claimable]}
        for state, tag in (("failed", None), ("delayed", None), ("cancellable", None), ("cancellable", TAGS[0])):
            selection = JobSelection(state=state, owner=of_owner, tag=tag)
            answers[f"{state} {tag}"], _ = await self.stores.job_ids(selection, before=before, limit=1000)
        return answers
