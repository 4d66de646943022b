"""Orders the fetches of a source's path: the fetch that began last wins, whenever it ends.

A fetch begins when it looks the path up, by the database's clock. A copy's `checked_at` is when its last fetch began.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Self, cast
from uuid import UUID

from common.domain.images.image import OriginCopy, Upload
from common.domain.wrong_clock import is_far_ahead

# Far longer than a fetch can take, and short enough that requests for missing paths can't fill the table.
FETCHES_KEPT = timedelta(hours=1)
# Gateways remember some failures for long, and notice a purge only when they look the path up.
PURGES_KEPT = timedelta(days=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """What one fetch found at the origin.

    Attributes:
        sha256: That of the file, or empty if the file is gone.
        validator: Tells later whether the file has changed. It has the form of a copy's validator.
        known_id: The copy that had the key when the fetch began.
        is_withheld: The origin refuses the file without saying that it is gone, so its copy is only retired.
    """

    owner: str
    key: str
    began: datetime
    sha256: str = ""
    validator: str = ""
    known_id: UUID | None = None
    is_withheld: bool = False

    @classmethod
    def of_copy(cls, copy: Upload) -> Self:
        """Returns the finding that a new copy was made from."""
        checked = cast(OriginCopy, copy.copy)
        key = copy.key_state.key or ""
        return cls(owner=copy.owner, key=key, began=checked.checked_at, sha256=copy.sha256, validator=checked.validator)

    def applied_to(self, holder: Upload) -> OriginCopy:
        """Returns the state of the copy that has the key, after a file was found."""
        copy = cast(OriginCopy, holder.copy)
        if holder.sha256 == self.sha256:
            return OriginCopy(validator=self.validator, checked_at=self.began)
        is_newer = copy.checked_at >= self.began and not is_far_ahead(copy.checked_at, self.began)
        if copy.purged_at or copy.is_hidden or is_newer:
            return copy
        if holder.id == self.known_id:
            # It stays until the new bytes prove readable. With its old validator, unreadable ones are fetched again
            # later.
            return replace(copy, checked_at=self.began)
        # An earlier fetch has brought other bytes meanwhile, so the origin must be asked again.
        return copy.purged(self.began)
