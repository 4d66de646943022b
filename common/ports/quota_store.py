"""The port to the quotas that replace MAX_STORED_BYTES for single accounts.

All are in bytes.
"""

from collections.abc import Sequence
from typing import Protocol


class QuotaStore(Protocol):
    async def set_quota(self, account: str, max_stored_bytes: int | None) -> None:
        """Sets the account's own quota.

        None removes it.
        """

    async def own_quotas(self, accounts: Sequence[str]) -> dict[str, int]:
        """Returns the present quota of each of these accounts that has its own."""

    async def quota_of(self, account: str, default: int | None) -> int | None:
        """Returns the account's own quota, or else `default`.

        The value is cached for less than 5 seconds.
        """

    async def preload_quotas(self) -> None:
        """Caches all quotas if there are few, so that `quota_of` needs no query for any account."""
