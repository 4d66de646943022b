"""The queries for image keys, and the steps by which a key passes from one image to another.

A key is the name that an owner gives to an image. Its *holder* is the image that has it now. A *replacement* is an
image that waits for the key, which it names in `wanted_key`. This module guarantees:

- A key has one holder at most, and passes on in one transaction, so that readers never find it missing in between.
- A replacement gets the key only once it has completed. Of two uploads, the one that was accepted later keeps it.
- When a key passes on, the same transaction writes the event that tells caches to forget its picture.

locks.py has the order of locks.
"""

from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple, cast
from uuid import UUID

from sqlalchemy import Text, Update, bindparam, func, or_, select, union, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import first_as, first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.events.log import write_invalidation
from common.adapters.sql.images.changing.holds import cover_versions
from common.adapters.sql.images.conversions import (
    label_columns,
    placeholder_columns,
    result_columns,
    to_joined_job,
    to_upload,
)
from common.adapters.sql.images.hiding.hidden_files import find_hidden_file
from common.adapters.sql.images.joins import of_image
from common.adapters.sql.images.joint_status import joint_status_is
from common.adapters.sql.images.keys.closed_files import remember_closed
from common.adapters.sql.images.keys.earlier_versions import read_versions, trash_all_versions
from common.adapters.sql.images.keys.version_closing import close_versions, share_closing
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY, is_owned_by, trashed_with
from common.adapters.sql.images.locks import lock_key, locking
from common.adapters.sql.images.pictures.focus_followers import queue_followers
from common.adapters.sql.images.rows import changed_image, discard, locked_image, read_image, read_images, selecting_job
from common.adapters.sql.images.tables import IMAGES, IN_TRASH, IS_COPY, RENDITIONS
from common.adapters.sql.sources.findings import record_finding, this_moment
from common.adapters.sql.sources.pins import IS_PINNED, is_in_use, is_pinned
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.images import image_keys
from common.domain.images.focus_followers import Room, must_follow
from common.domain.images.image import Image, Upload
from common.domain.images.key_request import KeyRequest
from common.domain.images.key_state import Awaits, Holds, Superseded, key_fields
from common.domain.images.labels import Labels
from common.domain.images.rendition import AskedBy, ImageStatus, Result
from common.domain.jobs.completion import EndedJob
from common.domain.jobs.job import Job
from common.domain.sources.fetch import Finding
from common.domain.visibility.uncovering import hides_more_of_same_file
from common.domain.wrong_clock import is_far_ahead
from common.ports.store_slots import SlottedStore, changes, reads

_C = IMAGES.c
_R = RENDITIONS.c
# The jobs whose end can't pass a key on: all but those that a replacement's upload asked for.
IS_PLAIN = ~_R.is_check & or_(_R.asked_by != AskedBy.UPLOAD, of_image(_C.replaces).is_(None))

_LOCKING_HOLDER = locking(
    select(_C.id).where(_C.key == bindparam("of_key"), _C.owner == bindparam("of_owner"), ~_C.deleted)
)
# Rows from before revision 0021 have no `accepted_at`.
_ACCEPTED_AT = func.coalesce(_C.accepted_at, _C.created_at)


class _Acceptance(NamedTuple):
    """When an image was accepted, in a form that sorts correctly even after the clock was set back.

    A time far in the future was written before the clock was corrected, so it sorts before all others.
    """

    is_after_correction: bool
    time: datetime


