"""Finds out who sent a request, and whether they may use the route.

A route declares a parameter of the type `Caller`, or `CallerOrReader` if it also accepts read-only API keys and tokens.

The token is checked first, and then the caller's rate limit, before anything else in the request is read. Tokens and
API keys are never logged.
"""

from typing import Annotated

from fastapi import Depends, Request
from fastapi.openapi.models import HTTPBearer
from fastapi.security.base import SecurityBase

from common.domain.accounts.principal import Principal, Role, with_checked_roles
from common.domain.confirmed_reads import confirmed_reads
from common.errors import Forbidden, Unauthorized
from gateway.rate_limit import check_rate
from gateway.requests.parameters import only_known_parameters
from gateway.state import Gateway, gateway_of
from gateway.watch_erasures import admit_writer


class _CallerCheck(SecurityBase):
    """The dependency that admits a request to a route. It also tells OpenAPI that the route needs a token.

    All checks share one dependency, because FastAPI takes longer to resolve a dependency than most of them take.
    """

    scheme_name = "token"
    model = HTTPBearer(description="An API key (`ipk_…`), or an access token you have")

    def __init__(self, *, admits_readers: bool) -> None:
        self._admits_readers = admits_readers

    async def __call__(self, request: Request) -> Principal:
        gateway = await gateway_of(request)

        caller = await _authenticate(gateway, request)
        await check_rate(gateway.ports, gateway.limits, caller.payer)

        # Queues the name in the caller's token, to be stored in the background.
        gateway.names.note(caller)
        # The demo user of `standalone` may also work with the images of `--source`. Other callers stay as they are.
        caller = gateway.trial_access.granted_to(caller)
        if not self._admits_readers:
            await _check_write_access(gateway, request, caller)

        only_known_parameters(request)
        return caller


# Make it a route's first parameter, so that it is checked first.
Caller = Annotated[Principal, Depends(_CallerCheck(admits_readers=False))]
# For routes that change nothing, sign no link of the caller's choice, and show no secret.
CallerOrReader = Annotated[Principal, Depends(_CallerCheck(admits_readers=True))]


async def check_admin(gateway: Gateway, request: Request) -> None:
    """Refuses everybody but an admin, for a route that needs a token only with some settings."""
    caller = await _authenticate(gateway, request)
    await check_rate(gateway.ports, gateway.limits, caller.payer)
    if not caller.is_admin:
        raise Forbidden("Only an admin may read this. Use an API key with the role admin.")


async def _authenticate(gateway: Gateway, request: Request) -> Principal:
    """Returns who sent the request, and leaves the caller or the refusal in `request.state` for the access log.

    Raises:
        Unauthorized: The token is missing or invalid.
        Forbidden: The caller lacks the role that the operator requires.
        Unavailable: The token can't be checked now.
    """
    settings = gateway.settings
    try:
        # Looking up an API key promises the client nothing, so it needn't wait for the database's standby.
        with confirmed_reads(enabled=False):
            caller = await gateway.ports.tokens.verify(bearer_of(request))
        request.state.caller = caller

        return with_checked_roles(caller, settings.admin_role, settings.oidc_required_role, settings.oidc_reader_role)
    except (Unauthorized, Forbidden) as refusal:
        request.state.refusal = refusal.detail
        raise


async def _check_write_access(gateway: Gateway, request: Request, caller: Principal) -> None:
    """Refuses a reader, and any change to an account that is being erased."""
    if caller.role is Role.READER and caller.key_name is None:
        role = gateway.settings.oidc_reader_role
        raise Forbidden(f"This token has the role {role}, so it can only read. Use a token without that role.")
    if caller.role is Role.READER:
        raise Forbidden("This API key has the role reader. Use a key with the role user.")
    if request.method not in ("GET", "HEAD"):
        await admit_writer(gateway.ports, gateway.limits, caller.subject)


def bearer_of(request: Request) -> str:
    """Returns the access token or API key in the Authorization header (RFC 6750, section 2.1).

    Raises:
        Unauthorized: The request doesn't have exactly one such header, with a Bearer token.
    """
    headers = request.headers.getlist("Authorization")
    if len(headers) > 1:
        raise Unauthorized("There are several Authorization headers; send one.")
    header = headers[0] if headers else ""

    # Python's strip() without arguments would also remove characters that don't count as spaces in a header.
    scheme, _, token = header.strip(" \t").partition(" ")
    token = token.strip(" ")

    if scheme.lower() == "dpop":
        raise Unauthorized(
            "The token is bound to a key, which is not supported. Send a Bearer token.", token_given=False
        )
    if scheme.lower() != "bearer" or not token:
        raise Unauthorized("Send an access token in the header Authorization: Bearer …", token_given=False)
    return token
