"""The steps of a change that concern only the image itself. Their statements are built once."""

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from sqlalchemy import ColumnElement, Integer, Text, TextClause, bindparam, delete, func, select, type_coerce, update

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.events.log import inserting_invalidation, invalidation_row
from common.adapters.sql.images.changing.trashed_work import setting_urgency
from common.adapters.sql.images.conversions import label_columns, to_images
from common.adapters.sql.images.hiding.hidden_files import FORBIDDING_ID, file_parameters
from common.adapters.sql.images.keys.closed_files import (
    FORGETTING_FILE,
    file_at,
    record_of_move,
    records_of_leaving,
    remembering,
)
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY, WENT_ALONG, is_owned_by
from common.adapters.sql.images.locks import LOCKING_KEYS, key_names, locking, selecting_keys
from common.adapters.sql.images.rows import selecting_image, telling_jobs
from common.adapters.sql.images.tables import IMAGES, KEYS, RENDITIONS
from common.adapters.sql.jobs.scheduler import URGENCY_IN_TRASH, USUAL_URGENCY
from common.adapters.sql.jobs.states import OF_IMAGE
from common.adapters.sql.sources.findings import this_moment
from common.domain.images import image_keys
from common.domain.images.image import Image
from common.domain.images.key_state import key_fields

_C = IMAGES.c
_OWNER = bindparam("of_owner", type_=Text)
_OLD_KEY = bindparam("old_key", type_=Text)
_NEW_KEY = bindparam("new_key", type_=Text)


def _count(*conditions: ColumnElement[bool] | TextClause) -> ColumnElement[int]:
    """Not EXISTS, for which PostgreSQL may read the table from its start."""
    return select(func.count()).select_from(IMAGES).where(*conditions).scalar_subquery()


def _own_columns(image: Image) -> dict[str, object]:
    """Returns what a change can set besides the labels."""
    return {"filename": image.filename, "replaces": image.replaces, **key_fields(image.key_state)}


_OTHERS = (
    _count(_C.key == _NEW_KEY, _C.owner == _OWNER, ~_C.deleted, _C.id != OF_IMAGE)
    + _count(WANTS_KEY, _C.wanted_key == _NEW_KEY, is_owned_by(_OWNER))
    + _count(WANTS_KEY, _C.wanted_key == _OLD_KEY, is_owned_by(_OWNER))
    + _count(HAS_FORMER_KEY, _C.former_key == _NEW_KEY, is_owned_by(_OWNER))
    + _count(HAS_FORMER_KEY, _C.former_key == _OLD_KEY, is_owned_by(_OWNER))
    + _count(WENT_ALONG, _C.trashed_with == OF_IMAGE)
)


class LockedImage(NamedTuple):
    """`now` is the database's time. `holds_keys`: the keys of the image and its versions are locked too."""

    image: Image
    now: datetime
    holds_keys: bool


