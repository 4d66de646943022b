"""A proxy serves the gateway under a path, or changes its entity tags."""

import pytest
from structlog.testing import capture_logs

from tests.support.api.gateway import ALICE, running

URL = "https://example.com/pictures"


@pytest.mark.parametrize("path", ["", "/pictures", "/api", "/image", "/our/b%C3%BCcher"])
async def test_location_has_the_path_and_can_be_followed_without_the_proxy(path):
    async with running(public_url=f"https://example.com{path}") as world:
        upload = await world.upload()
        own = f"/api/v1/images/{upload.json()['id']}"

        assert (upload.headers["Location"], upload.json()["links"]["self"]) == (path + own, own)
        assert (await world.get(path + own)).status_code == 200
        assert (await world.get("/image/{}", upload.json()["id"])).status_code == 409


@pytest.mark.parametrize(
    "rest", ["/metrics", "/metrics%0A", "/%6Detrics", "/health/ready", "/pictures/health", "%2Fhealth", "health"]
)
async def test_the_path_is_no_way_around_a_rule_of_the_proxy(rest):
    async with running(public_url=URL) as world:
        assert (await world.get(f"/pictures{rest}")).status_code == 404


@pytest.mark.parametrize("route", ["/t/hush", "/imgproxy/hush/a", "/thumbor/hush/a", "/api/v1/images"])
async def test_both_spellings_are_refused_and_logged_alike(route):
    async with running(public_url=URL) as world:
        with capture_logs() as lines:
            plain, below = [
                await world.http.get(path + route, headers={"X-Request-ID": "1"}) for path in ("", "/pictures")
            ]

    assert (below.status_code, below.headers) == (plain.status_code, plain.headers)
    assert [line["path"] for line in lines if line["event"] == "request"] == [route.replace("hush", "...")] * 2


@pytest.mark.parametrize("suffix", ["-gzip", "-br", "-zstd", "--gzip", "-br-gzip"])
async def test_a_tag_with_a_compression_names_only_its_own_version(suffix):
    async with running() as world:
        path = f"/api/v1/images/{await world.completed()}"
        tag = (await world.get(path)).headers["ETag"][:-1] + suffix + '"'

        async def read_and_change(label):
            read = await world.get(path, If_None_Match=tag)
            changed = await world.http.patch(path, headers=ALICE | {"If-Match": tag}, json={"tags": [label]})
            return read.status_code, changed.status_code

        assert await read_and_change("fresh") == (304, 200)
        assert await read_and_change("stale") == (200, 412)
