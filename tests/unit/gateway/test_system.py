"""Health, metrics and documentation: for everybody, without a token."""

import asyncio
import json
import re
import threading
from typing import Any

import pytest

from common.errors import NotMigrated
from common.observability import probes
from common.usecases import check_dependencies
from tests.support.api.gateway import World, running, unavailable
from tests.support.virtual_time import in_virtual_time

OPERATIONS = {
    ("get", "/api/v1/images/{id}/preview"),
    ("delete", "/api/v1/images/{id}/renditions/{name}"),
    ("post", "/api/v1/upload"),
    ("post", "/api/v1/images"),
    ("post", "/upload"),
    ("post", "/api/v1/archives"),
    ("post", "/api/v1/purges"),
    ("post", "/api/v1/takedowns"),
    ("post", "/api/v1/images/{id}/takedown"),
    ("get", "/api/v1/archives/{secret}"),
    ("post", "/api/v1/tickets"),
    ("delete", "/api/v1/tickets/{id}"),
    ("post", "/t/{secret}"),
    ("get", "/t/{secret}/images/{id}"),
    ("post", "/api/v1/uploads"),
    ("put", "/t/{secret}/file"),
    ("post", "/api/v1/uploads/{id}/complete"),
    ("post", "/api/v1/images-without-original"),
    ("get", "/api/v1/images"),
    ("get", "/api/v1/images/{id}"),
    ("delete", "/api/v1/images/{id}"),
    ("patch", "/api/v1/images/{id}"),
    ("get", "/api/v1/tags"),
    ("get", "/api/v1/folders"),
    ("get", "/api/v1/hidden-files"),
    ("put", "/api/v1/hidden-files/{image_id}"),
    ("delete", "/api/v1/hidden-files/{image_id}"),
    ("get", "/api/v1/images/{id}/status"),
    ("get", "/api/v1/images/{id}/content"),
    ("get", "/api/v1/images/{id}/original"),
    ("delete", "/api/v1/images/{id}/original"),
    ("put", "/api/v1/images/{id}/renditions/{name}"),
    ("get", "/api/v1/images/{id}/renditions/{name}"),
    ("post", "/api/v1/images/{id}/links"),
    ("post", "/api/v1/links"),
    ("get", "/api/v1/processing"),
    ("get", "/api/v1/sources"),
    ("get", "/api/v1/paths"),
    ("get", "/i/{signature}/{id}/{steps}"),
    ("get", "/s/{source}/{path}"),
    ("get", "/status/{id}"),
    ("get", "/image/{id}"),
    ("post", "/api/v1/images/{id}/retry"),
    ("post", "/api/v1/retries"),
    ("post", "/api/v1/cancellations"),
    ("post", "/api/v1/deletions"),
    ("get", "/api/v1/overview"),
    ("get", "/api/v1/jobs"),
    ("get", "/api/v1/audit"),
    ("get", "/api/v1/names"),
    ("get", "/api/v1/usage"),
    ("get", "/api/v1/accounts"),
    ("get", "/api/v1/accounts/{account}"),
    ("patch", "/api/v1/accounts/{account}"),
    ("delete", "/api/v1/accounts/{account}"),
    ("get", "/api/v1/events"),
    ("post", "/api/v1/webhooks"),
    ("get", "/api/v1/webhooks"),
    ("get", "/api/v1/webhooks/{id}"),
    ("patch", "/api/v1/webhooks/{id}"),
    ("delete", "/api/v1/webhooks/{id}"),
    ("post", "/api/v1/webhooks/{id}/test"),
    ("get", "/api/v1/webhooks/{id}/deliveries"),
    ("post", "/api/v1/webhooks/{id}/deliveries/{event_id}/retry"),
    ("get", "/health"),
    ("get", "/health/ready"),
    ("get", "/metrics"),
}


async def hangs(*_: Any) -> None:
    await asyncio.Event().wait()


async def not_migrated(*_: Any) -> None:
    raise NotMigrated("The database has no tables.")


@pytest.mark.parametrize("path", ["/", "/health", "/health/ready", "/metrics", "/docs", "/openapi.json"])
async def test_head(world: World, path: str) -> None:
    assert (await world.http.head(path)).status_code == 200


