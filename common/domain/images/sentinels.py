"""Values that give a field a second meaning.

Stored rows depend on them, so they can't change.
"""

from datetime import datetime, timedelta
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.image import OriginCopy, Upload

_CENTURY = timedelta(days=36_525)


def stored_check_time(copy: OriginCopy) -> datetime:
    """Returns the `copy_checked_at` of a row.

    For a purge it is a century earlier, so the copy is stale.
    """
    return copy.purged_at - _CENTURY if copy.purged_at else copy.checked_at


def read_copy(validator: str, stored_time: datetime) -> OriginCopy:
    """Returns the copy that `stored_check_time` was given."""
    purged_at = stored_time + _CENTURY if stored_time.year < 2020 else None
    return OriginCopy(validator=validator, checked_at=purged_at or stored_time, purged_at=purged_at)


def empty_result_key(image_id: UUID) -> str:
    """Returns the `result_key` of a stand-in, which has no result.

    Constraints need a result in every completed row. No attempt has fence 0, so none uses this key.
    """
    return f"{image_id}/0"


def placeholder_mark(*, is_final: bool) -> str:
    """Returns the `result_sha256` of a stand-in.

    It says whether a better placeholder may replace the stored one.
    """
    return "" if is_final else "provisional"


def image_id_of_evicted() -> UUID:
    """Returns the image id for an evicted rendition: the id of an image that doesn't exist.

    The row then leaves the unique index of the image's renditions at once, and its deletion doesn't touch the image's
    events.
    """
    return uuid7()


def replace_request(image_id: UUID) -> UUID:
    """Returns the `replaces` of a new upload that may replace its key's holder: its own id.

    `add` stores the holder's id.
    """
    return image_id


def asks_to_replace(upload: Upload) -> bool:
    """Whether the upload may replace its key's holder.

    See `replace_request`.
    """
    return upload.replaces is not None


def is_retried(failure_code: str | None, failure_detail: str | None) -> bool:
    """Whether a job was retried after it failed.

    A retry clears `failure_code` and keeps `failure_detail`.
    """
    return failure_code is None and failure_detail is not None
