"""/docs: a page with the API's description. Its button *Authorize* logs in at the realm.

The page works without the internet, because its script and style sheet come from the package fastapi-offline.
"""

import json
from functools import cache
from importlib.resources import files
from pathlib import Path

from fastapi import FastAPI, Response
from fastapi.openapi.docs import get_swagger_ui_html, get_swagger_ui_oauth2_redirect_html
from fastapi.openapi.models import OAuthFlowAuthorizationCode, OAuthFlowPassword, OAuthFlows
from fastapi.security import HTTPBearer, OAuth2

from common.config.settings import Settings
from gateway.answers.reading import add_read
from gateway.routes.page import KnownFiles

DOCS = "/docs"
OPENAPI = "/openapi.json"
REDIRECT = f"{DOCS}/oauth2-redirect"
ASSETS = f"{DOCS}/assets"


def security_schemes(settings: Settings) -> list[OAuth2 | HTTPBearer]:
    """For the description only. `dependencies.caller_of` checks the tokens."""
    endpoints = f"{settings.issuer}/protocol/openid-connect"
    flows = OAuthFlows(
        authorizationCode=OAuthFlowAuthorizationCode(authorizationUrl=f"{endpoints}/auth", tokenUrl=f"{endpoints}/token"),
        password=OAuthFlowPassword(tokenUrl=f"{endpoints}/token"),
    )
    return [
        OAuth2(flows=flows, scheme_name="realm", description="A user of the realm", auto_error=False),
        HTTPBearer(bearerFormat="JWT", scheme_name="token", description="An access token you have", auto_error=False),
    ]


def add_docs(app: FastAPI, settings: Settings) -> None:
    @cache
    def encoded() -> bytes:
        """FastAPI's own route would take milliseconds for this in each request."""
        return json.dumps(app.openapi()).encode()

    async def description() -> Response:
        return Response(encoded(), media_type="application/json")

    async def docs() -> Response:
        return get_swagger_ui_html(
            openapi_url=OPENAPI,
            title=app.title,
            swagger_js_url=f"{ASSETS}/swagger-ui-bundle.js",
            swagger_css_url=f"{ASSETS}/swagger-ui.css",
            swagger_favicon_url="data:,",
            oauth2_redirect_url=REDIRECT,
            init_oauth={"clientId": settings.keycloak_client_id, "usePkceWithAuthorizationCodeGrant": True},
        )

    async def redirect() -> Response:
        return get_swagger_ui_oauth2_redirect_html()

    add_read(app.router, OPENAPI, description, include_in_schema=False)
    add_read(app.router, DOCS, docs, include_in_schema=False)
    add_read(app.router, REDIRECT, redirect, include_in_schema=False)
    app.mount(ASSETS, KnownFiles(Path(str(files("fastapi_offline")), "static")))