class ImageKeyStore(SlottedStore):
    """Finds images by their keys. common/domain/images/image_keys.py decides which image gets a key."""

    def __init__(self, database: Database) -> None:
        self._db = database

    @reads
    async def by_key(self, owner: str, key: str) -> Upload | None:
        """Returns the owner's image with this key, without reading its renditions."""
        row = first_or_none(await self._db.rows(self._select_holder, {"of_owner": owner, "of_key": key}))
        return None if row is None else to_upload(row)

    @reads
    async def versions(
        self, owner: str, key: str, limit: int, *, trashed: bool, with_held: bool = True
    ) -> list[Upload]:
        """Returns up to `limit` of the owner's uploads that have lost this key or wait for it, the newest first.

        With `trashed`, also those in the trash, and those that had the key when they were trashed.
        """
        # Each kind of version has a partial index, which the database only uses if the owner is checked afterwards.
        kinds = [
            select(_C.id).where(HAS_FORMER_KEY, _C.former_key == key),
            select(_C.id).where(WANTS_KEY, _C.wanted_key == key),
        ]
        if trashed:
            kinds.append(select(_C.id).where(IN_TRASH, _C.trashed_key == key))
        ids = union(*kinds).subquery()

        query = select(IMAGES).join_from(ids, IMAGES, _C.id == ids.c.id).where(is_owned_by(owner), ~IS_COPY)
        if not trashed:
            query = query.where(_C.trashed_at.is_(None))
        if not with_held:
            query = query.where(~_C.hold)
        result = await self._db.scan(query.order_by(ids.c.id.desc()).limit(limit))
        return [to_upload(row) for row in result.mappings()]

    @reads
    async def trashed_with(self, image_id: UUID) -> list[Image]:
        """Returns the earlier versions that are in the trash because this image was trashed or deleted."""
        async with self._db.connected() as connection:
            image_ids = await connection.scalars(trashed_with(image_id).with_only_columns(_C.id))
            return await read_images(connection, image_ids.all())

    @reads
    async def earlier_versions(self, image: Image) -> list[Upload]:
        """Returns the uploads that are earlier versions of this image, also those in the trash, the oldest first."""
        async with self._db.connected() as connection:
            return await read_versions(self._db, connection, image)

    @reads
    async def waiting_uploads(self, owner: str, key: str) -> list[Upload]:
        """Returns the owner's uploads that are to replace the image with this key, also those that have failed."""
        query = select(IMAGES).where(WANTS_KEY, _C.wanted_key == key, is_owned_by(owner), ~IS_COPY)
        result = await self._db.execute(query)
        return [to_upload(row) for row in result.mappings()]

    @reads
    async def waiting_copies(self, owner: str, key: str) -> list[Upload]:
        """Returns the owner's copies that take this key once a worker has decoded them."""
        query = select(IMAGES).where(WANTS_KEY, _C.wanted_key == key, is_owned_by(owner), IS_COPY)
        result = await self._db.execute(query)
        return [to_upload(row) for row in result.mappings()]

    @changes
    async def mark_linked(self, image_id: UUID) -> bool:
        """Records that a link to a copy was issued, or that the copy is a watermark.

        Returns False if the image is gone.
        """
        async with self._db.transaction() as connection:
            if await connection.scalar(locking(select(_C.id).where(_C.id == image_id, ~_C.deleted))) is None:
                return False
            await connection.execute(self._db.insert(LINKED_COPIES).values(image_id=image_id).on_conflict_do_nothing())
        return True

    @reads
    async def is_pinned(self, image_id: UUID) -> bool:
        """Returns whether `discard_copy` would keep this copy."""
        result = await self._db.execute(select(_C.id).where(_C.id == image_id, ~_C.deleted, IS_PINNED))
        return result.scalar() is not None

    @changes
    async def discard_copy(self, image_id: UUID) -> Image | None:
        """Marks a copy as deleted, due now, and returns it.

        Returns None if the image is gone, or isn't a copy.

        A copy with tags, metadata, a focus, a named rendition, or a link that was issued or served is only retired.
        A concurrent call that pins it either keeps the copy or finds no image.
        """
        is_copy = (_C.id == image_id) & IS_COPY
        async with self._db.transaction() as connection:
            copy = await locked_image(connection, is_copy)
            if copy is None:
                return None
            return await withdraw_copy(self._db, connection, copy)

    @cached_property
    def _select_holder(self) -> PreparedStatement:
        key = bindparam("of_key", type_=Text)
        owner = bindparam("of_owner", type_=Text)
        return self._db.prepared(select(IMAGES).where(_C.key == key, _C.owner == owner, ~_C.deleted))


async def end_replacement_job(
    db: Database, job_id: UUID, ending: Update, parameters: dict[str, Any], result: Result | None = None
) -> EndedJob | None:
    """Ends a job that a replacement's upload asked for.

    `ending` is the UPDATE that ends the job. If that was the last one, the same transaction decides about the key.
    `result` is that of a job that completes. Of a check's result, the image keeps only the placeholder.

    Returns None for any other job, or if `ending` changes nothing because the worker has lost its claim.
    """
    found = (await db.execute(select(_R.image_id, _R.is_check).where(_R.id == job_id, ~IS_PLAIN))).one_or_none()
    if found is None:
        return None
    image_id = found.image_id
    if result and not found.is_check:
        ending = ending.values(result_columns(result))

    async with db.transaction() as connection:
        await _lock_replacement(db, connection, image_id)
        if (await connection.execute(ending.returning(_R.id), parameters)).first() is None:
            return None
        if result and found.is_check:
            # The check's new version covers this change.
            placeholder = placeholder_columns(result.color, result.thumbhash, is_final=True)
            await connection.execute(update(IMAGES).where(_C.id == image_id).values(placeholder))
        ended = cast(Job, await _read_job(db, connection, job_id))
        changed = await _end_replacement(db, connection, image_id)
        if changed:
            # A copy that didn't get its key may be deleted by now.
            ended = await _read_job(db, connection, job_id) or ended
    return EndedJob(ended, [image for image in changed if image.deleted or image.id != image_id])


