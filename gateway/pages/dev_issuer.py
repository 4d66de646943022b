"""The standalone mode's token issuer at Keycloak's addresses: discovery, keys, tokens, and a login page for /docs.

It responds like Keycloak to the grants password, client_credentials, refresh_token, and authorization_code with PKCE.
"""

import base64
import re
from typing import Any
from urllib.parse import parse_qsl, unquote_plus, urlencode

from fastapi import APIRouter, Depends, Request, Response
from fastapi.responses import HTMLResponse, JSONResponse, RedirectResponse

from common.adapters.dev_issuer import BACKEND_SECRET, DevIssuer
from common.domain.accounts.demo_accounts import BACKEND
from common.errors import Forbidden, TooLarge
from gateway.http.loopback import LOOPBACK_ORIGIN, is_forwarded_from_elsewhere
from gateway.http.multipart import with_min_rate

MAX_FORM_BYTES = 16 * 1024
GRANTS = ("authorization_code", "client_credentials", "password", "refresh_token")
NO_STORE = {"Cache-Control": "no-store"}
OWN_PAGE = re.compile(rf"{LOOPBACK_ORIGIN}/[!-~]*")
# The form is sent to the page's own address, which contains the client's request.
LOGIN = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Sign in</title>
<h1>Sign in</h1>
<p>The demo users are user, other and admin-user; the password is password.</p>
{error}
<form method="post">
<p><label>Username <input name="username" autocomplete="username" required autofocus></label></p>
<p><label>Password <input name="password" type="password" required></label></p>
<button>Sign in</button></form></html>
"""
WRONG_PASSWORD = '<p role="alert"><strong>The username or the password is wrong.</strong></p>'  # noqa: S105 - a message


def router(issuer: DevIssuer) -> APIRouter:
    routes = APIRouter(prefix=f"/realms/{issuer.realm}", include_in_schema=False, dependencies=[Depends(_check_local)])
    endpoints = "/protocol/openid-connect"

    @routes.get("/.well-known/openid-configuration")
    async def discovery() -> Response:
        """OpenID Connect Discovery, section 3."""
        content = {
            "issuer": issuer.url,
            "authorization_endpoint": f"{issuer.url}{endpoints}/auth",
            "token_endpoint": f"{issuer.url}{endpoints}/token",
            "jwks_uri": f"{issuer.url}{endpoints}/certs",
            "grant_types_supported": GRANTS,
            "response_types_supported": ["code"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["RS256"],
            "code_challenge_methods_supported": ["S256"],
        }
        return JSONResponse(content)

    @routes.get(f"{endpoints}/certs")
    async def certs() -> Response:
        return JSONResponse(issuer.jwks)

    @routes.post(f"{endpoints}/token")
    async def token(request: Request) -> Response:
        form = await _form(request)
        return _grant(issuer, form, *_client(request, form))

    @routes.get(f"{endpoints}/auth")
    async def login(request: Request) -> Response:
        if request.query_params.get("client_id") != issuer.client_id:
            return _unknown_client(issuer, 400)
        return HTMLResponse(LOGIN.format(error=""), headers=NO_STORE)

    @routes.post(f"{endpoints}/auth")
    async def authorize(request: Request) -> Response:
        """RFC 6749, section 4.1.2.

        Codes are sent to pages on this machine only.
        """
        asked = request.query_params
        form = await _form(request)
        if asked.get("client_id") != issuer.client_id:
            return _unknown_client(issuer, 400)
        page = asked.get("redirect_uri", "")
        if not OWN_PAGE.fullmatch(page):
            return _refusal("invalid_request", "The redirect_uri must be on this machine")
        if not issuer.authenticate(form.get("username", ""), form.get("password", "")):
            return HTMLResponse(LOGIN.format(error=WRONG_PASSWORD), headers=NO_STORE)
        code = issuer.new_code(form["username"], page, asked.get("code_challenge", ""))
        return RedirectResponse(
            f"{page}?{urlencode({'code': code, 'state': asked.get('state', '')})}", 302, headers=NO_STORE
        )

    return routes


async def _check_local(request: Request) -> None:
    if is_forwarded_from_elsewhere(request.headers):
        raise Forbidden(
            "The demo users can only sign in on this machine, and a proxy forwarded this request from elsewhere. "
            "To serve others, run the production stack."
        )


def _grant(issuer: DevIssuer, form: dict[str, str], client_id: str, secret: str) -> Response:
    grant = form.get("grant_type")
    if grant not in GRANTS:
        return _refusal("unsupported_grant_type", f"Use one of the grant types {', '.join(GRANTS)}")
    if not issuer.knows_client(client_id, secret):
        return _unknown_client(issuer, 401)
    allowed = BACKEND if grant == "client_credentials" else issuer.client_id
    if client_id != allowed:
        return _refusal("unauthorized_client", f"Only the client {allowed} may use the grant type {grant}")
    tokens: dict[str, Any] | None
    match grant:
        case "password":
            if not issuer.authenticate(form.get("username", ""), form.get("password", "")):
                return _refusal("invalid_grant", "Invalid user credentials", 401)
            tokens = issuer.issue(form["username"])
        case "client_credentials":
            tokens = issuer.issue_for_backend()
        case "refresh_token":
            tokens = issuer.refresh(form.get("refresh_token", ""))
        case _:
            tokens = issuer.redeem(form.get("code", ""), form.get("redirect_uri", ""), form.get("code_verifier", ""))
    if tokens is None:
        return _refusal("invalid_grant", "The code or token is not valid")
    return JSONResponse(tokens, headers=NO_STORE)


def _client(request: Request, form: dict[str, str]) -> tuple[str, str]:
    """Returns the client's id and secret, from the header or else from the form (RFC 6749, section 2.3.1)."""
    scheme, _, encoded = request.headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "basic":
        return form.get("client_id", ""), form.get("client_secret", "")
    try:
        client_id, _, secret = base64.b64decode(encoded).decode().partition(":")
    except ValueError:
        return "", ""
    return unquote_plus(client_id), unquote_plus(secret)


def _unknown_client(issuer: DevIssuer, status: int) -> Response:
    known = f"users send client_id={issuer.client_id}, backends client_id={BACKEND} and client_secret={BACKEND_SECRET}"
    return _refusal("invalid_client", f"Invalid client or secret. With `standalone`, {known}", status)


async def _form(request: Request) -> dict[str, str]:
    """Reads the fields of a URL-encoded form.

    Raises TooLarge and StalledBody.

    Any page can send a form here.
    """
    body = bytearray()
    async for chunk in with_min_rate(request.stream()):
        body += chunk
        if len(body) > MAX_FORM_BYTES:
            raise TooLarge(f"The form may have {MAX_FORM_BYTES} bytes.")
    return dict(parse_qsl(body.decode("ascii", "replace")))


def _refusal(error: str, description: str, status: int = 400) -> Response:
    """RFC 6749, section 5.2."""
    return JSONResponse({"error": error, "error_description": description}, status, headers=NO_STORE)
