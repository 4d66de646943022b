"""Finds out who sent a request.

Routes get that as the dependency `Caller`, or `CallerOrReader` if a reader's key may use them.

The token is checked first, and then the caller's rate, before anything else in the request is read. Tokens and keys are
never logged.
"""

from typing import Annotated

from fastapi import Depends, Request
from fastapi.openapi.models import HTTPBearer
from fastapi.security.base import SecurityBase

from common.domain.confirmed_reads import confirmed_reads
from common.domain.principal import Principal, Role, admitted
from common.errors import Forbidden, Unauthorized
from gateway.rate_limit import check_rate
from gateway.requests.parameters import only_known_parameters
from gateway.state import gateway_of
from gateway.watch_erasures import admit_writer


def bearer_of(request: Request) -> str:
    """Returns the access token or API key, from the header only (RFC 6750, section 2.1).

    Raises Unauthorized.
    """
    given = request.headers.getlist("Authorization")
    if len(given) > 1:
        raise Unauthorized("There are several Authorization headers; send one.")
    # Python's strip() without arguments would also remove characters that don't count as spaces in a header.
    scheme, _, token = (given[0] if given else "").strip(" \t").partition(" ")
    token = token.strip(" ")
    if scheme.lower() == "dpop":
        raise Unauthorized(
            "The token is bound to a key, which is not supported. Send a Bearer token.", token_given=False
        )
    if scheme.lower() != "bearer" or not token:
        raise Unauthorized("Send an access token in the header Authorization: Bearer …", token_given=False)
    return token


async def caller_of(request: Request) -> Principal:
    """Returns who sent the request.

    Raises Unauthorized, Forbidden, RateLimited, and Unavailable if the token can't be checked.
    """
    gateway = await gateway_of(request)
    try:
        with confirmed_reads(enabled=False):  # no success rests on the list of API keys
            request.state.caller = principal = await gateway.ports.tokens.verify(bearer_of(request))
        principal = admitted(principal, gateway.settings.oidc_admin_role, gateway.settings.oidc_required_role)
    except (Unauthorized, Forbidden) as refusal:
        request.state.refusal = refusal.detail  # for the request's log line
        raise
    await check_rate(gateway.ports, gateway.limits, principal.subject)
    gateway.names.note(principal)
    return gateway.trial_access.granted_to(principal)


class _Admission(SecurityBase):
    """Checks the token, the rate and the names in the query, and tells OpenAPI that the route needs a token.

    This is one dependency, because FastAPI takes longer to resolve one than most of these checks take.
    """

    scheme_name = "token"
    model = HTTPBearer(description="An API key (`ipk_…`), or an access token you have")

    def __init__(self, *, admits_readers: bool) -> None:
        self._admits_readers = admits_readers

    async def __call__(self, request: Request) -> Principal:
        caller = await caller_of(request)
        if not self._admits_readers and caller.role is Role.READER:
            raise Forbidden("This API key has the role reader. Use a key with the role user.")
        if not self._admits_readers and request.method not in ("GET", "HEAD"):
            gateway = await gateway_of(request)
            await admit_writer(gateway.ports, gateway.limits, caller.subject)
        only_known_parameters(request)
        return caller


# Make it a route's first parameter, so that it is checked first.
Caller = Annotated[Principal, Depends(_Admission(admits_readers=False))]
# For routes that change nothing, sign no link of the caller's choice, and show no secret.
CallerOrReader = Annotated[Principal, Depends(_Admission(admits_readers=True))]
