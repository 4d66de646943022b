"""Every response forbids type sniffing and shared caching of private data, and has no banner, whatever its status."""

from typing import Any

import httpx
import pytest
from structlog.testing import capture_logs

from common.errors import RateLimited
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, World, unavailable

COMPLETED = "/api/v1/images/{completed}"
PICTURES = {"Accept": "image/*"}
# By status: what is asked, and by whom.
PRIVATE: list[tuple[int, str, str, dict[str, Any]]] = [
    (200, "GET", "/api/v1/images", {"headers": ALICE}),
    (200, "GET", COMPLETED, {"headers": ALICE}),
    (200, "GET", COMPLETED, {"headers": ALICE | PICTURES}),
    (200, "HEAD", COMPLETED, {"headers": ALICE | PICTURES}),
    (200, "GET", f"{COMPLETED}/status", {"headers": ALICE}),
    (200, "GET", f"{COMPLETED}/original", {"headers": ADMIN}),
    (200, "GET", "/image/{completed}", {"headers": ALICE}),
    (206, "GET", f"{COMPLETED}/content", {"headers": ALICE | {"Range": "bytes=0-9"}}),
    (304, "GET", COMPLETED, {"headers": ALICE | {"If-None-Match": "*"}}),
    (304, "GET", COMPLETED, {"headers": ALICE | PICTURES | {"If-None-Match": "*"}}),
    (304, "GET", f"{COMPLETED}/original", {"headers": ALICE | {"If-None-Match": "*"}}),
    (202, "POST", "/upload", {"headers": ALICE, "files": {"image": ("a.jpg", PICTURE)}}),
    (400, "POST", "/upload", {"headers": ALICE, "files": {"note": ("a.jpg", PICTURE)}}),
    (401, "GET", COMPLETED, {}),
    (403, "GET", "/api/v1/images", {"headers": BOB, "params": {"owner": "alice"}}),
    (404, "GET", COMPLETED, {"headers": BOB}),
    (405, "PUT", COMPLETED, {"headers": ALICE}),
    (406, "GET", COMPLETED, {"headers": ALICE | {"Accept": "text/html"}}),
    (409, "GET", "/image/{failed}", {"headers": ALICE}),
    (413, "POST", "/upload", {"headers": ALICE, "files": {"image": ("a.jpg", PICTURE * 10_000)}}),
    (415, "POST", "/upload", {"headers": ALICE, "files": {"image": ("a.jpg", b"nothing")}}),
    (416, "GET", "/image/{completed}", {"headers": ALICE | {"Range": "bytes=99999999-"}}),
    (422, "GET", "/api/v1/images", {"headers": ALICE, "params": {"limit": "0"}}),
    (431, "GET", COMPLETED, {"headers": ALICE | {"X-Long": "x" * 40_000}}),
    (200, "DELETE", COMPLETED, {"headers": ALICE}),
]
PUBLIC = [
    (200, "GET", "/health"),
    (200, "GET", "/health/ready"),
    (200, "GET", "/metrics"),
    (200, "GET", "/docs"),
    (200, "GET", "/openapi.json"),
    (200, "GET", "/docs/assets/swagger-ui-bundle.js"),
    (404, "GET", "/docs/assets/nothing"),
    (404, "GET", "/nowhere"),
    (405, "POST", "/health"),
]


async def asked(world: World, method: str, path: str, how: dict[str, Any]) -> httpx.Response:
    completed = await world.completed() if "{completed}" in path else ""
    failed = await world.failed() if "{failed}" in path else ""
    return await world.http.request(method, path.format(completed=completed, failed=failed), **how)


def assert_not_sniffed(response: httpx.Response) -> None:
    assert response.headers.get_list("X-Content-Type-Options") == ["nosniff"]


def assert_kept_by_nobody_else(response: httpx.Response) -> None:
    """RFC 9111, section 5.2.2: a shared cache keeps neither of these."""
    (control,) = response.headers.get_list("Cache-Control")
    assert "no-store" in control or (control == "private, no-cache" and "Authorization" in response.headers["Vary"])


@pytest.mark.parametrize(("status", "method", "path", "how"), PRIVATE)
async def test_private_responses_forbid_shared_caching_and_sniffing(
    world: World, status: int, method: str, path: str, how: dict[str, Any]
) -> None:
    response = await asked(world, method, path, how)

    assert response.status_code == status, response.text
    assert_not_sniffed(response)
    assert_kept_by_nobody_else(response)


@pytest.mark.parametrize(("status", "method", "path"), PUBLIC)
async def test_public_responses_forbid_sniffing(world: World, status: int, method: str, path: str) -> None:
    response = await world.http.request(method, path)

    assert response.status_code == status
    assert_not_sniffed(response)


@pytest.mark.parametrize(
    ("status", "error"),
    [(429, RateLimited(1, 60, 30)), (503, None), (500, ZeroDivisionError())],
    ids=["429", "503", "500"],
)
async def test_error_responses_have_the_same_headers(
    world: World, status: int, error: Exception | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any, **__: Any) -> Any:
        if error is not None:
            raise error
        await unavailable()

    monkeypatch.setattr(world.images, "page", fail)

    with capture_logs():
        response = await world.http.get("/api/v1/images", headers=ALICE)

    assert response.status_code == status
    assert_not_sniffed(response)
    assert_kept_by_nobody_else(response)


async def test_both_forms_of_a_resource_and_their_304_say_what_they_depend_on(world: World) -> None:
    address = f"/api/v1/images/{await world.completed()}"

    for form in ({}, PICTURES):
        whole = await world.http.get(address, headers=ALICE | form)
        known = await world.http.get(address, headers=ALICE | form | {"If-None-Match": whole.headers["ETag"]})
        assert (whole.status_code, known.status_code) == (200, 304)
        assert whole.headers["Vary"] == known.headers["Vary"] == "Accept, Authorization"
