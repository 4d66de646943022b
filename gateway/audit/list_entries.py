"""List the audit trail, for the API and for `image-processor audit`.

The names and types of an entry are part of the contract.
"""

import re
from contextlib import suppress
from datetime import datetime
from uuid import UUID

from pydantic import BaseModel, Field

from common.domain.accounts.audit_filter import AuditFilter, AuditPosition
from common.domain.accounts.principal import Principal
from common.domain.images.label_checks import checked_key
from common.errors import Forbidden, InvalidParameter
from common.ports import Ports
from gateway.accounts.read_names import known_names

_ACTOR_KINDS = ("user", "key", "ticket", "source")
_SHORT_ID = re.compile(r"[0-9a-f]{8}")


class AuditEntryResource(BaseModel, from_attributes=True):
    """One change, and who made it."""

    id: UUID
    at: datetime
    actor: str = Field(description="`user:SUB`, `key:NAME`, `source:NAME` or `command`")
    action: str = Field(description="such as `image.delete`; later versions may add others")
    account: str = Field(description="the account that was affected")
    target: str | None = Field(description="the id of an image or a webhook, or the name of an API key")
    request_id: str | None
    actor_name: str | None = Field(None, description="the present name of a `user:`, if one is known")
    account_name: str | None = Field(None, description="the account's present name, if one is known")
    by_earlier_name: bool = Field(False, description="it was found by `picture`, but made under another name")


def check_may_read(caller: Principal) -> None:
    if not caller.is_admin:
        raise Forbidden("Only the role admin may read the audit trail.")


def audit_filter(
    account: str | None,
    actor: str | None,
    target: str | None,
    since: datetime | None,
    until: datetime | None,
    picture: str | None = None,
) -> AuditFilter:
    """Returns the filter for what somebody has typed.

    Raises InvalidParameter.
    """
    if since and until and until < since:
        raise InvalidParameter("until", "must not be earlier than `since`")
    typed = (target or "").strip().lower()
    return AuditFilter(
        accounts=_spellings(account),
        actors=_actors(actor),
        targets=_spellings(target),
        short_id=typed if _SHORT_ID.fullmatch(typed) else None,
        picture=checked_key(picture, "picture"),
        since=since,
        until=until,
    )


async def list_entries(
    ports: Ports, only: AuditFilter, before: AuditPosition | None, limit: int
) -> tuple[list[AuditEntryResource], AuditPosition | None]:
    """Returns a page of entries, and the position of its last one if more follow."""
    entries = await ports.audit.list_entries(only, before, limit + 1)
    page = [AuditEntryResource.model_validate(entry) for entry in entries[:limit]]
    people = {each.actor: each.actor.removeprefix("user:") for each in page if each.actor.startswith("user:")}
    names = await known_names(ports, [*people.values(), *(each.account for each in page)])
    for each, entry in zip(page, entries, strict=False):
        each.by_earlier_name = only.picture is not None and not entry.has_name(only.picture)
        each.actor_name = names.get(people[each.actor]) if each.actor in people else None
        each.account_name = names.get(each.account)
    return page, (page[-1].at, page[-1].id) if len(entries) > limit else None


def _spellings(text: str | None) -> frozenset[str]:
    """Returns the values that a text may stand for.

    It is one of them, because a subject may be a UUID in capitals.
    """
    if text is None:
        return frozenset()
    values = {text, text.strip()}
    with suppress(ValueError):
        values.add(str(UUID(text.strip())))
    return frozenset(values)


def _actors(text: str | None) -> frozenset[str]:
    """Returns the actors that a text may stand for.

    A name without a prefix may be of any kind.
    """
    if text is None:
        return frozenset()
    if text.strip().lower() == "command":
        return frozenset({"command"})
    kind, _, name = text.lstrip().partition(":")
    if name and kind.lower() in _ACTOR_KINDS:
        return frozenset(f"{kind.lower()}:{each}" for each in _spellings(name))
    return frozenset(f"{kind}:{each}" for kind in _ACTOR_KINDS for each in _spellings(text))