async def finish_replacements(db: Database) -> None:
    """Decides about the key of each replacement whose jobs have ended without that, in a transaction each.

    Only workers from before revision 0021 left such replacements, so only an upgrade calls this.
    """
    is_failed_copy = IS_COPY & joint_status_is(ImageStatus.FAILED)
    ended = select(_C.id).where(WANTS_KEY, or_(joint_status_is(ImageStatus.COMPLETED), is_failed_copy))
    for image_id in (await db.execute(ended.order_by(_C.id))).scalars():
        async with db.transaction() as connection:
            await _lock_replacement(db, connection, image_id)
            await _end_replacement(db, connection, image_id)


async def lock_holder(db: Database, connection: AsyncConnection, owner: str, key: str | None) -> Image | None:
    """Returns the owner's image that has the key.

    Nobody takes or frees that key until the transaction ends.
    """
    if key is None:
        return None
    await lock_key(db, connection, owner, key)
    holder_id = await connection.scalar(_LOCKING_HOLDER, {"of_owner": owner, "of_key": key})
    return None if holder_id is None else await read_image(connection, holder_id)


async def withdraw_copy(db: Database, connection: AsyncConnection, copy: Image) -> Image:
    """Deletes a locked copy, or only retires it if it is pinned: if its owner has added labels, renditions or links.

    Returns it as it is afterwards.
    """
    if not await is_pinned(connection, copy.id):
        return await discard(db, connection, copy.id)
    return await retire_copy(db, connection, copy)


async def retire_copy(db: Database, connection: AsyncConnection, copy: Image) -> Image:
    """Retires a locked copy, and returns it as it is afterwards."""
    retiring = update(IMAGES).where(_C.id == copy.id, ~_C.copy_is_hidden)
    if (await connection.execute(retiring.values(copy_validator=None, copy_is_hidden=True).returning(_C.id))).first():
        await write_invalidation(db, connection, copy.owner, copy.id, [copy.key])
    return await read_image(connection, copy.id) or copy


async def waiting_upload(connection: AsyncConnection, owner: str, key: str | None) -> Image | None:
    """Returns the newest upload that wants the key and hasn't failed.

    Call `lock_holder` first.
    """
    wants_it = (WANTS_KEY, _C.wanted_key == key, _C.owner == owner, ~IS_COPY)
    newest = select(_C.id).where(*wants_it, ~joint_status_is(ImageStatus.FAILED)).order_by(_C.id.desc()).limit(1)
    image_id = await connection.scalar(newest)
    return None if image_id is None else await read_image(connection, image_id)


async def lock_waiting_version(connection: AsyncConnection, image: Image, holder: Image) -> Image | None:
    """Returns the upload of the image's file that was accepted last, and may still take the holder's key.

    Call `lock_holder` first.
    """
    wants_it = (WANTS_KEY, _C.wanted_key == image.key, is_owned_by(image.owner), ~IS_COPY)
    query = select(_C.id).where(*wants_it, _C.sha256 == image.sha256)
    if not holder.is_copy:
        holder_accepted = select(_ACCEPTED_AT).where(_C.id == holder.id).correlate(None).scalar_subquery()
        query = query.where(holder_accepted <= _ACCEPTED_AT)
    image_ids = await connection.scalars(locking(query.order_by(_ACCEPTED_AT.desc())))
    waiting = await read_images(connection, image_ids.all())
    return next((each for each in waiting if each.status is not ImageStatus.FAILED), None)


async def confirm_stored(db: Database, connection: AsyncConnection, request: KeyRequest, stored: Image) -> Image:
    """Applies an upload to the locked image that it repeats, and returns that image.

    If the upload was to replace it, it gets the upload's labels, and counts as accepted now. Otherwise an older
    replacement that is still being processed would take the key from it.
    """
    if not request.confirms(stored):
        return stored
    accepted = {"accepted_at": this_moment(db)}
    relabelled = request.relabelled(stored)
    if relabelled is None:
        await connection.execute(update(IMAGES).where(_C.id == stored.id).values(accepted))
        return stored
    await share_closing(db, connection, relabelled, stored)
    if relabelled.is_less_public(stored):
        await write_invalidation(db, connection, stored.owner, stored.id, [stored.key])
    return await changed_image(db, connection, stored.id, accepted | label_columns(relabelled))


