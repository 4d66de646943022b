"""The route by which an admin reads the audit trail."""

from typing import Annotated
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, TypeAdapter

from common.domain.accounts.audit_filter import AuditPosition
from common.domain.images.label_checks import LONGEST_KEY
from gateway.audit.list_entries import AuditEntryResource, audit_filter, check_may_read, list_entries
from gateway.auth import Caller
from gateway.http.negotiation import require_json
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of_text, json_in
from gateway.requests.parameters import PRINTABLE, Cursor, Limit
from gateway.requests.times import Time
from gateway.responses.reading import add_read, json_response
from gateway.state import InGateway

AUDIT = "/api/v1/audit"
_POSITION: TypeAdapter[AuditPosition] = TypeAdapter(tuple[Time, UUID])

Account = Annotated[str | None, PRINTABLE, Query(description="only changes to this account")]
# Longer than a subject, because of the prefix.
Actor = Annotated[
    str | None,
    Query(max_length=300, pattern=r"^[^\x00-\x1f\x7f]+$", description="only this actor, with or without its prefix"),
]
Target = Annotated[
    str | None,
    PRINTABLE,
    Query(description="the id of an image or a webhook, its last 8 characters, or the name of an API key"),
]
Picture = Annotated[
    str | None,
    Query(
        min_length=1, max_length=LONGEST_KEY, description="a whole image key, or a whole file name in any letter case"
    ),
]
Since = Annotated[Time | None, Query(description="only changes at this time or later")]
Until = Annotated[Time | None, Query(description="only changes before this time")]


class AuditPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[AuditEntryResource]
    next_cursor: str | None


def audit_router() -> APIRouter:
    router = APIRouter(tags=["System"], responses=DOCUMENTED)
    add_read(router, AUDIT, list_audit_entries, response_model=AuditPage)
    return router


async def list_audit_entries(
    caller: Caller,
    gateway: InGateway,
    request: Request,
    *,
    account: Account = None,
    actor: Actor = None,
    target: Target = None,
    picture: Picture = None,
    since: Since = None,
    until: Until = None,
    limit: Limit = 100,
    cursor: Cursor = None,
) -> Response:
    """Who deleted an image, made a key, or changed an account, newest first. For admins."""
    require_json(request.headers)
    check_may_read(caller)
    only = audit_filter(account, actor, target, since, until, picture)
    query = AUDIT, account, actor, target, str(since), str(until), picture
    before = None if cursor is None else json_in(cursor, _POSITION, *query)
    with gateway.limits.paid_by(caller.payer):
        items, last = await list_entries(gateway.ports, only, before, limit)
    next_cursor = cursor_of_text(_POSITION.dump_json(last).decode(), *query) if last else None
    return json_response(AuditPage(items=items, next_cursor=next_cursor))
