"""/: the web page.

It is a client of the public API like any other, and `static/` has its files, which need no build.
"""

import html
import json
from collections.abc import Iterable
from http import HTTPStatus
from pathlib import Path
from string import Template
from typing import Any
from urllib.parse import urlsplit

from fastapi import FastAPI, Request, Response
from starlette.exceptions import HTTPException
from starlette.staticfiles import StaticFiles
from starlette.types import Scope

from common.config.settings import Settings
from common.formats import Format
from common.ports.blob_store import Bucket
from common.ports.issuer import Endpoints, IssuerDiscovery
from gateway.responses.reading import add_read

STATIC = "/static"
FILES = Path(__file__).parents[1] / "static"
CLIENT = Path(__file__).parents[2] / "client/js"
# After an upgrade, a page must not run with files of two versions.
NOT_REUSED = {"Cache-Control": "no-cache"}
# Browsers look for the tab's icon whenever the page's address changes, also while the service is unavailable.
TAB_ICON = "/icon.svg"
REUSED = {"Cache-Control": "max-age=86400"}
_FORMAT_LISTS = {
    "format_names": ", ".join(kind.noun for kind in Format if not kind.traits.is_measured),
    "extensions": ",".join(f".{extension}" for kind in Format for extension in kind.traits.extensions),
}


def add_page(app: FastAPI, settings: Settings, example_url: str | None = None) -> None:
    """Adds the web page to the application.

    `example_url`: a source's picture that the empty library offers.
    """
    template = Template((FILES / "index.html").read_text(encoding="utf-8"))

    async def page(request: Request) -> Response:
        endpoints = await endpoints_of(request, settings)
        keys = request.app.state.gateway.ports.known_keys
        known = _known_before_login(settings, endpoints) | {"has_keys": keys is not None and await keys.has_keys()}
        known["example_url"] = example_url
        text = template.substitute(settings=html.escape(json.dumps(known)), **_FORMAT_LISTS)
        store = request.app.state.gateway.ports.blobs.upload_origin(Bucket.RAW)
        issuer = (endpoints.token or endpoints.issuer) if settings.has_issuer else settings.own_origin
        headers = NOT_REUSED | {"Content-Security-Policy": _security_policy(issuer, settings.own_origin, store)}
        return Response(text, headers=headers, media_type="text/html")

    add_read(app.router, "/", page, include_in_schema=False)
    files = KnownFiles(FILES, NOT_REUSED)
    files.add("/client", CLIENT.glob("*.js"))
    app.mount(STATIC, files)


async def endpoints_of(request: Request, settings: Settings) -> Endpoints:
    """Returns where clients log in.

    Raises Unavailable if OIDC_ISSUER has never responded.
    """
    discovery: IssuerDiscovery | None = request.app.state.gateway.ports.discovery
    return await discovery.endpoints() if discovery else Endpoints.of_realm(settings.issuer)


def _known_before_login(settings: Settings, endpoints: Endpoints) -> dict[str, Any]:
    """Anybody can read this.

    The standalone mode's issuer is at the page's own address, by whichever name the browser knows it.
    """
    known: dict[str, Any] = {
        "is_standalone": settings.is_standalone,
        "is_one_process": settings.is_one_process,
        "issuer": urlsplit(settings.issuer).path if settings.is_standalone else settings.issuer,
        "client_id": settings.login_client_id,
        "public_url": settings.base_url,
        "max_upload_bytes": settings.max_upload_bytes,
        "max_file_bytes": settings.max_file_bytes,
        "default_outputs": {kind: kind.traits.default_output for kind in Format if kind.traits.default_output},
        "opt_ins": {kind: kind.traits.opt_in for kind in Format if kind.traits.is_measured},
    }
    if not settings.has_issuer:
        known["issuer"] = None
    if settings.oidc_issuer:
        known["endpoints"] = {"auth": endpoints.authorization, "token": endpoints.token, "logout": endpoints.logout}
        audience = settings.audience_for(settings.login_client_id)
        known["login_parameters"] = {"scope": " ".join(settings.oidc_scopes), "audience": audience}
    return known


def _security_policy(issuer_url: str, own_origin: str, store: str | None) -> str:
    """Allows nothing but the gateway, the issuer of tokens, and the `store` that takes direct uploads.

    Links and upload addresses begin with `own_origin`, also if the page was opened by another name. The page shows
    pictures that were just chosen as `blob:`.
    """
    issuer = urlsplit(issuer_url)
    reached = dict.fromkeys(["'self'", f"{issuer.scheme}://{issuer.netloc}", own_origin, store or own_origin])
    rules = {
        "default-src": "'self'",
        "connect-src": " ".join(reached),
        "img-src": f"'self' blob: {own_origin}",
        "object-src": "'none'",
        "base-uri": "'none'",
        "form-action": "'none'",
        "frame-ancestors": "'none'",
    }
    return "; ".join(f"{name} {sources}" for name, sources in rules.items())


class KnownFiles(StaticFiles):
    """Serves the files that a folder had at the start.

    Starlette would look for any path on the disk, in a thread, and a path with thousands of parts takes 70 ms.
    """

    def __init__(self, folder: Path, headers: dict[str, str] | None = None) -> None:
        super().__init__(directory=folder)
        self._files = {f"/{file.name}": file for file in folder.iterdir() if file.is_file()}
        self._headers = headers or {}

    def add(self, path: str, files: Iterable[Path]) -> None:
        """Serves files of another folder below `path`."""
        self._files |= {f"{path}/{file.name}": file for file in files}

    def get_path(self, scope: Scope) -> str:
        return str(scope["path"].removeprefix(scope["root_path"]))

    async def get_response(self, path: str, scope: Scope) -> Response:
        if scope["method"] not in ("GET", "HEAD"):
            raise HTTPException(HTTPStatus.METHOD_NOT_ALLOWED, headers={"Allow": "GET, HEAD"})
        if (file := self._files.get(path)) is None:
            raise HTTPException(HTTPStatus.NOT_FOUND)
        response = self.file_response(file, file.stat(), scope)
        response.headers.update(REUSED if path == TAB_ICON else self._headers)
        return response
