"""List accounts, set their quotas, and begin to erase one.

Each use case raises Forbidden unless the caller is an admin.
"""

from dataclasses import dataclass

from common.domain.accounts.audit import Action
from common.domain.accounts.erasure import ErasingAccounts
from common.domain.accounts.principal import Principal, is_subject
from common.domain.events.webhook import EVERYBODY
from common.errors import AccountErasing, AccountInUse, AccountNotFound, Forbidden
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.list_set_aside import has_set_aside
from common.usecases.record_action import record_action
from gateway.accounts.read_names import known_names
from gateway.watch_erasures import read_erasures


@dataclass(frozen=True, slots=True, kw_only=True)
class AccountSummary:
    """Only a source's own account has `source`. Any account that owns sources has `cached_bytes`, of their variants."""

    account: str
    name: str | None
    images: int
    stored_bytes: int
    max_stored_bytes: int | None
    source: str | None
    cached_bytes: int | None
    erasing: bool
    waits_for_claim: bool


async def list_accounts(
    ports: Ports, caller: Principal, after: str | None, limit: int, beginning: str = ""
) -> tuple[list[AccountSummary], bool]:
    """Returns a page of the accounts that have images and whose id begins so, and whether more follow."""
    _check_admin(caller)
    found = await ports.accounts.accounts(after, limit + 1, beginning)
    erasures = await ports.accounts.erasures()
    quotas = await ports.quotas.own_quotas(found)
    names = await known_names(ports, found)
    page = [await _summary(ports, each, names, quotas.get(each), erasing=each in erasures) for each in found[:limit]]
    return page, len(found) > limit


async def get_account(ports: Ports, caller: Principal, account: str) -> AccountSummary:
    """Returns an account's summary, for an admin.

    Raises AccountNotFound if nothing belongs to the account, and it isn't being erased.
    """
    _check_admin(caller)
    erasing = account in await ports.accounts.erasures()
    if not erasing and not await _has_data(ports, account):
        raise AccountNotFound(
            "Found no such account. An account is a token's `sub`, not a login name. "
            "`GET /api/v1/accounts` lists those that have images."
        )
    quotas = await ports.quotas.own_quotas([account])
    return await _summary(ports, account, await known_names(ports, [account]), quotas.get(account), erasing=erasing)


async def _has_data(ports: Ports, account: str) -> bool:
    # The owner of the webhooks for everybody's events isn't an account.
    if not is_subject(account) or account == EVERYBODY:
        return False
    return await ports.accounts.has_data(account) or await has_set_aside(ports.blobs, account)


async def set_quota(ports: Ports, caller: Principal, account: str, max_stored_bytes: int | None) -> AccountSummary:
    """Sets the account's own quota, or removes it with None.

    Raises AccountErasing, and AccountNotFound for an invalid name.
    """
    _check_admin(caller)
    if not is_subject(account) or account == EVERYBODY:
        raise AccountNotFound("No account can have this name. Use the `sub` of the user's token.")
    if account in await ports.accounts.erasures():
        raise AccountErasing("This account is being erased. Set its quota when that is done.")
    earlier = await ports.quotas.own_quotas([account])
    await ports.quotas.set_quota(account, max_stored_bytes)
    if earlier.get(account) != max_stored_bytes:
        await record_action(ports, caller.actor, Action.QUOTA_SET, account)
    log.info("quota set", account=account, admin=caller.subject, max_stored_bytes=max_stored_bytes)
    return await _summary(ports, account, await known_names(ports, [account]), max_stored_bytes, erasing=False)


async def erase_account(ports: Ports, erasing: ErasingAccounts, caller: Principal, account: str) -> int:
    """Begins the erasure, which workers carry out, and returns how many images are left.

    Repeating it does no harm.

    Raises AccountNotFound, OnHold, and AccountInUse for the caller's own account or a source's owner.
    """
    _check_admin(caller)
    if account == caller.subject:
        raise AccountInUse("You can't erase your own account. Ask another admin.")
    if owned := ports.sources.owned_by(account):
        raise AccountInUse(f"This account owns the source {owned[0].name}. Remove the source from the settings first.")
    summary = await get_account(ports, caller, account)
    await ports.accounts.begin_erasure(account)
    if not summary.erasing:
        await record_action(ports, caller.actor, Action.ACCOUNT_ERASE, account)
    log.info("erasure began", account=account, admin=caller.subject, images=summary.images)
    await read_erasures(ports, erasing)
    return summary.images


def _check_admin(caller: Principal) -> None:
    if not caller.is_admin:
        raise Forbidden(
            "Only the role admin may see, change and erase accounts. `GET /api/v1/usage` describes your own."
        )


async def _summary(
    ports: Ports, account: str, names: dict[str, str], own_quota: int | None, *, erasing: bool
) -> AccountSummary:
    usage = await ports.catalog.usage(account)
    owned = [each.name for each in ports.sources.owned_by(account)]
    source = next((name for name in owned if account == f"source:{name}"), None)
    cached_bytes = [await ports.variants.charged_bytes(name) for name in owned]
    return AccountSummary(
        account=account,
        name=names.get(account),
        images=usage.images,
        stored_bytes=usage.stored_bytes,
        max_stored_bytes=own_quota,
        source=source,
        cached_bytes=sum(cached_bytes) if owned else None,
        erasing=erasing,
        waits_for_claim=erasing and await _waits_for_claim(ports),
    )


async def _waits_for_claim(ports: Ports) -> bool:
    """Returns False for a pause that ends by itself, as after a failover."""
    if not await ports.blobs.is_shared():
        return False
    hold = await ports.blobs.deletion_hold()
    return hold is not None and hold.needs_claim
