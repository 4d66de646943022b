"""The web page at /: what the gateway puts into it, and what a browser may do with it."""

import html
import json
import os
import re
from typing import Any
from unittest.mock import ANY, patch

import httpx
import pytest

from gateway.pages.web_page import FILES
from tests.support.api.gateway import World, running


def told(page: httpx.Response) -> dict[str, Any]:
    """What the page knows before anybody has logged in."""
    content = re.search(r'name="settings" content="([^"]*)"', page.text)
    assert content is not None
    settings: dict[str, Any] = json.loads(html.unescape(content[1]))
    return settings


async def test_the_page_and_its_files_need_no_token(world: World) -> None:
    page = await world.http.get("/")

    assert page.headers["Content-Type"] == "text/html; charset=utf-8"
    files = re.findall(r'(?:src|href)="(static/[^"]+)"', page.text)
    assert "static/main.js" in files
    for file in files:
        response = await world.http.get(f"/{file}")
        assert response.status_code == 200, file
        # A page must not run with files of another version. The tab's icon fits all.
        assert response.headers["Cache-Control"] == ("max-age=86400" if file == "static/icon.svg" else "no-cache")
    assert page.headers["Cache-Control"] == "no-cache"


async def test_every_module_that_is_imported_is_there(world: World) -> None:
    imported = {name for file in FILES.glob("*.js") for name in re.findall(r'from "\./([^"]+)"', file.read_text())}

    assert "session.js" in imported
    for name in imported:
        response = await world.http.get(f"/static/{name}")
        assert response.headers["Content-Type"].startswith("text/javascript"), name


async def test_the_page_knows_where_to_log_in() -> None:
    async with running(
        keycloak_public_url='https://login.example.com/a"b',
        keycloak_client_id="<&$'>",
        max_upload_bytes=7,
        max_file_bytes=9,
    ) as world:
        page = await world.http.get("/")

    assert told(page) == {
        "is_standalone": False,
        "has_keys": False,
        "example_url": None,
        "issuer": 'https://login.example.com/a"b/realms/ImageProcessor',
        "client_id": "<&$'>",
        "public_url": "http://localhost:3000",
        "max_upload_bytes": 7,
        "max_file_bytes": 9,
        "default_outputs": ANY,
        "opt_ins": ANY,
        "is_one_process": False,
    }


async def test_the_standalone_issuer_is_at_the_pages_own_address() -> None:
    async with running(mode="embedded", keycloak_url="http://localhost:3000") as world:
        page = await world.http.get("/", headers={"Host": "127.0.0.1:3000"})

    assert told(page) | {"is_standalone": True, "issuer": "/realms/ImageProcessor"} == told(page)


async def test_a_browser_loads_nothing_from_elsewhere_and_runs_nothing_inline() -> None:
    async with running(keycloak_public_url="https://login.example.com/auth") as world:
        page = await world.http.get("/")

    rules = dict(rule.split(" ", 1) for rule in page.headers["Content-Security-Policy"].split("; "))
    assert rules["default-src"] == "'self'"
    assert rules["connect-src"] == "'self' https://login.example.com http://localhost:3000"
    assert rules["frame-ancestors"] == rules["base-uri"] == "'none'"
    assert "unsafe" not in page.headers["Content-Security-Policy"]
    assert not re.search(r"<style| style=| on[a-z]+=|<script>", page.text)


async def test_the_page_may_send_direct_uploads_to_the_public_address_and_the_store():
    async with running(public_url="https://img.example.com/shop") as world:
        world.blobs.upload_origin = lambda _: "https://raw.store.example"
        policy = (await world.http.get("/")).headers["Content-Security-Policy"]

    assert "connect-src 'self' http://localhost:8080 https://img.example.com https://raw.store.example;" in policy


@pytest.mark.parametrize("folder", ["/static", "/docs/assets"])
async def test_an_unknown_file_is_not_looked_for_on_the_disk(folder: str) -> None:
    async with running() as world:
        with patch("os.lstat", wraps=os.lstat) as looking:
            response = await world.http.get(folder + "/a" * 4000)

    assert (response.status_code, looking.call_count) == (404, 0)