class ChangeSteps:
    def __init__(self, db: Database) -> None:
        self._is_postgres = db.is_postgres
        is_it = _C.id == OF_IMAGE
        self._reading_keys = db.prepared(selecting_keys(is_it))
        self._locking_keys = db.prepared(LOCKING_KEYS)
        now = type_coerce(db.current_time(), UtcDateTime()).label("now")
        row = selecting_keys(is_it) if db.is_postgres else select(_C.owner).where(is_it)
        self._locking = db.prepared(locking(row.add_columns(now).where(~_C.deleted)))
        self._reading = db.prepared(selecting_image(is_postgres=db.is_postgres))
        others = type_coerce(_OTHERS, Integer).label("others")
        self._finding_others = db.prepared(select(others, FORBIDDING_ID.label("hidden_id")))

        is_its_job = RENDITIONS.c.image_id == OF_IMAGE
        self._freeing_idempotency_keys = db.prepared(delete(KEYS).where(KEYS.c.image_id == OF_IMAGE))
        self._setting_aside = db.prepared(setting_urgency(db, is_its_job, URGENCY_IN_TRASH))
        self._resuming = db.prepared(setting_urgency(db, is_its_job, USUAL_URGENCY))
        self._remembering_file = db.prepared(remembering(db))
        self._forgetting_file = db.prepared(FORGETTING_FILE)
        self._invalidating = db.prepared(inserting_invalidation(db))
        setting = update(IMAGES).where(is_it).values(version=_C.version + 1, updated_at=db.current_time())
        self._setting = db.prepared(setting)
        # A move wins over a replacement that was accepted before it. A restored image doesn't.
        self._moving = db.prepared(setting.values(accepted_at=this_moment(db)))
        self._telling_jobs = db.prepared(telling_jobs(db))

    def lock(
        self, image_id: UUID, owner: str | None, *, with_keys: bool, new_key: str | None = None
    ) -> Steps[LockedImage | None]:
        """Locks an image, but not its renditions. Returns None if the owner has no such image.

        `with_keys`: it first locks the keys of the image and its versions, and `new_key`. If the image gets another key
        between the two locks, `holds_keys` is false, and the caller has to begin a new transaction.
        """
        locked_keys = (yield from self._lock_keys(image_id, new_key)) if with_keys else set()
        return (yield from self.lock_image(image_id, owner, locked_keys))

    def lock_image(self, image_id: UUID, owner: str | None, locked_keys: set[str]) -> Steps[LockedImage | None]:
        """Does the second half of `lock`. `locked_keys` has the `key_names` that the transaction has locked."""
        of_image = {"of_image": image_id}
        rows = yield self._locking, of_image
        if not rows or owner not in (None, rows[0]["owner"]):
            return None
        [image] = to_images((yield self._reading, of_image))

        # SQLite has one writer at a time.
        holds_keys = not self._is_postgres or key_names(rows) <= locked_keys
        return LockedImage(image, rows[0]["now"], holds_keys)

    def concerns_others(self, image: Image, changed: Image) -> Steps[bool]:
        """Returns whether the change may concern a key's holder, a replacement, an earlier version or a hidden file.

        The keys must be locked.
        """
        if image_keys.may_have_given_up_key(image):
            return True
        keys = {"of_owner": image.owner, "old_key": image.own_key, "new_key": changed.key}
        [found] = yield self._finding_others, {"of_image": image.id} | keys | file_parameters(image, replaced_id=None)
        return found["others"] > 0 or found["hidden_id"] is not None

    def store(self, image: Image, changed: Image) -> Steps[Image]:
        """Writes the change of a locked image, and returns that as it is afterwards."""
        of_image = {"of_image": image.id}
        if changed.is_trashed and not image.is_trashed:
            yield self._freeing_idempotency_keys, of_image
            yield self._setting_aside, of_image
        if image.is_trashed and not changed.is_trashed:
            yield self._resuming, of_image
        yield from self._update_closed_files(image, changed)
        looks_different = (changed.key, changed.is_trashed, changed.focus) != (image.key, image.is_trashed, image.focus)
        if looks_different or changed.is_less_public(image):
            yield self._invalidating, invalidation_row(image.owner, image.id, [image.key, changed.key])

        before = _own_columns(image)
        values = {name: value for name, value in _own_columns(changed).items() if value != before[name]}
        is_move = changed.own_key != image.own_key
        yield self._moving if is_move else self._setting, of_image | values | label_columns(changed)
        yield self._telling_jobs, of_image
        [stored] = to_images((yield self._reading, of_image))
        return stored

    def _update_closed_files(self, image: Image, changed: Image) -> Steps[None]:
        """See closed_files.py."""
        is_trashing = changed.is_trashed and not image.is_trashed
        if changed.key == image.key and not is_trashing:
            return
        added, ended = records_of_leaving([image], is_trashing=is_trashing)
        if image.key and not is_trashing:
            added.append(record_of_move(image, image.key))
        if changed.key:
            ended.append(file_at(image, changed.key))
        if ended:
            yield self._forgetting_file, ended
        if added:
            yield self._remembering_file, added

    def _lock_keys(self, image_id: UUID, new_key: str | None) -> Steps[set[str]]:
        if not self._is_postgres:
            return set()
        rows = yield self._reading_keys, {"of_image": image_id}
        names = key_names(rows)
        if rows and new_key:
            names.add(f"{rows[0]['owner']} {new_key}")
        if names:
            yield self._locking_keys, {"of_names": list(names)}
        return names
