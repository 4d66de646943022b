"""The stores in memory: a class for each port, over one FakeDatabase.

The contract suites hold them to the ports' promises.
"""

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any
from uuid import UUID, uuid4

from common.domain.accounts.ticket import LATE_UPLOADS, TicketUsage
from common.domain.delivery.cache_tags import key_digest
from common.domain.images import hidden_files, key_moves, version_chain
from common.domain.images import image_keys as keys
from common.domain.images.change import Change
from common.domain.images.deletion import DeletedImage, Deletion
from common.domain.images.entry import Entry
from common.domain.images.image import UPLOAD_FIELDS, IdempotencyKey, Image, Priority, Upload, Usage
from common.domain.images.image_edit import ImageEdit, give_name
from common.domain.images.label_checks import compared_name, compared_tag
from common.domain.images.rendition import (
    CANCELLATION,
    AskedBy,
    Cause,
    DelayCode,
    Failure,
    ImageStatus,
    Rendition,
    Result,
)
from common.domain.images.search_text import searched_form, searched_words
from common.domain.jobs.job import LEASE_ENDED, AttemptError, Job, JobState, jobs_of, processings_by_name
from common.domain.jobs.turn_cost import turn_costs
from common.domain.processings.processing import parse
from common.domain.sources.fetch import Finding
from common.domain.sources.variant import MAX_DAYS_AHEAD, VariantId, least_used, shows_whole_picture
from common.domain.visibility.viewers import Standing, Viewed
from common.errors import IdempotencyMismatch, QuotaExceeded, TooManyRenditions
from common.ports.catalog import PAGE_ROWS, ListFilter
from common.ports.image_store import AddedImage, ChangedImage
from common.ports.job_store import MAX_BATCH, NEXT_TURNS, EndedJob
from common.ports.path_store import Committed, PathState
from common.ports.rendition_store import DELETION_GRACE, LinkedRendition
from common.ports.upkeep import Backlog, DueWork
from common.ports.variant_store import Freed, Recorded
from tests.support.fake_api_keys import FakeApiKeyStore
from tests.support.fake_audit import FakeAuditLog
from tests.support.fake_names import FakeNameStore
from tests.support.fake_reports import FakeReportStore
from tests.support.stores import AllStores

KEY_LIFE = timedelta(hours=24)


@dataclass(slots=True)
class StoredImage:
    upload: Upload
    priority: Priority
    created_at: datetime
    accepted: int = 0
    has_whole_placeholder: bool = False
    charged_to: str | None = None
    use_score: int | None = None

    @classmethod
    def of(cls, image):
        return cls(_upload_of(image), image.priority, image.created_at)


def _upload_of(image: Upload) -> Upload:
    return Upload(**{name: getattr(image, name) for name in UPLOAD_FIELDS})


@dataclass(slots=True)
class Row:
    job: Job
    due: datetime | None
    queued_at: datetime | None = None
    turn: int | None = None
    failed_at: datetime | None = None
    cost: int = 100

    def __setattr__(self, name, value):
        """Keeps the job's state in step with the row."""
        object.__setattr__(self, name, value)
        if name in ("job", "due", "queued_at") and hasattr(self, "queued_at"):
            flags = {"has_message": self.queued_at is not None, "is_finished": self.due is None}
            if any(getattr(self.job, flag) != is_set for flag, is_set in flags.items()):
                object.__setattr__(self, "job", replace(self.job, **flags))

    @property
    def waits_with_message(self) -> bool:
        is_queued = self.job.rendition.status is ImageStatus.QUEUED and not self.job.is_quarantined
        return is_queued and self.queued_at is not None and self.queued_at < self.due

    @property
    def is_waiting(self) -> bool:
        is_sent = self.job.state in (JobState.NEW, JobState.QUEUED)
        return self.turn is not None and is_sent and not self.job.is_quarantined


@dataclass(slots=True)
class DueDeletion:
    deletion: Deletion
    due: datetime


@dataclass(frozen=True, slots=True)
class _Key:
    fingerprint: str
    image_id: UUID
    at: datetime


@dataclass(slots=True)
class _Variant:
    source: str
    size_bytes: int
    use_score: int
    made_at: datetime


def _result_bytes(row: Row) -> int:
    if row.job.rendition.result:
        return row.job.rendition.result.size_bytes
    return 0 if row.job.rendition.status.is_final else row.job.rendition.expected_bytes