async def withdraw_failed(
    db: Database, connection: AsyncConnection, owner: str, key: str, arriving_id: UUID | None = None
) -> list[Image]:
    """Turns the failed uploads that want a locked key into earlier versions, and returns them.

    Otherwise a retry could publish them later. An upload may fail while the key is free, so whoever takes a free key
    calls this too. `arriving_id` is the image that takes it: that image and its own replacements are left alone.
    """
    waiting = await _lock_waiting(connection, owner, key)
    failed = [each for each in waiting if each.status is ImageStatus.FAILED]
    if arriving_id:
        failed = [each for each in failed if arriving_id not in (each.id, each.replaces)]
    return [await leave_without_key(db, connection, each, heir=None) for each in failed]


async def withdraw_losers(db: Database, connection: AsyncConnection, holder: Image, key: str) -> list[Image]:
    """Turns the uploads that want a locked key, but can't win it from its holder, into earlier versions.

    They have failed, or were accepted before the holder. Otherwise they could take the key once the holder has left it.
    Returns them.
    """
    withdrawn = []
    for each in await _lock_waiting(connection, holder.owner, key):
        accepted = await _rank_rivals(db, connection, each, holder)
        if each.status is ImageStatus.FAILED or accepted[each.id] <= accepted[holder.id]:
            withdrawn.append(await leave_without_key(db, connection, each, heir=None))
    return withdrawn


async def _lock_waiting(connection: AsyncConnection, owner: str, key: str) -> list[Image]:
    wants_it = (WANTS_KEY, _C.wanted_key == key, is_owned_by(owner), ~IS_COPY)
    image_ids = await connection.scalars(locking(select(_C.id).where(*wants_it)))
    return await read_images(connection, image_ids.all())


async def give_way(db: Database, connection: AsyncConnection, holder: Image, heir: Image) -> list[Image]:
    """Takes the key from its locked holder, for the heir. Returns the images that have changed, the holder first.

    If the heir hides more of the same file, the earlier versions go to the trash, because their links would show that.
    """
    changed = {holder.id: await leave_without_key(db, connection, holder, heir)}
    if hides_more_of_same_file(heir, holder):
        trashed = await trash_all_versions(db, connection, heir, cast(str, holder.key))
        changed |= {each.id: each for each in await read_images(connection, [each.id for each in trashed])}
    return list(changed.values())


async def allow_uncovering(connection: AsyncConnection, image_id: UUID) -> None:
    """Lets a new replacement take its key whatever the holder hides."""
    await connection.execute(update(IMAGES).where(_C.id == image_id).values(may_uncover=True))


async def leave_without_key(db: Database, connection: AsyncConnection, image: Image, heir: Upload | None) -> Image:
    """Keeps a locked holder or replacement as an earlier version, or deletes it if it is a copy that nobody will miss.

    `heir` is the image that has the key afterwards, if any. No earlier version stays more public than it.
    """
    has_renditions_or_links = await is_in_use(connection, image.id)
    if not image_keys.stays_without_key(image, heir, is_in_use=has_renditions_or_links):
        return await discard(db, connection, image.id)
    if image.key:
        await remember_closed(db, connection, [image], is_trashing=False)
        await write_invalidation(db, connection, image.owner, image.id, [image.key])
    key = cast(str, image.key_state.key)
    version = await changed_image(db, connection, image.id, key_fields(Superseded(key)))
    if heir is None or not heir.is_less_public(Labels()):
        return version
    await close_versions(db, connection, image.owner, key, heir)
    return await read_image(connection, image.id) or version


async def _lock_replacement(db: Database, connection: AsyncConnection, image_id: UUID) -> None:
    """Locks the key that an image waits for, and then the image."""
    wanted = (await connection.execute(select(_C.owner, _C.wanted_key).where(_C.id == image_id))).one_or_none()
    if wanted is not None and wanted.wanted_key is not None:
        await lock_key(db, connection, wanted.owner, wanted.wanted_key)
    await connection.execute(locking(select(_C.id).where(_C.id == image_id)))


