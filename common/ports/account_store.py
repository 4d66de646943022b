"""The port to accounts as a whole.

An account has no row of its own: it is the owner that other rows name.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Protocol

from common.domain.accounts.ticket import Ticket
from common.domain.images.deletion import DeletedImage


class AccountStore(Protocol):
    """The methods that take a `limit` and an account find nothing unless that account is being erased.

    So a worker that is late can't delete what the account has stored after its erasure.
    """

    async def accounts(self, after: str | None, limit: int) -> Sequence[str]:
        """Returns up to `limit` accounts that have images, also in the trash, in the database's order of texts."""

    async def has_data(self, account: str) -> bool:
        """Whether anything of the account is stored.

        That is a name, image, ticket, webhook, API key, quota, audit entry or any event but `image.deleted`.
        """

    async def begin_erasure(self, account: str) -> None:
        """Records the erasure unless it is under way, and removes the account's API keys, in one transaction.

        The webhooks for everybody that it has created become its own, so they get no more events of others.
        """

    async def erasures(self) -> dict[str, datetime]:
        """Returns the accounts that are being erased, and since when by the store's clock."""

    async def mark_images_deleted(self, account: str, limit: int, due_in: timedelta) -> list[DeletedImage]:
        """Does what `ImageStore.mark_deleted` does for up to `limit` images.

        Skips locked ones.
        """

    async def has_jobs(self, account: str) -> bool:
        """Whether an image or an unfinished deletion is left."""

    async def has_untried_deletions(self, account: str) -> bool:
        """Whether an enabled webhook of the account still awaits its first attempt at announcing a removal.

        Those events are `image.deleted` and `image.invalidated`.
        """

    async def tickets_of(self, account: str, limit: int) -> Sequence[Ticket]:
        """Returns up to `limit` tickets and direct uploads."""

    async def remove_tickets(self, tickets: Sequence[Ticket]) -> None: ...

    async def remove_records(self, account: str, limit: int) -> int:
        """Removes and counts up to `limit` rows of a kind.

        The kinds are API or idempotency keys, names, quotas, webhooks, deliveries and events.

        The names are the account's own, and those last seen with it.
        The events `image.deleted` stay. So do the deliveries that tell other webhooks of a deletion, and hold only ids.
        Audit entries about the account go too. Those that it made elsewhere get an `erased_actor`, and also count.
        So do an admin's takedowns and the paths' closed files, which stay without any name.
        """

    async def wipe_free_space(self) -> None:
        """Makes removed rows unreadable in the files of a database that this program keeps itself.

        Writers wait meanwhile.
        """

    async def end_erasure(self, account: str, began_at: datetime) -> None:
        """Ends the erasure that began at that time.

        A digest of the name and the time stay, for `check_writer`.

        It also erases the audit entries that have arrived since `remove_records`.
        """

    async def check_writer(self) -> None:
        """Checks that the running request hasn't overlapped its account's erasure, or raises AccountErasing.

        Every write to the database does this by itself. Call it for a write to another service.
        """

    async def forget_erasures(self, keep_for: timedelta) -> None:
        """Removes the digests of the erasures that ended longer ago."""
