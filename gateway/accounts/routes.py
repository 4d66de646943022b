"""Routes by which an admin lists accounts and names, sets their quotas, and erases one."""

from dataclasses import asdict
from typing import Annotated

from fastapi import APIRouter, Path, Query, Request, Response
from pydantic import BaseModel, Field, field_validator

from common.domain.accounts.names import LONGEST_NAME
from gateway.accounts.manage_accounts import erase_account, get_account, list_accounts, set_quota
from gateway.accounts.read_names import MAX_NAMES, search_names
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.negotiation import require_json
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import account_in, cursor_of_text
from gateway.requests.parameters import PRINTABLE, Cursor, Limit, bracketed_items
from gateway.responses.reading import NOT_CACHED, add_read, json_response
from gateway.state import InGateway

ACCOUNTS = "/api/v1/accounts"
# An account's name may have slashes.
ACCOUNT = f"{ACCOUNTS}/{{account:path}}"
Account = Annotated[str, Path(description="the `owner` of its images")]
Ids = Annotated[
    list[str], Query(alias="id", default_factory=list, description=f"a token's `sub`; up to {MAX_NAMES} times")
]
IdBeginning = Annotated[str | None, PRINTABLE, Query(description="only accounts whose id begins with this")]
Beginning = Annotated[
    str | None,
    Query(
        max_length=LONGEST_NAME,
        pattern=r"^[^\x00-\x1f\x7f]+$",
        description="the beginning of a name, in any letter case, or the first eight characters of a UUID",
    ),
]


# The names and types of these are part of the contract.
class AccountResource(BaseModel):
    """`images` includes the trash. A source's own account has `source`, and its owner `cached_bytes`. \
`erasing` is absent if false.

    `max_stored_bytes` is absent unless the account has its own quota."""

    account: str
    name: str | None = Field(description="the person's name, if one is known")
    images: int
    stored_bytes: int
    max_stored_bytes: int | None = None
    source: str | None = None
    cached_bytes: int | None = None
    erasing: bool = False
    waits_for_claim: bool = Field(
        default=False, description="the erasure deletes no file until an operator runs `claim-bucket`; absent if false"
    )


class AccountChanges(BaseModel, extra="forbid"):
    """`max_stored_bytes` replaces MAX_STORED_BYTES for this account. Null returns to that setting."""

    max_stored_bytes: int | None = Field(strict=True, ge=1, lt=2**53)  # JavaScript rounds larger numbers

    @field_validator("max_stored_bytes", mode="before")
    @classmethod
    def _whole_number(cls, value: object) -> object:
        """JSON may write one as 157.0 or 5e9."""
        return int(value) if isinstance(value, float) and value.is_integer() else value


class AccountPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[AccountResource]
    next_cursor: str | None


class ErasureResource(BaseModel):
    """`images`: how many will be deleted."""

    images: int


class NameResource(BaseModel):
    """`id` is a token's `sub`. Several people may have the same name."""

    id: str
    name: str


class NameList(BaseModel):
    items: list[NameResource]


def accounts_router() -> APIRouter:
    router = APIRouter(tags=["Accounts"], responses=DOCUMENTED)
    add_read(router, ACCOUNTS, account_page, name="list_accounts", response_model=AccountPage)
    add_read(router, ACCOUNT, read_account, response_model=AccountResource)
    router.patch(ACCOUNT, response_model=AccountResource, openapi_extra=describes_json(AccountChanges))(patch_account)
    router.delete(ACCOUNT, status_code=202, response_model=ErasureResource)(delete_account)
    add_read(router, "/api/v1/names", list_names, response_model=NameList)
    return router


async def list_names(caller: Caller, gateway: InGateway, request: Request, ids: Ids, q: Beginning = None) -> Response:
    """Up to 100 people's names, either by `id` or by `q`. For admins."""
    require_json(request.headers)
    with gateway.limits.paid_by(caller.payer):
        found = await search_names(gateway.ports, caller, [*ids, *bracketed_items(request, "id")], q)
    return json_response(NameList(items=[NameResource(id=subject, name=name) for subject, name in found.items()]))


async def account_page(
    caller: Caller,
    gateway: InGateway,
    request: Request,
    limit: Limit = 100,
    cursor: Cursor = None,
    q: IdBeginning = None,
) -> Response:
    """Every account that has images. For admins."""
    require_json(request.headers)
    after = None if cursor is None else account_in(cursor, caller.subject, ACCOUNTS)
    async with gateway.limits.searches.slot(caller.payer):
        found, has_more = await list_accounts(gateway.ports, caller, after, limit, q or "")
    next_cursor = cursor_of_text(found[-1].account, caller.subject, ACCOUNTS) if has_more else None
    return _without_defaults(
        AccountPage(items=[AccountResource(**asdict(each)) for each in found], next_cursor=next_cursor)
    )


async def read_account(caller: Caller, gateway: InGateway, account: Account, request: Request) -> Response:
    """One account, with `erasing` while it is being erased. After that, the response is `404`. For admins."""
    require_json(request.headers)
    with gateway.limits.paid_by(caller.payer):
        summary = await get_account(gateway.ports, caller, account)
    return _without_defaults(AccountResource(**asdict(summary)))


async def patch_account(caller: Caller, gateway: InGateway, account: Account, request: Request) -> Response:
    """Set an account's own quota, also before its first upload. It holds within 5 seconds. For admins."""
    changes = await json_body(request, AccountChanges)
    async with gateway.limits.searches.slot(caller.payer):
        summary = await set_quota(gateway.ports, caller, account, changes.max_stored_bytes)
    return _without_defaults(AccountResource(**asdict(summary)))


async def delete_account(caller: Caller, gateway: InGateway, account: Account) -> Response:
    """Begin to erase all that belongs to an account. This can't be undone. For admins."""
    async with gateway.limits.searches.slot(caller.payer):
        return json_response(
            ErasureResource(images=await erase_account(gateway.ports, gateway.limits.erasing, caller, account)),
            status=202,
        )


def _without_defaults(content: BaseModel) -> Response:
    return Response(content.model_dump_json(exclude_defaults=True), headers=NOT_CACHED, media_type="application/json")