async def test_many_requests_for_metrics_do_not_delay_the_page(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    going_on = threading.Event()

    def encode(_: object) -> bytes:
        going_on.wait(30)
        return b""

    monkeypatch.setattr(probes, "choose_encoder", lambda _: (encode, "text/plain"))
    asked = [asyncio.create_task(world.http.get("/metrics")) for _ in range(60)]
    try:
        await asyncio.sleep(0)
        async with asyncio.timeout(60):
            assert (await world.http.get("/static/main.js")).status_code == 200
    finally:
        going_on.set()
        responses = await asyncio.gather(*asked)
    assert {response.status_code for response in responses} == {200}


async def test_alive(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.images, "check", unavailable)

    response = await world.http.get("/health")

    assert (response.status_code, response.json()) == (200, {"status": "ok"})
    assert response.headers["Cache-Control"] == "no-store"


@pytest.mark.parametrize(
    ("port", "name", "check", "status", "said", "word"),
    [
        ("images", "database", unavailable, 503, "unavailable", "unavailable"),
        ("images", "database", hangs, 503, "unavailable", "unavailable"),
        ("images", "database", not_migrated, 503, "unavailable", "not migrated"),
        ("blobs", "object_store", unavailable, 503, "unavailable", "unavailable"),
        ("queue", "queue", unavailable, 200, "degraded", "unavailable"),
        ("cache", "cache", hangs, 200, "degraded", "unavailable"),
        ("tokens", "identity_provider", unavailable, 200, "degraded", "unavailable"),
    ],
)
@in_virtual_time
async def test_ready_names_the_unavailable_services(
    world: World, port: str, name: str, check: Any, status: int, said: str, word: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    ready = (await world.http.get("/health/ready")).json()
    assert ready == {"status": "ok", "checks": dict.fromkeys(ready["checks"], "ok")}
    monkeypatch.setattr(probes, "READY_SECONDS", 0.05)
    monkeypatch.setattr(check_dependencies, "FRESH_SECONDS", 0)
    monkeypatch.setattr(getattr(world, port), "check", check)

    response = await world.http.get("/health/ready")

    assert (response.status_code, response.json()["status"]) == (status, said)
    assert response.json()["checks"] == ready["checks"] | {name: word}
    assert "10.0.0.7" not in response.text


async def test_metrics(world: World) -> None:
    await world.uploaded()

    response = await world.http.get("/metrics")

    assert response.headers["Content-Type"].startswith("text/plain; version=")
    assert 'image_processor_uploads_total{content_type="image/jpeg"}' in response.text
    assert 'route="/api/v1/upload",status="202"' in response.text


async def test_the_description_names_every_operation(world: World) -> None:
    description = (await world.http.get("/openapi.json")).json()

    assert {(method, path) for path, methods in description["paths"].items() for method in methods} == OPERATIONS
    for method, path in OPERATIONS:
        operation = description["paths"][path][method]
        of_images = not path.startswith(("/health", "/metrics"))
        assert bool(operation.get("security")) == (
            of_images and not path.startswith(("/i/", "/s/", "/t/", "/api/v1/archives/"))
        )
        if of_images:
            assert "application/problem+json" in operation["responses"]["default"]["content"]
    form = description["paths"]["/api/v1/upload"]["post"]["requestBody"]["content"]["multipart/form-data"]["schema"]
    assert form["properties"].keys() == {
        "image",
        "processing",
        "priority",
        "rendition",
        "tag",
        "metadata",
        "key",
        "replace",
        "uncover",
        "respect_trash",
        "original_size",
        "public_from",
        "public_until",
        "private",
    }


async def test_every_reference_in_the_description_leads_somewhere(world: World) -> None:
    description = (await world.http.get("/openapi.json")).json()

    references = set(re.findall(r'"\$ref": "([^"]*)"', json.dumps(description)))

    assert "#/components/schemas/Problem" in references
    for reference in references:
        found: Any = description
        for step in reference.removeprefix("#/").split("/"):
            found = found[step]


async def test_the_description_has_the_realms_own_flows() -> None:
    async with running(keycloak_public_url="https://login.example.com") as world:
        schemes = (await world.http.get("/openapi.json")).json()["components"]["securitySchemes"]

    endpoints = "https://login.example.com/realms/ImageProcessor/protocol/openid-connect"
    flows = schemes["realm"]["flows"]
    assert flows["authorizationCode"]["authorizationUrl"] == f"{endpoints}/auth"
    assert flows["authorizationCode"]["tokenUrl"] == flows["password"]["tokenUrl"] == f"{endpoints}/token"


async def test_the_documentations_login_returns_below_the_services_path():
    async with running(public_url="http://localhost/pictures") as world:
        page = (await world.http.get("/docs")).text

    assert "oauth2RedirectUrl: new URL('./" in page


async def test_the_documentation_needs_nothing_from_elsewhere(world: World) -> None:
    page = (await world.http.get("/docs")).text

    assert "http" not in re.sub(r"<!--.*?-->", "", page)
    assert '"clientId": "api-gateway-client"' in page
    assert '"usePkceWithAuthorizationCodeGrant": true' in page
    addresses = re.findall(r"""['"](/[^'"]*)['"]""", page)
    assert len(addresses) == 4
    for address in addresses:
        response = await world.http.get(address)
        assert response.status_code == 200
        assert len(response.content) > 1000


@pytest.mark.parametrize(("hide_metrics", "status"), [(True, 404), (False, 200)])
async def test_a_gateway_can_hide_its_metrics_from_forwarded_requests(hide_metrics, status):
    async with running(hide_metrics=hide_metrics) as world:
        for path in ("/metrics", "/health/ready"):
            assert (await world.http.get(path, headers={"X-Forwarded-For": "192.0.2.1"})).status_code == status
            assert (await world.http.get(path)).status_code == 200
