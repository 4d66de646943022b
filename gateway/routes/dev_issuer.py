"""The embedded mode's token issuer at Keycloak's addresses: discovery, keys, tokens, and a login page for /docs.

It answers like Keycloak to the grants that this service's clients use: password, refresh_token, and authorization_code with PKCE.
"""

import re
from typing import Any
from urllib.parse import parse_qsl, urlencode

from fastapi import APIRouter, Request, Response
from fastapi.responses import HTMLResponse, JSONResponse, RedirectResponse

from common.adapters.dev_issuer import DevIssuer
from common.errors import TooLarge
from gateway.http.loopback import LOOPBACK_ORIGIN

MAX_FORM_BYTES = 16 * 1024
NO_STORE = {"Cache-Control": "no-store"}
OWN_PAGE = re.compile(rf"{LOOPBACK_ORIGIN}/[!-~]*")
# The form is sent to the page's own address, which contains the client's request.
LOGIN = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Sign in</title>
<h1>Sign in</h1>
<p>The demo users are user, other and admin-user; the password is password.</p>
<form method="post">
<p><label>Username <input name="username" autocomplete="username" required autofocus></label></p>
<p><label>Password <input name="password" type="password" required></label></p>
<button>Sign in</button></form></html>
"""


def router(issuer: DevIssuer) -> APIRouter:
    routes = APIRouter(prefix=f"/realms/{issuer.realm}", include_in_schema=False)
    endpoints = "/protocol/openid-connect"

    @routes.get("/.well-known/openid-configuration")
    async def discovery() -> Response:
        """OpenID Connect Discovery, section 3."""
        content = {
            "issuer": issuer.url,
            "authorization_endpoint": f"{issuer.url}{endpoints}/auth",
            "token_endpoint": f"{issuer.url}{endpoints}/token",
            "jwks_uri": f"{issuer.url}{endpoints}/certs",
            "grant_types_supported": ["authorization_code", "password", "refresh_token"],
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
        answer: dict[str, Any] | None
        match form.get("grant_type"):
            case "password":
                if not issuer.authenticate(form.get("username", ""), form.get("password", "")):
                    return _refusal("invalid_grant", "Invalid user credentials", 401)
                answer = issuer.issue(form["username"])
            case "refresh_token":
                answer = issuer.refresh(form.get("refresh_token", ""))
            case "authorization_code":
                answer = issuer.redeem(form.get("code", ""), form.get("redirect_uri", ""), form.get("code_verifier", ""))
            case _:
                return _refusal("unsupported_grant_type", "Use the grant type password, refresh_token or authorization_code")
        if answer is None:
            return _refusal("invalid_grant", "The code or token is not valid")
        return JSONResponse(answer, headers=NO_STORE)

    @routes.get(f"{endpoints}/auth")
    async def login() -> Response:
        return HTMLResponse(LOGIN, headers=NO_STORE)

    @routes.post(f"{endpoints}/auth")
    async def authorize(request: Request) -> Response:
        """RFC 6749, section 4.1.2. Codes are sent to pages on this machine only."""
        asked, form = request.query_params, await _form(request)
        page = asked.get("redirect_uri", "")
        if not OWN_PAGE.fullmatch(page):
            return _refusal("invalid_request", "The redirect_uri must be on this machine")
        if not issuer.authenticate(form.get("username", ""), form.get("password", "")):
            return HTMLResponse(LOGIN, headers=NO_STORE)
        code = issuer.new_code(form["username"], page, asked.get("code_challenge", ""))
        return RedirectResponse(f"{page}?{urlencode({'code': code, 'state': asked.get('state', '')})}", 302, headers=NO_STORE)

    return routes


async def _form(request: Request) -> dict[str, str]:
    """Raises TooLarge. Any page can send a form here."""
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        if len(body) > MAX_FORM_BYTES:
            raise TooLarge(f"The form may have {MAX_FORM_BYTES} bytes.")
    return dict(parse_qsl(body.decode("ascii", "replace")))


def _refusal(error: str, description: str, status: int = 400) -> Response:
    """RFC 6749, section 5.2."""
    return JSONResponse({"error": error, "error_description": description}, status, headers=NO_STORE)