class FakeDatabase:
    """`uploads` has the images, `rows` their renditions' jobs, and `keys` is by owner and text.

    `due` of a row is None once it is finished.
    """

    def __init__(self, clock: Callable[[], datetime] = lambda: datetime.now(UTC)) -> None:
        self.clock = clock
        self.uploads: dict[UUID, StoredImage] = {}
        self.rows: dict[UUID, Row] = {}
        self.deletions: dict[UUID, DueDeletion] = {}
        self.deleted_uploads: dict[UUID, StoredImage] = {}
        self.keys: dict[tuple[str, str], _Key] = {}
        self.accepted = count(1)
        self.tickets = {}
        self.api_keys = FakeApiKeyStore()
        self.hidden = {}
        self.linked: set[UUID] = set()
        self.variants: dict[VariantId, _Variant] = {}
        self.purges: dict[str, datetime] = {}
        self.fetches: dict[tuple[str, str], tuple[datetime, str]] = {}
        self.id = uuid4().hex
        self.last_retention = None
        self.deleted_ids: set[UUID] = set()
        self.chores: dict[str, datetime] = {}

    def with_key_state(self, ticket):
        """Returns the ticket as a reader gets it."""
        if ticket is None or ticket.key_hash is None:
            return ticket
        keys = self.api_keys.keys.values()
        working = {key.secret_hash for key in keys if key.expires_at is None or key.expires_at > self.clock()}
        return replace(ticket, has_key_ended=ticket.key_hash not in working)

    def has_ended(self, ticket):
        return self.with_key_state(ticket).has_ended(self.clock())

    def use_ticket(self, ticket_id, image_id, filename):
        self.tickets[ticket_id] = self.with_key_state(self.tickets[ticket_id]).used_for(image_id, filename)

    def find_hidden(self, image, replaced_id=None):
        for each in self.hidden.values():
            forbids = each.sha256 == image.sha256 if each.sha256 else each.image_id == replaced_id and not image.is_copy
            if forbids and each.owner == image.owner:
                return each
        return None

    def holder(self, owner, key):
        return next((self.whole(each.id) for each in self.uploads_of(owner) if each.key == key), None) if key else None

    def counts(self, finding):
        purged_at = self.purges.get(key_digest(finding.owner, finding.key))
        name = (finding.owner, finding.key)
        began, sha256 = self.fetches.get(name, (finding.began, ""))
        is_last = not finding.began < began <= self.clock()
        if (purged_at and finding.began <= purged_at <= self.clock()) or not (is_last or sha256 == finding.sha256):
            return False
        self.fetches[name] = finding.began if is_last else began, finding.sha256
        return True

    def set_copy(self, image_id, copy):
        return self.put_upload(replace(self.uploads[image_id].upload, copy=copy))

    def withdraw(self, image_id):
        if not self.is_pinned(image_id):
            return self.delete(image_id, timedelta(0)).image
        return self.hide(image_id)

    def hide(self, image_id):
        self.set_copy(image_id, self.uploads[image_id].upload.copy.hidden())
        return self.whole(image_id)

    def withdraw_failed(self, owner, key, arriving_id=None):
        wanting = [self.whole(each.id) for each in self.uploads_of(owner) if each.wanted_key == key]
        failed = [each for each in wanting if each.status is ImageStatus.FAILED and not each.copy]
        if arriving_id:
            failed = [each for each in failed if arriving_id not in (each.id, each.replaces)]
        return [self.leave_without_key(each, None) for each in failed]

    def withdraw_losers(self, holder):
        wanting = [each for each in self.uploads_of(holder.owner) if each.wanted_key == holder.key and not each.copy]
        overtaken = [each for each in wanting if self.uploads[each.id].accepted <= self.uploads[holder.id].accepted]
        withdrawn = [self.leave_without_key(each, None) for each in overtaken]
        return withdrawn + self.withdraw_failed(holder.owner, holder.key)

    def waiting_upload(self, owner, key):
        wanting = [self.whole(each.id) for each in self.uploads_of(owner) if each.wanted_key == key and not each.copy]
        return next((image for image in reversed(wanting) if image.status is not ImageStatus.FAILED), None)

    def waiting_version(self, image, holder):
        stored = [self.uploads[each.id] for each in self.uploads_of(image.owner) if each.wanted_key == image.key]
        later = [each for each in stored if holder.is_copy or each.accepted > self.uploads[holder.id].accepted]
        wanting = [self.whole(each.upload.id) for each in sorted(later, key=lambda each: -each.accepted)]
        same = [each for each in wanting if each.sha256 == image.sha256 and not each.is_copy]
        return next((each for each in same if each.status is not ImageStatus.FAILED), None)

    def is_in_use(self, image_id):
        owners = [row for row in self.rows_of(image_id) if row.job.rendition.asked_by is not AskedBy.UPLOAD]
        return bool(self.uploads[image_id].upload.names or owners or image_id in self.linked)

    def is_pinned(self, image_id):
        return self.uploads[image_id].upload.is_pinned_by_labels() or self.is_in_use(image_id)

    def leave_without_key(self, image, heir):
        if not keys.stays_without_key(image, heir, is_in_use=self.is_in_use(image.id)):
            return self.delete(image.id, timedelta(0)).image
        return self.change_upload(image.id, key=None, wanted_key=None, former_key=image.key or image.wanted_key)

    def lend(self, image_id, picture, *, is_whole, is_own=False):
        stored, image = self.uploads[image_id], self.whole(image_id)
        if image.first or image.status is not ImageStatus.COMPLETED:
            return False
        if image.kept_placeholder is not None and (stored.has_whole_placeholder or not is_whole):
            return False
        placeholder = picture.color, picture.thumbhash
        version = image.own_version + (not is_own)
        self.put_upload(replace(stored.upload, kept_placeholder=placeholder, own_version=version))
        stored.has_whole_placeholder = is_whole
        return True

    def put_version(self, row, job):
        row.job = job

    def decided(self, image_id, decide):
        if (stored := self.uploads.get(image_id)) is None:
            return None
        rows = self.rows_of(image_id)
        edit = ImageEdit(stored.upload, [row.job for row in rows], stored.priority, stored.created_at, self.clock())
        decide(edit)
        return edit

    def apply(self, image_id, decide):
        if (edit := self.decided(image_id, decide)) is None:
            return None
        assert edit.queued is None, "remakes need a real database"
        for row in self.rows_of(image_id):
            old = row.job
            if old.id not in edit.jobs:
                self.remove_row(row)
                continue
            if edit.jobs[old.id].rendition.version != old.rendition.version:
                self.put_version(row, edit.jobs[old.id])
            else:  # a name that takes over a link's job makes no new version of it
                row.job = edit.jobs[old.id]
            if row.job.account != old.account:
                row.turn = None
                row.turn = self.new_turn(row)
        self.put_upload(edit.upload)
        self.add_deletions(edit.deletions, DELETION_GRACE)
        if edit.before.keys() - edit.jobs.keys() and edit.upload.copy:
            self.linked.add(image_id)
        return edit

    def set_upload(self, upload):
        """Stores the image's next version, and returns the image."""
        version = self.uploads[upload.id].upload.own_version + 1
        self.put_upload(replace(upload, own_version=version, changed_at=self.clock()))
        return self.whole(upload.id)

    def change_upload(self, image_id, **changes):
        return self.set_upload(replace(self.uploads[image_id].upload, **changes))

    def put_upload(self, upload):
        """Stores the upload as it is. Its jobs show it, too."""
        upload = self.uploads[upload.id].upload = _upload_of(upload)
        rows = self.rows_of(upload.id)
        for row in rows:
            has_others = row.job.has_others or len(rows) > 1
            row.job = row.job.changed(upload=upload, filename=upload.filename, has_others=has_others)
        return upload

    def forget(self, image_id):
        """Takes out an image with one rendition, as restoring a backup would. Returns what `put_back` takes."""
        return self.uploads.pop(image_id), self.rows.pop(image_id)

    def put_back(self, stored, row):
        self.uploads[row.job.id], self.rows[row.job.id] = stored, row

    def add_image(self, image, due_in):
        self.uploads[image.id] = StoredImage.of(image)
        self.add_rows(jobs_of(image), due_in)

    def add_rows(self, jobs, due_in):
        for job, cost in zip(jobs, turn_costs(jobs) if jobs else [], strict=True):
            row = self.rows[job.id] = Row(job, self.clock() + due_in, cost=cost)
            if job is jobs[0]:
                row.turn = self.new_turn(row)

    def new_turn(self, row):
        waiting = self.waiting()
        own = [each.turn for each in waiting if each.job.account == row.job.account]
        return max([waiting[0].turn if waiting else 0, *own]) + row.cost

    def uploads_of(self, owner: str | None) -> list[Upload]:
        return [each.upload for each in self.uploads.values() if owner in (None, each.upload.owner)]

    def upload_of(self, image_id: UUID, owner: str | None = None) -> Upload | None:
        stored = self.uploads.get(image_id)
        return stored.upload if stored and owner in (None, stored.upload.owner) else None

    async def check_quota(self, owner: str, more_bytes: int, max_stored_bytes: int | None) -> None:
        stored_bytes = self.usage_of(owner).stored_bytes
        if max_stored_bytes is not None and stored_bytes + more_bytes > max_stored_bytes:
            raise QuotaExceeded(stored_bytes, more_bytes, max_stored_bytes)

    def rows_of(self, image_id: UUID) -> list[Row]:
        rows = [row for row in self.rows.values() if row.job.image_id == image_id]
        return sorted(rows, key=lambda row: (not row.job.rendition.is_first, row.job.id))

    def whole(self, image_id: UUID) -> Image:
        stored = self.uploads[image_id]
        renditions = [row.job.rendition for row in self.rows_of(image_id)]
        listed = [each for each in renditions if each.asked_by is not AskedBy.LINK]
        return Image.of(stored.upload, listed, stored.priority, stored.created_at)

    def usage_of(self, owner: str) -> Usage:
        uploads = self.uploads_of(owner)
        own = [each for each in uploads if not each.copy]
        theirs = [row for row in self.rows.values() if row.job.owner == owner]
        counted = [row for row in theirs if not (row.job.upload.copy and row.job.rendition.asked_by is AskedBy.UPLOAD)]
        # An image without a job of its own counts as one row.
        rows = len(counted) + sum(each.id not in self.rows for each in own)
        picture_bytes = sum(each.size_bytes for each in own) + sum(map(_result_bytes, counted))
        return Usage.of(images=len(uploads), renditions=rows, picture_bytes=picture_bytes)

    def others_waiting(self, job: Job) -> list[Row]:
        others = [row for row in self.rows_of(job.image_id) if row.job.id != job.id and not row.job.is_quarantined]
        unfinished = [row for row in others if not row.job.rendition.status.is_final]
        return [
            row
            for row in unfinished
            if row.queued_at or row.job.rendition.status is ImageStatus.UPLOADED or self.is_due(row)
        ]

    def waiting(self) -> list[Row]:
        return sorted((row for row in self.rows.values() if row.is_waiting), key=lambda row: (row.turn, row.job.id))

    def count_crash(self, row: Row) -> None:
        self.remember(row, LEASE_ENDED)
        row.job = replace(row.job, outages=row.job.outages + 1, crashes=row.job.crashes + 1)

    def retry(self, job_id: UUID, expected_bytes: int = 0) -> Job | None:
        row = self.seen(job_id)
        if row is None or row.job.rendition.status is not ImageStatus.FAILED:
            return None
        row.queued_at = None
        anew: dict[str, Any] = {
            "attempts": 0,
            "outages": 0,
            "crashes": 0,
            "first_error": None,
            "last_error": None,
            "failure": None,
        }
        anew |= {"expected_bytes": expected_bytes, "cause_code": None, "tried_by": ""}
        return self.update(
            row, timedelta(0), status=ImageStatus.QUEUED, fence=row.job.fence + 1, is_retried=True, **anew
        )

    def delete(self, image_id, due_in):
        self.deleted_ids.add(image_id)
        self.keys = {name: key for name, key in self.keys.items() if key.image_id != image_id}
        rows = self.rows_of(image_id)
        deleted = DeletedImage.of(self.whole(image_id), [row.job for row in rows])
        for row in rows:
            self.remove_row(row)
        self.deleted_uploads[image_id] = self.uploads.pop(image_id)
        self.add_deletions(deleted.deletions, due_in)
        return deleted

    def remove_row(self, row):
        del self.rows[row.job.id]

    def add_deletions(self, deletions, due_in):
        self.deletions |= {each.id: DueDeletion(each, self.clock() + due_in) for each in deletions}

    def due_deletions(self):
        due = [each for each in self.deletions.values() if each.due <= self.clock()]
        return sorted(due, key=lambda each: (each.due, each.deletion.id))

    def mark_failed(self, row, due_in, failure):
        job = self.update(row, due_in, status=ImageStatus.FAILED, failure=failure, is_retried=False)
        row.failed_at = job.rendition.updated_at
        return job

    def remember(self, row: Row, cause: Cause) -> None:
        ended = AttemptError(detail=cause.detail, at=cause.since or self.clock())
        row.job = replace(row.job, cause_code=cause.code, tried_by=cause.tried_by)
        row.job = replace(row.job, first_error=row.job.first_error or ended, last_error=ended)

    def fenced(self, job_id: UUID, fence: int) -> Row | None:
        row = self.seen(job_id)
        return row if row and row.job.fence == fence and not row.job.rendition.status.is_final else None

    def seen(self, image_id: UUID) -> Row | None:
        return self.rows.get(image_id)

    def is_due(self, row: Row) -> bool:
        return row.due is not None and row.due <= self.clock() and not row.waits_with_message

    def may_be_claimed(self, row: Row) -> bool:
        return bool(row.queued_at) or row.job.rendition.status is ImageStatus.UPLOADED or self.is_due(row)

    def queue(self, row: Row, due_in: timedelta) -> Job:
        if row.job.rendition.status is not ImageStatus.QUEUED:
            return self.update(row, due_in, status=ImageStatus.QUEUED)
        row.due = self.clock() + due_in
        return row.job

    def update(self, row: Row, due_in: timedelta | None, **changes: Any) -> Job:
        row.job = row.job.changed(version=row.job.rendition.version + 1, updated_at=self.clock(), **changes)
        row.due = None if due_in is None else self.clock() + due_in
        return row.job


class FakeImageStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def add(
        self,
        image: Image,
        due_in: timedelta,
        key: IdempotencyKey | None = None,
        max_stored_bytes: int | None = None,
        ticket_id: UUID | None = None,
        *,
        has_default_steps: bool = False,
    ) -> AddedImage:
        if image.id in self._db.uploads or image.id in self._db.deleted_uploads:
            raise AssertionError(f"{image.id} was added twice")
        if key is not None:
            used = self._db.keys.get((image.owner, key.text))
            if used is not None and self._db.clock() - used.at < KEY_LIFE:
                if used.fingerprint != key.fingerprint:
                    raise IdempotencyMismatch("The Idempotency-Key was used for another upload.")
                self._use_ticket(ticket_id, used.image_id, image.filename)
                return AddedImage(self._db.whole(used.image_id), [])
        holder = self._db.holder(image.owner, image.key)
        if keys.defers_to_waiting(image, holder):
            holder = self._db.waiting_upload(image.owner, image.key) or holder
        waiting = self._db.waiting_version(image, holder) if holder and keys.may_follow_waiting(image) else None
        stored = keys.admitted(image, holder, waiting, has_default_steps=has_default_steps)
        is_repeat = stored.id != image.id and stored.sha256 == image.sha256
        replaced_id = holder.id if holder and not is_repeat else None
        hidden_files.check_not_hidden(self._db.find_hidden(image, replaced_id))
        keys.check_key(image, holder, waiting, has_default_steps=has_default_steps)
        is_new = stored.id == image.id
        if is_new and not image.copy:
            more_bytes = image.size_bytes + sum(each.expected_bytes for each in image.renditions)
            await self._db.check_quota(image.owner, more_bytes, max_stored_bytes)
        self._use_ticket(ticket_id, stored.id, image.filename)
        if key is not None:
            self._db.keys[image.owner, key.text] = _Key(key.fingerprint, stored.id, self._db.clock())
        displaced = []
        if is_new:
            if holder and stored.key:
                displaced = [self._db.leave_without_key(holder, stored)]
            self._db.add_image(stored, due_in)
        elif keys.relabelled(image, stored):
            stored = self._db.change_upload(stored.id, **image.given_labels())
        if is_new or keys.confirms(image, stored):
            self._db.uploads[stored.id].accepted = next(self._db.accepted)
        return AddedImage(stored, displaced)

    async def add_source_copy(self, image):
        if not self._db.counts(Finding.of_copy(image)) or self._db.holder(image.owner, image.key):
            return False
        self._db.add_image(image, timedelta(0))
        self._db.uploads[image.id].accepted = next(self._db.accepted)
        return True

    async def lend_placeholders(self, pictures):
        seen = [(each, *pictures[each]) for each in pictures if each in self._db.uploads]
        taken = [each for each, is_whole, picture in seen if self._db.lend(each, picture, is_whole=is_whole)]
        return [self._db.whole(each) for each in taken]

    async def change(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        if self._db.upload_of(image_id, owner) is None:
            return None
        image = self._db.whole(image_id)
        if (changed := change.applied_to(image, self._db.clock())) is None:
            return ChangedImage(image, [], before=image)
        is_move = keys.own_key(changed) != keys.own_key(image)
        if hidden_files.comes_back(image, changed):
            hidden_files.check_not_hidden(self._db.find_hidden(image))
        affected = []
        replaced_id = None
        if changed.key and changed.key != image.key:
            holder = self._db.holder(image.owner, changed.key)
            if holder and holder.copy:
                holder = self._db.waiting_upload(image.owner, changed.key) or holder
            if holder and change.replaces(holder):
                key_moves.check_overwrite(changed, holder)
                replaced_id = holder.id
            elif holder:
                has_work = self._db.is_pinned(holder.id)
                key_moves.check_arrival(
                    changed, holder, is_move=is_move, is_pinned=has_work, is_readable=change.is_readable
                )
            if holder:
                hidden_files.check_not_hidden(self._db.find_hidden(image, holder.id))
                affected.append(self._db.leave_without_key(holder, changed))
                changed = key_moves.succeeding(changed, holder)
            else:
                affected += self._db.withdraw_failed(image.owner, changed.key, image.id)
        if image.key and changed.key != image.key:
            affected += self._db.withdraw_losers(image)
        if changed.is_trashed and not image.is_trashed:
            affected += self._trash_versions(image)
        if is_move:
            self._db.uploads[image_id].accepted = next(self._db.accepted)
            affected += self._move_versions(image, keys.own_key(changed))
        if image.is_trashed and not changed.is_trashed:
            affected += self._restore_versions(image)
        affected = list({each.id: each for each in affected}.values())
        if changed.is_trashed and not image.is_trashed:
            self._db.keys = {name: key for name, key in self._db.keys.items() if key.image_id != image_id}
        return ChangedImage(self._db.set_upload(changed), affected, before=image, replaced_id=replaced_id)

    def _key_of_versions(self, image):
        if not keys.may_have_given_up_key(image):
            return keys.own_key(image)
        replaced = self._db.uploads.get(image.replaces) or self._db.deleted_uploads.get(image.replaces)
        key = replaced and replaced.upload.former_key
        holder = self._db.holder(image.owner, key)
        return None if holder and not holder.copy else key

    def _trash_versions(self, image, spared=()):
        if (key := self._key_of_versions(image)) is None:
            return []
        trashed = []
        for upload in self._db.uploads_of(image.owner):
            if upload.former_key == key and not (upload.copy or upload.is_trashed or upload.id in spared):
                self._db.keys = {name: each for name, each in self._db.keys.items() if each.image_id != upload.id}
                trashed.append(self._db.change_upload(upload.id, trashed_at=self._db.clock(), trashed_with=image.id))
        return trashed

    def _restore_versions(self, image):
        return [
            self._db.change_upload(each.id, trashed_at=None, trashed_with=None)
            for each in self._db.uploads_of(image.owner)
            if each.trashed_with == image.id and not self._db.find_hidden(each)
        ]

    def _move_versions(self, image, key):
        if key is None or (old_key := self._key_of_versions(image)) is None:
            return []
        owned = [each for each in self._db.uploads_of(image.owner) if each.id != image.id]
        replaced = [each for each in owned if each.former_key == old_key]
        versions = version_chain.earlier_versions(
            image, replaced, [each for each in owned if keys.own_key(each) == old_key]
        )
        return [self._db.change_upload(each.id, former_key=key) for each in replaced if each.id in versions]

    async def get(self, image_id: UUID) -> Image | None:
        return self._db.whole(image_id) if image_id in self._db.uploads else None

    async def upload(self, image_id):
        return self._db.upload_of(image_id)

    async def job(self, job_id: UUID) -> Job | None:
        row = self._db.seen(job_id)
        return row.job if row else None

    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        if image.id not in self._db.uploads and image.id not in self._db.deleted_uploads:
            self._db.deleted_uploads[image.id] = StoredImage.of(image)
            self._db.add_deletions([Deletion.of_original(image.id, image.owner)], due_in)
        return await self.get(image.id)

    async def mark_deleted(self, image_id: UUID, owner: str | None, due_in: timedelta, spared=()):
        if self._db.upload_of(image_id, owner) is None:
            return None
        image = self._db.whole(image_id)
        if not (image.is_copy or image.is_trashed):
            if image.key:
                self._db.withdraw_losers(image)
            self._trash_versions(image, spared)
        return self._db.delete(image_id, due_in)

    async def take_due_deletions(self, limit, hold):
        taken = self._db.due_deletions()[:limit]
        for each in taken:
            each.due = self._db.clock() + hold
        return sorted((each.deletion for each in taken), key=lambda deletion: deletion.id)

    async def remove(self, deletion_id: UUID) -> None:
        self._db.deleted_uploads.pop(deletion_id, None)
        self._db.deletions.pop(deletion_id, None)

    async def check(self) -> None:
        pass

    async def oldest_snapshot(self):
        return None

    def _use_ticket(self, ticket_id, image_id, filename):
        if ticket_id is not None:
            self._db.use_ticket(ticket_id, image_id, filename)


class FakeRenditionStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def add_rendition(
        self,
        new: Job,
        name: str | None,
        due_in: timedelta,
        max_renditions: int,
        max_stored_bytes: int | None = None,
    ) -> Job | None:
        upload = self._db.upload_of(new.image_id)
        if upload is None or upload.is_trashed:
            return None
        jobs = [row.job for row in self._db.rows_of(upload.id) if not row.job.is_check]
        names = processings_by_name(upload, jobs)
        new = new.changed(filename=upload.filename, upload=upload)
        if name is not None and name not in names and len(names) >= max_renditions:
            raise TooManyRenditions(f"An image may have {max_renditions} renditions.")
        found = self._job_for(upload.id, new.rendition.processing)
        if found is None and len(jobs) >= max_renditions:
            raise TooManyRenditions(f"An image may have {max_renditions} renditions.")
        if found is None:
            await self._db.check_quota(new.owner, new.rendition.expected_bytes, max_stored_bytes)
            self._db.add_rows([new], due_in)
        elif name is not None and found.may_be_retried(new.created_at):
            await self._db.check_quota(new.owner, new.rendition.expected_bytes, max_stored_bytes)
            found = self._db.retry(found.id, new.rendition.expected_bytes)
        if name is not None:
            self._db.apply(new.image_id, lambda edit: give_name(edit, name, found or new, max_renditions))
        self._db.put_upload(self._db.upload_of(upload.id))
        return found or new

    async def retry_renditions(self, upload, expected_bytes, now, max_stored_bytes):
        stored = self._db.upload_of(upload.id)
        ids = [each for each in expected_bytes if (row := self._db.seen(each)) and row.job.may_be_retried(now)]
        if stored is None or stored.is_trashed or not ids:
            return []
        await self._db.check_quota(upload.owner, sum(expected_bytes[each] for each in ids), max_stored_bytes)
        return [self._db.retry(each, expected_bytes[each]) for each in ids]

    async def rendition(self, image_id: UUID, processing: str) -> Rendition | None:
        job = self._job_for(image_id, processing)
        return job.rendition if job and not job.upload.is_trashed else None

    async def linked(self, image_id, processing):
        job = self._job_for(image_id, processing)
        return job and LinkedRendition(job.rendition, Standing.of(job.upload, ()))

    def _job_for(self, image_id: UUID, processing: str) -> Job | None:
        return next((row.job for row in self._db.rows_of(image_id) if row.job.rendition.processing == processing), None)


def _raised(score, today):
    return min(max(score or 0, today) + 1, today + MAX_DAYS_AHEAD)


class FakeVariantStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def record(self, source, uses, today, max_per_image):
        known = self._db.variants
        evicted = []
        for each, use in uses.items():
            if each in known:
                known[each].use_score = _raised(known[each].use_score, today)
            elif self._db.upload_of(each.image_id):
                known[each] = _Variant(source, use.size_bytes, today, use.made_at)
        for image_id in {each.image_id for each in uses}:
            scores = {each: (known[each].use_score, known[each].made_at) for each in await self.of_image(image_id)}
            evicted += least_used(scores, len(scores) - max_per_image)
        await self.remove(evicted)
        return Recorded([each for each in uses if not self._db.upload_of(each.image_id)], evicted)

    async def mark_used(self, source, job_ids, today):
        for each in filter(None, map(self._db.uploads.get, job_ids)):
            if each.upload.copy:
                each.use_score, each.charged_to = _raised(each.use_score, today), each.charged_to or source

    async def charged_bytes(self, source):
        return sum(size_bytes for _, size_bytes, _ in self._charged(source))

    async def free_bytes(self, source, wanted_bytes, limit):
        charged = sorted(self._charged(source), key=lambda each: (each[0], -each[1]))
        freed_bytes = 0
        variants = []
        copies = []
        for _, size_bytes, what in charged[:limit]:
            if freed_bytes >= wanted_bytes:
                break
            freed_bytes += size_bytes
            if isinstance(what, VariantId):
                variants.append(what)
            elif self._db.is_pinned(what.upload.id):
                what.charged_to = None
            else:
                copies.append(self._db.delete(what.upload.id, DELETION_GRACE).image)
        await self.remove(variants)
        return Freed(freed_bytes, variants, copies)

    async def of_image(self, image_id):
        return [each for each in self._db.variants if each.image_id == image_id]

    async def remove(self, variants):
        for each in variants:
            self._db.variants.pop(each, None)

    def _charged(self, source):
        """Returns the use score and the bytes of each, with its image or its variant's id."""
        images = [each for each in self._db.uploads.values() if each.charged_to == source]
        charged = [(each.use_score, each.upload.size_bytes, each) for each in images]
        return charged + [
            (v.use_score, v.size_bytes, each) for each, v in self._db.variants.items() if v.source == source
        ]


class FakeKeyStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def by_key(self, owner, key):
        return next((each for each in self._db.uploads_of(owner) if each.key == key), None)

    async def versions(self, owner, key, limit, *, trashed):
        uploads = [each for each in self._db.uploads_of(owner) if not each.copy and (trashed or not each.is_trashed)]
        found = [each for each in uploads if key in (each.former_key, each.wanted_key, each.trashed_key)]
        return sorted(found, key=lambda each: each.id, reverse=True)[:limit]

    async def trashed_with(self, image_id):
        return [self._db.whole(each.id) for each in self._db.uploads_of(None) if each.trashed_with == image_id]

    async def earlier_versions(self, image):
        owned = [each for each in self._db.uploads_of(image.owner) if each.id != image.id]
        key = FakeImageStore(self._db)._key_of_versions(image)
        replaced = sorted((each for each in owned if key and each.former_key == key), key=lambda each: each.id)
        ids = version_chain.earlier_versions(image, replaced, [each for each in owned if keys.own_key(each) == key])
        return [each for each in replaced if each.id in ids and not each.is_copy]

    async def waiting_uploads(self, owner, key):
        return [each for each in self._db.uploads_of(owner) if each.wanted_key == key and not each.is_copy]

    async def waiting_copies(self, owner, key):
        return [each for each in self._db.uploads_of(owner) if each.copy and each.wanted_key == key]

    async def mark_linked(self, image_id):
        self._db.linked.add(image_id)
        return image_id in self._db.uploads

    async def is_pinned(self, image_id):
        return image_id in self._db.uploads and bool(self._db.is_pinned(image_id))

    async def discard_copy(self, image_id):
        if (upload := self._db.upload_of(image_id)) is None or upload.copy is None:
            return None
        return self._db.withdraw(image_id)


class FakeHiddenFileStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def add_hidden_file(self, hidden):
        self._db.hidden.setdefault(hidden.image_id, hidden)

    async def hidden_file(self, image_id):
        return self._db.hidden.get(image_id)

    async def list_hidden_files(self, owner, *, after, limit):
        own = [each for _, each in sorted(self._db.hidden.items()) if owner in (None, each.owner)]
        return [each for each in own if after is None or each.image_id > after][:limit]

    async def remove_hidden_file(self, hidden, *, with_admins=True):
        for each in list(self._db.hidden.values()):
            if each == hidden or (hidden.sha256 and (each.owner, each.sha256) == (hidden.owner, hidden.sha256)):
                del self._db.hidden[each.image_id]


class FakePathStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def look_up(self, owner, key):
        purged_at = self._db.purges.get(key_digest(owner, key))
        now = self._db.clock()
        holder = await FakeKeyStore(self._db).by_key(owner, key)
        viewed = holder and Viewed.of_image(await FakeImageStore(self._db).get(holder.id))
        return PathState(viewed, now, purged_at if purged_at and purged_at <= now else None)

    async def refused_hashes(self, owner, key, size_bytes):
        return {
            each.sha256 for each in self._db.hidden.values() if (each.owner, each.size_bytes) == (owner, size_bytes)
        }

    async def was_trashed(self, owner, key, sha256):
        return any((each.trashed_key, each.sha256) == (key, sha256) for each in self._db.uploads_of(owner))

    async def forget_trashed(self, owner, key):
        """Only the real stores remember a trashed file apart from its image."""

    async def commit(self, finding):
        holder = await FakeKeyStore(self._db).by_key(finding.owner, finding.key)
        if not self._db.counts(finding):
            return None
        if holder is None or holder.copy is None:
            return Committed(holder)
        if finding.sha256:
            return Committed(self._db.set_copy(holder.id, finding.applied_to(holder)))
        withdrawn = self._db.hide(holder.id) if finding.is_withheld else self._db.withdraw(holder.id)
        return Committed(None if withdrawn.deleted else withdrawn, withdrawn)

    async def sample_copies(self, owner, key_prefix, lookback, limit):
        uploads = [each for each in self._db.uploads_of(owner) if each.copy and each.key]
        plain = [each for each in uploads if each.key.startswith(key_prefix) and "\\" not in each.key]
        shown = [each for each in plain if not (each.copy.is_hidden or each.copy.purged_at)]
        return [each for each in shown if each.copy.checked_at > self._db.clock() - lookback][:limit]

    async def note_purge(self, owner, key):
        self._db.purges[key_digest(owner, key)] = self._db.clock()

    async def mark_purged(self, image_id, copy):
        if (upload := self._db.upload_of(image_id)) and upload.copy and not upload.copy.is_hidden:
            self._db.set_copy(image_id, copy)

    async def forget_paths(self, fetches_kept, purges_kept, limit):
        fetches = [name for name, (began, _) in self._db.fetches.items() if began < self._db.clock() - fetches_kept][
            :limit
        ]
        purges = [name for name, at in self._db.purges.items() if at < self._db.clock() - purges_kept][:limit]
        for table, names in ((self._db.fetches, fetches), (self._db.purges, purges)):
            for name in names:
                del table[name]
        return max(len(fetches), len(purges))


def _is_listed(upload, *, trashed, earlier):
    is_earlier = upload.former_key and not (upload.key or upload.trashed_key)
    return (upload.trashed_at is not None) == trashed and (earlier or not is_earlier)


def _has_word(image, word):
    texts = (image.filename, image.key, image.trashed_key, *image.tags, image.metadata.get("alt"))
    forms = [searched_form(text) for text in texts if isinstance(text, str)]
    return all(any(part in form for form in forms) for part in searched_words(word))


class FakeCatalog:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def tag_counts(
        self, *, owner: str | None, after: str | None, limit: int, earlier: bool = True
    ) -> Sequence[tuple[str, int]]:
        uploads = [each for each in self._db.uploads_of(owner) if _is_listed(each, trashed=False, earlier=earlier)]
        counts = Counter(tag for upload in uploads for tag in upload.tags if tag > (after or ""))
        return sorted(counts.items())[:limit]

    async def usage(self, owner: str) -> Usage:
        return self._db.usage_of(owner)

    async def bytes_under(self, owner, key_prefix, at_least):
        uploads = self._db.uploads_of(owner)
        return sum(max(each.size_bytes, at_least) for each in uploads if each.key and each.key.startswith(key_prefix))

    async def candidate_ids(self, selection, *, before, limit):
        ids = (each.id for each in self._db.uploads_of(selection.owner) if selection.matches(each))
        return sorted((each for each in ids if before is None or each < before), reverse=True)[:limit]

    async def uploads_by_id(self, image_ids):
        return [(each.upload, each.created_at) for each in filter(None, map(self._db.uploads.get, image_ids))]

    async def all_jobs(self, image_ids):
        return [row.job for row in self._db.rows.values() if row.job.image_id in image_ids]

    async def images_by_id(self, image_ids):
        return [self._db.whole(each) for each in image_ids if each in self._db.uploads]

    async def job_ids(self, selection, *, before, limit):
        ids = [row.job.id for row in self._db.rows.values() if self._is_selected(row, selection)]
        ids = sorted((each for each in ids if before is None or each < before), reverse=True)
        return ids[:limit], ids[limit - 1] if len(ids) > limit else None

    def _is_selected(self, row, wanted):
        job = row.job
        if wanted.owner not in (None, job.owner):
            return False
        if wanted.state == "delayed":
            return _is_pausing(row, self._db.clock())
        if wanted.state == "failed":
            has_code = job.rendition.failure and (
                job.rendition.failure.code == wanted.code if wanted.code else job.rendition.failure.code != "cancelled"
            )
            at = row.failed_at or job.rendition.updated_at
            return has_code and (wanted.failed_since or at) <= at <= (wanted.failed_until or at)
        image = self._db.uploads[job.image_id]
        return (
            _is_cancellable(row, self._db.clock())
            and (not wanted.tag or compared_tag(wanted.tag) in map(compared_tag, image.upload.tags))
            and (not wanted.since or image.created_at >= wanted.since)
            and (not wanted.until or image.created_at < wanted.until)
            and (not wanted.existing_at or job.created_at < wanted.existing_at)
        )

    async def failures(
        self, *, owner: str | None, before: UUID | None, limit: int, of_id: UUID | None = None
    ) -> Sequence[Job]:
        seen = [row.job for row in self._db.rows.values() if row.job.rendition.status is ImageStatus.FAILED]
        seen = [job for job in seen if of_id in (None, job.id, job.image_id)]
        found = [image for image in seen if owner in (None, image.owner) and (before is None or image.id < before)]
        return sorted(found, key=lambda image: image.id, reverse=True)[:limit]

    async def page(self, wanted: ListFilter, *, before: UUID | None, limit: int) -> Sequence[Image]:
        uploads = map(self._db.whole, self._db.uploads)
        found = [
            image
            for image in uploads
            if wanted.owner in (None, image.owner)
            and wanted.status in (None, image.status)
            and (before is None or (image.id > before if wanted.oldest_first else image.id < before))
            and compared_name(wanted.name or "") in compared_name(image.filename)
            and set(map(compared_tag, wanted.tags)) <= set(map(compared_tag, image.tags))
            and wanted.key in (None, image.key or image.trashed_key)
            and (image.key or image.trashed_key or "").startswith(wanted.key_prefix or "")
            and _is_listed(image, trashed=wanted.trashed, earlier=wanted.earlier)
            and not (wanted.only_earlier and _is_listed(image, trashed=wanted.trashed, earlier=False))
            and all(_has_word(image, word) for word in wanted.words)
            and wanted.sha256 in (None, image.sha256)
            and (not wanted.any_of or image.key in wanted.any_of.keys or image.sha256 in wanted.any_of.sha256s)
            and wanted.former_key in (None, image.former_key)
            and wanted.public in (None, not wanted.trashed and image.window.contains(datetime.now(UTC)))
        ]
        images = sorted(found, key=lambda image: image.id, reverse=not wanted.oldest_first)[:limit]
        return images[:5] if sum(image.rendition_count for image in images[:5]) >= PAGE_ROWS else images

    async def folders(self, *, owner, key_prefix, after, limit, with_keys=False):
        keys = [each.key or "" for each in self._db.uploads_of(owner)]
        found = {key[: key.find("/", len(key_prefix)) + 1] for key in keys if key.startswith(key_prefix)}
        if with_keys:
            found |= {key for key in keys if key.startswith(key_prefix) and "/" not in key[len(key_prefix) :]}
            found -= {key_prefix}
        return sorted(folder for folder in found if folder > (after or ""))[:limit]


class FakeJobStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    def _end_replacement(self, image_id):
        """Returns the images that have changed."""
        stored = self._db.uploads[image_id]
        upload = stored.upload
        status = self._db.whole(image_id).status
        if not upload.wanted_key or not status.is_final or (status is ImageStatus.FAILED and not upload.copy):
            return []
        if status is ImageStatus.FAILED:
            return [self._db.leave_without_key(upload, None)]
        holder = self._db.holder(upload.owner, upload.wanted_key)
        if upload.copy and (upload.copy.purged_at or not self._db.counts(Finding.of_copy(upload))):
            return [self._db.leave_without_key(upload, holder)]
        if self._db.find_hidden(upload, holder and holder.id):
            return [self._db.leave_without_key(upload, holder)]
        was_retried = any(
            each.job.is_retried and each.job.rendition.asked_by is AskedBy.UPLOAD for each in self._db.rows_of(image_id)
        )
        known = self._db.uploads | self._db.deleted_uploads
        accepted = sorted(keys.rival_ids(upload, holder) & known.keys(), key=lambda each: known[each].accepted)
        if was_retried and keys.has_lost_target(upload, holder, accepted):
            return [self._db.leave_without_key(upload, holder)]
        held = holder and self._db.uploads[holder.id]
        if holder and not keys.takes_key(self._db.whole(image_id), holder, is_later=stored.accepted > held.accepted):
            if keys.confirms(upload, holder):
                held.accepted = max(held.accepted, stored.accepted)
            return [self._db.leave_without_key(upload, holder)]
        heir = replace(keys.with_labels(upload, holder), key=upload.wanted_key, wanted_key=None)
        changed = [self._db.leave_without_key(holder, heir)] if holder else []
        if not (holder or upload.copy):
            changed += self._db.withdraw_failed(upload.owner, upload.wanted_key)
        return [*changed, self._db.set_upload(heir)]

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        row = self._db.seen(job_id)
        if row is None or row.job.rendition.status.is_final:
            return None
        return self._claim(row, lease) if self._db.may_be_claimed(row) else None

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        return [self._claim(row, lease) for row in self._db.others_waiting(job)]

    async def claim_batch(self, lease, account=None, *, otherwise=None, max_seconds=0):
        waiting = [row for row in self._db.waiting() if account in (None, row.job.account)] if max_seconds else []
        size = 0
        cost = 0
        for row in waiting[:MAX_BATCH]:
            job, cost = row.job, cost + row.cost
            is_overtaken = any(
                self._rank(each) < self._rank(row) and each.job.account == job.account for each in waiting
            )
            if is_overtaken or job.crashes or not job.rendition.is_first or cost > round(1000 * max_seconds):
                break
            size += 1
        return [job for _ in range(size or 1) if (job := await self._claim_next(lease, account, otherwise))]

    async def _claim_next(self, lease, account, otherwise):
        lowest = next((row for row in self._db.waiting() if account in (None, row.job.account)), None)
        if lowest is None:
            named = self._db.rows.get(otherwise)
            return await FakeJobStore.claim(self, otherwise, lease) if named and not named.job.is_quarantined else None
        own = [row for row in self._db.waiting() if row.job.account == lowest.job.account]
        chosen = min(own, key=lambda row: (self._rank(row), row.job.id))
        if self._rank(chosen) == self._rank(lowest):
            chosen = lowest
        lowest.turn = chosen.turn
        return self._claim(chosen, lease)

    def _rank(self, row):
        """The owner's jobs of a trashed image have a low priority."""
        is_set_aside = row.job.upload.is_trashed and not row.job.account.is_linked
        return list(Priority).index(Priority.LOW if is_set_aside else row.job.priority)

    async def next_accounts(self):
        soon = sorted((row.turn, row.job.account) for row in self._db.waiting()[:NEXT_TURNS])
        return list(dict.fromkeys(account for _, account in soon))

    def _claim(self, row: Row, lease: timedelta) -> Job:
        if row.job.rendition.status is ImageStatus.PROCESSING:
            self._db.count_crash(row)
        row.queued_at = None
        fence = row.job.fence + 1
        attempts = row.job.rendition.attempts + 1
        return self._db.update(row, lease, status=ImageStatus.PROCESSING, fence=fence, attempts=attempts)

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        row = self._db.fenced(job_id, fence)
        if row is None:
            return False
        row.due = self._db.clock() + lease
        return True

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        row = self._db.fenced(job_id, fence)
        if row is None:
            return None
        kept = None if row.job.is_check else result
        self._db.update(row, None, status=ImageStatus.COMPLETED, result=kept, completed_at=self._db.clock())
        affected = self._keep_placeholder(row.job, result) if result.color else []
        return self._ended(row, affected)

    async def complete_batch(self, batch):
        return {each.job_id: ended for each in batch if (ended := await FakeJobStore.complete(self, *each))}

    def _keep_placeholder(self, job, result):
        is_whole = job.rendition.is_first or shows_whole_picture(job.upload, parse(job.rendition.processing), result)
        is_taken = self._db.lend(job.image_id, result, is_whole=is_whole, is_own=job.rendition.is_first)
        return [self._db.whole(job.image_id)] if is_taken and not job.rendition.is_first else []

    def _ended(self, row, affected):
        if row.job.upload.replaces:
            changed = self._end_replacement(row.job.image_id)
            affected = affected + [image for image in changed if image.deleted or image.id != row.job.image_id]
        return EndedJob(row.job, affected)

    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        return [queued for each in claimed if (queued := self._release(each.id, each.fence, due_in, error))]

    def _release(self, job_id, fence, due_in, error) -> Job | None:
        row = self._db.fenced(job_id, fence)
        if row is None or row.job.rendition.status is not ImageStatus.PROCESSING:
            return None
        row.queued_at = None
        if error:
            self._db.remember(row, error)
            row.job = replace(row.job, crashes=0)
        return self._db.update(row, due_in, status=ImageStatus.QUEUED, attempts=row.job.rendition.attempts - 1)

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        row = self._db.fenced(job_id, fence)
        if row is None:
            return None
        self._db.remember(row, error)
        outage &= row.job.rendition.status is ImageStatus.PROCESSING
        row.job = replace(row.job, outages=row.job.outages + outage, crashes=0)
        row.queued_at = None
        return self._db.queue(row, due_in)

    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        row = self._db.fenced(job_id, fence)
        if row is None:
            return None
        if error is not None:
            self._db.remember(row, Cause(DelayCode.ATTEMPT_FAILED, error))
        self._db.mark_failed(row, due_in, failure)
        return self._ended(row, [])

    async def finish(self, job_id: UUID, fence: int) -> None:
        row = self._db.seen(job_id)
        if row and row.job.rendition.status.is_final and row.job.fence == fence:
            row.due = None

    async def cancel(self, *job_ids):
        rows = [row for row in map(self._db.seen, job_ids) if row and _is_cancellable(row, self._db.clock())]
        return [self._db.mark_failed(row, None, CANCELLATION) for row in rows]

    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        return [job for job_id in job_ids if (job := self._db.retry(job_id))]


def _is_pausing(row, now):
    return row.job.rendition.status is ImageStatus.QUEUED and row.queued_at is None and row.due > now


def _is_cancellable(row, now):
    job = row.job
    is_owners = job.rendition.asked_by is AskedBy.NAME or (
        job.rendition.asked_by is AskedBy.UPLOAD and not job.upload.copy
    )
    return (
        is_owners
        and not job.rendition.status.is_final
        and (job.rendition.status is not ImageStatus.PROCESSING or row.due <= now)
    )


class FakeDispatchStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def mark_queued(self, job_id: UUID, fence: int, due_in: timedelta) -> Job | None:
        row = self._db.fenced(job_id, fence)
        if row is None or row.job.rendition.status is ImageStatus.PROCESSING:
            return None
        others = [] if row.job.is_quarantined else self._db.others_waiting(row.job)
        others = [other for other in others if other.job.message_group == row.job.message_group]
        for each in (row, *(other for other in others if other.job.rendition.status is not ImageStatus.PROCESSING)):
            if not each.is_waiting:
                each.turn = self._db.new_turn(row) if each is row else None
            self._db.queue(each, due_in)
            each.queued_at = self._db.clock()
        return row.job

    async def mark_published(self, image_id, due_in):
        for row in self._db.rows_of(image_id):
            if row.job.rendition.status is ImageStatus.UPLOADED and row.job.rendition.asked_by is AskedBy.UPLOAD:
                self._db.queue(row, due_in)
                row.queued_at = self._db.clock()

    async def take_due(self, limit: int, hold: timedelta, *, after_owner: str | None = None) -> list[Job]:
        rows = [row for row in self._db.rows.values() if row.due and self._db.is_due(row)]
        if after_owner is not None:
            owner = min((row.job.owner for row in rows if row.job.owner > after_owner), default=None)
            rows = [row for row in rows if row.job.owner == owner]
        due = sorted((row.due, row.job.id) for row in rows)
        taken = [self._db.rows[image_id] for _, image_id in due[:limit]]
        due_again = self._db.clock() + hold
        for row in taken:
            row.turn = row.turn if row.is_waiting else None
            if row.job.rendition.status is ImageStatus.PROCESSING:
                self._db.count_crash(row)
                self._db.queue(row, hold)
            row.due = due_again
            row.queued_at = due_again
        return sorted((row.job for row in taken), key=lambda image: image.id)

    async def take_waiting(self, waited, due_in, limit):
        now = self._db.clock()
        late = [row for row in self._db.waiting()[:limit] if row.waits_with_message and row.queued_at <= now - waited]
        for row in late:
            row.due = now + due_in
            row.queued_at = now
        return sorted((row.job for row in late), key=lambda job: job.id)

    async def make_stranded_due(self, limit):
        now = self._db.clock()
        with_turn = {row.job.image_id for row in self._db.waiting()}
        for row in self._db.rows.values():
            if row.waits_with_message and row.due <= now and row.job.image_id not in with_turn:
                row.due = now
                row.queued_at = None

    async def end_outage_pauses(self, longer_than, limit):
        now = self._db.clock()
        rows = [row for row in self._db.rows.values() if row.job.rendition.status is ImageStatus.QUEUED]
        rows = [row for row in rows if row.queued_at is None and row.due > now + longer_than and row.job.last_error]
        rows = [row for row in rows if row.job.cause_code is DelayCode.OUTAGE][:limit]
        for row in rows:
            row.job = row.job.changed(
                attempts=row.job.rendition.attempts - 1,
                outages=row.job.outages - 1,
                version=row.job.rendition.version + 1,
            )
            row.due = now
        return len(rows)

    async def end_pauses(self, *job_ids):
        rows = [row for row in map(self._db.seen, job_ids) if row and _is_pausing(row, self._db.clock())]
        for row in rows:
            row.job, row.due = row.job.changed(version=row.job.rendition.version + 1), self._db.clock()
        return [row.job for row in rows]

    async def waiting_for_others(self, image_id):
        jobs = [row.job for row in self._db.rows.values() if _is_pausing(row, self._db.clock())]
        return [job.id for job in jobs if job.image_id == image_id and job.cause_code is DelayCode.OTHER_RENDITION]

    async def make_all_due(self) -> int:
        unfinished = [row for row in self._db.rows.values() if row.due and not row.waits_with_message]
        for row in unfinished:
            row.due = self._db.clock()
            row.queued_at = None
        for each in self._db.deletions.values():
            each.due = self._db.clock()
        return len(unfinished) + len(self._db.deletions)


class FakeTicketStore:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def add_ticket(self, ticket, max_stored_bytes=None):
        if ticket.is_direct:
            own = [each for each in self._db.tickets.values() if each.owner == ticket.owner and each.is_direct]
            announced = sum(each.max_bytes for each in own if not each.is_used_up and not self._db.has_ended(each))
            await self._db.check_quota(ticket.owner, announced + ticket.max_bytes, max_stored_bytes)
        if max_stored_bytes is not None:
            self._make_room(ticket, max_stored_bytes)
        self._db.tickets[ticket.id] = ticket

    def _make_room(self, ticket, max_stored_bytes):
        own = [each for each in self._db.tickets.values() if each.owner == ticket.owner]
        old = []
        if not _usage(own).has_free_space_for(ticket, max_stored_bytes):
            old = [each for each in own if self._db.has_ended(each)]
            _usage([each for each in own if each not in old]).check_free_space_for(ticket, max_stored_bytes)
        elif _usage(own).is_crowded:
            old = [
                each
                for each in own
                if each.expires_at <= self._db.clock() - LATE_UPLOADS and not (each.is_direct and each.is_used_up)
            ]
        for each in old:
            del self._db.tickets[each.id]

    async def ticket(self, ticket_id):
        return self._db.with_key_state(self._db.tickets.get(ticket_id))

    async def ticket_with(self, secret_hash):
        found = next((each for each in self._db.tickets.values() if each.secret_hash == secret_hash), None)
        return self._db.with_key_state(found)

    async def open_tickets_of(self, key):
        own = [each for each in self._db.tickets.values() if each.key_hash == key.secret_hash]
        unexpired = [each for each in own if each.expires_at > self._db.clock()]
        return sorted(each.id for each in unexpired if not (each.is_direct and each.is_used_up))

    async def delete_ticket(self, ticket_id):
        if ticket := self._db.tickets.get(ticket_id):
            end = min(ticket.expires_at, self._db.clock())
            self._db.tickets[ticket_id] = replace(ticket, is_deleted=True, expires_at=end)

    async def reserve_upload(self, ticket_id, image_id, filename):
        self._db.use_ticket(ticket_id, image_id, filename)

    async def release_upload(self, ticket_id, image_id):
        self._db.tickets[ticket_id] = self._db.tickets[ticket_id].without(image_id)

    async def forget_tickets(self, keep_for, limit):
        old = [each.id for each in self._db.tickets.values() if each.expires_at <= self._db.clock() - keep_for]
        return len([self._db.tickets.pop(each) for each in old[:limit]])


class FakeUpkeep:
    def __init__(self, database: FakeDatabase) -> None:
        self._db = database

    async def scan(self, after: UUID | None, limit: int) -> Sequence[Entry]:
        images = self._db.uploads.values()
        entries = {each.upload.id: Entry(upload=each.upload, job=None, created_at=each.created_at) for each in images}
        entries |= {each: Entry.of(row.job) for each, row in self._db.rows.items()}
        return [entries[each] for each in sorted(entries) if after is None or each > after][:limit]

    async def scan_deletions(self, after, limit):
        return sorted(each for each in self._db.deletions if after is None or each > after)[:limit]

    async def scan_variants(self, after, limit):
        return sorted(each for each in self._db.variants if after is None or each > after)[:limit]

    async def pinned(self, image_ids):
        return {each for each in image_ids if each in self._db.uploads and self._db.is_pinned(each)}

    async def known_images(self, image_ids):
        return {each for each in image_ids if each in self._db.uploads}

    async def deleted_images(self, image_ids):
        return self._db.deleted_ids & set(image_ids)

    async def trashed_before(self, before, limit):
        trashed = sorted((each.trashed_at, each.id) for each in self._db.uploads_of(None) if each.is_trashed)
        return [image_id for at, image_id in trashed if at < before][:limit]

    async def purge(self, image_id, before):
        is_old = image_id in await FakeUpkeep.trashed_before(self, before, None)
        return self._db.delete(image_id, timedelta(0)) if is_old else None

    async def forget_expired_keys(self, limit: int) -> int:
        expired = [name for name, key in self._db.keys.items() if self._db.clock() - key.at >= KEY_LIFE][:limit]
        for name in expired:
            del self._db.keys[name]
        return len(expired)

    async def forget_deliveries(self, keep_for: timedelta, limit: int) -> int:
        return 0

    async def remove_upgrade_copies(self, before):
        return []

    async def claim_chore(self, name: str, every: timedelta) -> bool:
        if name in self._db.chores and self._db.clock() < self._db.chores[name] <= self._db.clock() + 2 * every:
            return False
        self._db.chores[name] = self._db.clock() + every
        return True

    async def retention_clock(self):
        return self._db.last_retention

    async def set_retention_clock(self, clock):
        self._db.last_retention = clock

    async def estimated_rows(self):
        return len(self._db.rows.keys() | self._db.uploads.keys()) + len(self._db.variants)

    async def database_id(self):
        return self._db.id

    async def record_place(self):
        """Does nothing, as on SQLite."""

    async def record_claim(self, token):
        self._db.chores[f"claim {token.hex()}"] = self._db.clock()

    async def has_claim(self, token):
        return f"claim {token.hex()}" in self._db.chores

    async def was_transferred(self):
        return any(name.startswith("transferred ") for name in self._db.chores)

    async def due_work(self):
        is_due = self._db.due_deletions() or any(row.due and self._db.is_due(row) for row in self._db.rows.values())
        return {kind for kind, found in ((DueWork.JOBS, is_due), (DueWork.WAITING, self._db.waiting())) if found}

    async def probe_standby(self, seconds):
        return None

    async def databases_with_changed_collation(self):
        return []

    async def has_search_index(self):
        return True

    async def connection_usage(self):
        return None

    async def backlog(self) -> Backlog:
        waiting = [row for row in self._db.rows.values() if not row.job.rendition.status.is_final]
        now = self._db.clock()
        unfinished = [status for status in ImageStatus if not status.is_final]

        def oldest(status: ImageStatus) -> float:
            ages = ((now - row.job.created_at).total_seconds() for row in waiting if row.job.rendition.status is status)
            return max(0.0, *ages, 0.0)

        due = [row.due for row in self._db.rows.values() if row.due and self._db.is_due(row)]
        return Backlog(
            images={status: sum(row.job.rendition.status is status for row in waiting) for status in unfinished},
            oldest_seconds={status: oldest(status) for status in unfinished},
            overdue_seconds=(now - min(due)).total_seconds() if due else 0.0,
            claimable=sum(map(self._db.may_be_claimed, waiting)),
        )

    async def now(self) -> datetime:
        return self._db.clock()


def _usage(tickets):
    return TicketUsage(len(tickets), sum(len(each.terms) for each in tickets))


class FakeAccountStore:
    """No account is being erased.

    The tests of accounts use SQL.
    """

    async def erasures(self):
        return {}

    async def check_writer(self):
        pass

    async def forget_erasures(self, keep_for):
        pass


class NoQuotas:
    """No account has its own.

    The tests of that use SQL.
    """

    async def quota_of(self, account, default):
        return default

    async def preload_quotas(self):
        pass


class FakeRemakeStore:
    """Only changes names, and frees pictures.

    Remakes need a real database: see remakes.py.
    """

    def __init__(self, database: FakeDatabase) -> None:
        self._db = database
        self._retired = {}

    async def edit(self, image_id, decide, due_in=timedelta(0), quota=None):
        if quota is not None and (trial := self._db.decided(image_id, decide)) and trial.more_bytes > 0:
            await self._db.check_quota(trial.upload.owner, trial.more_bytes, quota)
        if edit := self._db.apply(image_id, decide):
            self._retired |= {result.key: (image_id, edit.now) for result in edit.retired}
        return edit

    async def retired(self, keys):
        return self._retired.keys() & set(keys)

    async def retired_of(self, image_id):
        return [key for key, (of_image, _) in self._retired.items() if of_image == image_id]

    async def retired_for(self, age, limit):
        return [key for key, (_, at) in self._retired.items() if at <= self._db.clock() - age][:limit]

    async def forget_retired(self, keys):
        for key in keys:
            self._retired.pop(key, None)


class FakeStores(AllStores):
    def __init__(self, database: FakeDatabase | None = None) -> None:
        database = database or FakeDatabase()
        super().__init__(
            database,
            images=FakeImageStore(database),
            renditions=FakeRenditionStore(database),
            remakes=FakeRemakeStore(database),
            variants=FakeVariantStore(database),
            keys=FakeKeyStore(database),
            hidden_files=FakeHiddenFileStore(database),
            paths=FakePathStore(database),
            catalog=FakeCatalog(database),
            jobs=FakeJobStore(database),
            dispatch=FakeDispatchStore(database),
            tickets=FakeTicketStore(database),
            upkeep=FakeUpkeep(database),
            accounts=FakeAccountStore(),
            quotas=NoQuotas(),
            reports=FakeReportStore(),
            audit=FakeAuditLog(),
            names=FakeNameStore(),
            api_keys=database.api_keys,
        )