async def _end_replacement(db: Database, connection: AsyncConnection, image_id: UUID) -> list[Image]:
    """Gives a locked replacement its key, or refuses it, if all of its jobs have ended.

    Returns the images that have changed, the former holder first.
    """
    image = await read_image(connection, image_id)
    if image is None or not isinstance(image.key_state, Awaits) or not image.status.is_final:
        return []
    if image.status is ImageStatus.FAILED:
        # A copy gives up. An upload goes on waiting for the key, because it may be retried.
        return [await leave_without_key(db, connection, image, heir=None)] if image.copy else []

    key = image.key_state.key
    holder = await lock_holder(db, connection, image.owner, key)
    if await _contest_key(db, connection, image, holder):
        changed = await _pass_key(db, connection, key, image, holder)
        holder = changed[-1]
    else:
        changed = [await leave_without_key(db, connection, image, heir=holder)]
    covered = await cover_versions(db, connection, holder) if holder else []
    return list({each.id: each for each in [*changed, *covered]}.values())


async def _contest_key(db: Database, connection: AsyncConnection, image: Image, holder: Image | None) -> bool:
    """Returns whether a completed replacement wins the key.

    It also records what the replacement has shown: what a copy's origin has, or that the holder's bytes are current.
    """
    if image.copy:
        # A copy is out of date after a purge, or if something newer is known about its origin.
        if image.copy.purged_at:
            return False
        if not await record_finding(db, connection, Finding.of_copy(image)):
            return False

    # The file may have been hidden while the image waited.
    if await find_hidden_file(connection, image, holder.id if holder else None):
        return False

    accepted = await _rank_rivals(db, connection, image, holder)
    # A retry must not publish a picture under a key from which the owner has removed one meanwhile.
    if image_keys.has_lost_target(image, holder, list(accepted)) and await _was_retried(connection, image.id):
        return False
    if holder is None:
        return True

    is_later = accepted[image.id] > accepted[holder.id]
    may_uncover = bool(await connection.scalar(select(_C.may_uncover).where(_C.id == image.id)))
    if image_keys.takes_key(image, holder, is_later=is_later, may_uncover=may_uncover):
        return True
    if is_later and image_keys.has_same_file(image, holder):
        # The holder has the same bytes, so it stays, and counts as accepted when the replacement was.
        await connection.execute(update(IMAGES).where(_C.id == holder.id).values(accepted_at=accepted[image.id].time))
    return False


async def _pass_key(
    db: Database, connection: AsyncConnection, key: str, image: Image, holder: Image | None
) -> list[Image]:
    """Gives the image the key, and the holder's labels where it has none. Returns the changed images, itself last."""
    heir = image_keys.with_labels(image, holder)
    changed = []
    if holder is not None:
        changed = await give_way(db, connection, holder, heir)
    else:
        # The holder has gone meanwhile, so caches may remember a 404 for this key.
        await write_invalidation(db, connection, image.owner, image.id, [key])
        if not image.is_copy:
            changed += await withdraw_failed(db, connection, image.owner, key)

    stored = await changed_image(db, connection, image.id, key_fields(Holds(key)) | label_columns(heir))
    if must_follow(image, stored):
        stored = (await queue_followers(db, connection, image.id, Room())).image
    return [*changed, stored]


async def _rank_rivals(
    db: Database, connection: AsyncConnection, image: Image, holder: Image | None
) -> dict[UUID, _Acceptance]:
    """Returns when the image, the holder and the images that these were to replace were accepted, earliest first."""
    query = select(_C.id, _ACCEPTED_AT, this_moment(db)).where(_C.id.in_(image_keys.rival_ids(image, holder)))
    accepted = {
        rival_id: _Acceptance(is_after_correction=not is_far_ahead(time, now), time=time)
        for rival_id, time, now in await connection.execute(query)
    }
    if image.replaces in accepted and not accepted[image.id].is_after_correction:
        # The image that this one replaces came before it, and so before the clock's correction too.
        accepted[image.replaces] = accepted[image.replaces]._replace(is_after_correction=False)
    return dict(sorted(accepted.items(), key=lambda item: item[1]))


async def _was_retried(connection: AsyncConnection, image_id: UUID) -> bool:
    retried = select(_R.id).where(_R.image_id == image_id, _R.asked_by == AskedBy.UPLOAD, _R.is_retried)
    return (await connection.execute(retried)).first() is not None


async def _read_job(db: Database, connection: AsyncConnection, job_id: UUID) -> Job | None:
    rows = await connection.execute(selecting_job(is_postgres=db.is_postgres), {"job_id": job_id})
    return first_as(to_joined_job, rows.mappings())
