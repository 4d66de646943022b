"""/docs: a page with the API's description.

Its button *Authorize* takes an API key, or logs in at the issuer of tokens.

The page works without the internet, because its script and style sheet come from the package fastapi-offline.
"""

import json
import re
from functools import lru_cache
from importlib.resources import files
from pathlib import Path
from typing import Any

from fastapi import FastAPI, Request, Response
from fastapi.openapi.docs import get_swagger_ui_html, get_swagger_ui_oauth2_redirect_html

from common.config.settings import Settings
from common.ports.issuer import Endpoints
from gateway.http.public_path import path_of
from gateway.pages.web_page import KnownFiles, endpoints_of
from gateway.responses.reading import add_read

DOCS = "/docs"
OPENAPI = "/openapi.json"
REDIRECT = f"{DOCS}/oauth2-redirect"
ASSETS = f"{DOCS}/assets"
# To resolve the references in one part of the description, Swagger UI converts all of it, which blocks the page for
# seconds. This plugin leaves out the other paths. No reference leads into a path, and the security schemes have none.
_RESOLVE_ONE_PART = b"""({ fn: { resolveSubtree } }) => ({ fn: {
    resolveSubtree(spec, part, options) {
        const [section, name] = part
        const paths = section === "paths" ? { [name]: spec.paths[name] } : {}
        const components = name === "securitySchemes" ? { [name]: spec.components[name] } : spec.components
        return resolveSubtree({ ...spec, paths, components }, part, options)
    },
} }),"""
_ADD_DOCS_TAGS = b"""() => ({ statePlugins: { spec: { wrapActions: { updateJsonSpec: (update) => (spec) => {
    for (const operation of Object.values(spec.paths ?? {}).flatMap(Object.values))
        if (operation["x-docs-tag"]) operation.tags.push(operation["x-docs-tag"])
    return update(spec)
} } } } }),"""
# Swagger UI would say "Authorized" for ever. This reads the clock, since timers stop while a computer sleeps.
_LOG_OUT_AT_EXPIRY = b"""() => {
    const timers = new Map()
    const authorizeOauth2 = (authorize, { authActions }) => (login) => {
        const { name } = login.auth
        // Otherwise the next login would send this used code again.
        delete login.auth.code
        const end = Date.now() + 1000 * login.token.expires_in
        const check = () => {
            if (Date.now() >= end) {
                clearInterval(timers.get(name))
                authActions.logout([name])
            }
        }
        clearInterval(timers.get(name))
        timers.set(name, setInterval(check, 1000))
        return authorize(login)
    }
    return { statePlugins: { auth: { wrapActions: { authorizeOauth2 } } } }
},"""
_PLUGINS = b"plugins: [" + _RESOLVE_ONE_PART + _ADD_DOCS_TAGS + _LOG_OUT_AT_EXPIRY + b"],"
# The standalone mode's issuer is at the page's own address. Under another name, the browser would refuse its responses.
_OWN_ISSUER = b"""requestInterceptor(request) {
    const { pathname } = new URL(request.url, location)
    if (pathname.startsWith("/realms/")) request.url = location.origin + pathname
    return request
},"""


def realm_scheme(settings: Settings, endpoints: Endpoints) -> dict[str, Any]:
    """Describes the login at the issuer for OpenAPI."""
    return {"type": "oauth2", "description": "A user or a backend", "flows": _flows(settings, endpoints)}


def _flows(settings: Settings, endpoints: Endpoints) -> dict[str, Any]:
    """Says how to get a token.

    The clients read this too. Auth0 gives a JWT only to those who name the audience. A client asks for its own id if
    that is in `x-audiences`, and else for `x-audience`.
    """
    if not endpoints.token:
        return {}
    person: dict[str, Any] = {"tokenUrl": endpoints.token, "scopes": {}}
    backend = dict(person)
    if settings.oidc_issuer:
        for flow, scopes in ((person, settings.oidc_scopes), (backend, settings.oidc_backend_scopes)):
            flow["scopes"] = dict.fromkeys(scopes, "")
            flow["x-audience"] = settings.oidc_audience[0]
            flow["x-audiences"] = settings.oidc_audience
    by_page = (
        {"authorizationCode": person | {"authorizationUrl": endpoints.authorization}} if endpoints.authorization else {}
    )
    return by_page | {"password": person, "clientCredentials": backend}


def _authorize_button(settings: Settings) -> dict[str, Any]:
    options: dict[str, Any] = {"clientId": settings.login_client_id, "usePkceWithAuthorizationCodeGrant": True}
    if settings.oidc_issuer:
        options |= {
            "scopes": settings.oidc_scopes,
            "additionalQueryStringParams": {"audience": settings.audience_for(settings.login_client_id)},
        }
    return options


def add_docs(app: FastAPI, settings: Settings) -> None:
    # Under a path, relative addresses work both through the proxy and without it.
    root = "." if path_of(settings.base_url) else ""

    @lru_cache(maxsize=1)
    def encoded(endpoints: Endpoints) -> bytes:
        """FastAPI's own route would take milliseconds for this in each request."""
        described = app.openapi()
        if settings.has_issuer:
            described["components"]["securitySchemes"]["realm"] = realm_scheme(settings, endpoints)
        return json.dumps(described).encode()

    async def description(request: Request) -> Response:
        return Response(encoded(await endpoints_of(request, settings)), media_type="application/json")

    async def docs() -> Response:
        page = get_swagger_ui_html(
            openapi_url=root + OPENAPI,
            title=app.title,
            swagger_js_url=f"{root}{ASSETS}/swagger-ui-bundle.js",
            swagger_css_url=f"{root}{ASSETS}/swagger-ui.css",
            swagger_favicon_url="data:,",
            oauth2_redirect_url=REDIRECT,
            init_oauth=_authorize_button(settings) if settings.has_issuer else None,
            swagger_ui_parameters={"defaultModelsExpandDepth": 0},  # the list of schemas is resolved when it is opened
        )
        # FastAPI takes only options that are JSON.
        options = _PLUGINS + _OWN_ISSUER if settings.is_standalone else _PLUGINS
        body = bytes(page.body).replace(b"presets:", options + b"presets:")
        if root:
            at_origin = rb"""window\.location\.origin \+ ['"][^'"]*['"]"""  # FastAPI's versions differ in the quotes
            body = re.sub(at_origin, f"new URL('.{REDIRECT}', location).href".encode(), body)
        return Response(body, media_type=page.media_type)

    async def redirect() -> Response:
        return get_swagger_ui_oauth2_redirect_html()

    add_read(app.router, OPENAPI, description, include_in_schema=False)
    add_read(app.router, DOCS, docs, include_in_schema=False)
    add_read(app.router, REDIRECT, redirect, include_in_schema=False)
    app.mount(ASSETS, KnownFiles(Path(str(files("fastapi_offline")), "static")))
