"""Who may read a gateway's /metrics."""

import pytest

from tests.support.api.gateway import ADMIN, ALICE, running

PUBLIC_URL = "https://images.example.com"


@pytest.mark.parametrize(
    "url", [PUBLIC_URL, "https://Example.com.:8443/a", "https://bücher.example", "http://1.2.3.4", "http://[2a00::1]"]
)
async def test_no_host_name_opens_the_public_port(url):
    async with running(public_url=url) as world:
        for host in ("images.example.com", "alias.example.com", "127.0.0.1:3000", "gateway:3000", "localhost:3090"):
            assert (await world.http.get("/metrics", headers={"Host": host})).status_code == 404
            assert (await world.http.get("/health/ready", headers={"Host": host})).status_code == 200


@pytest.mark.parametrize("url", ["http://images:3000", "http://10.0.0.5:3000", "http://images.localhost:3000"])
async def test_a_private_gateway_has_metrics_on_its_own_port(url):
    async with running(public_url=url) as world:
        assert (await world.http.get("/metrics")).status_code == 200


@pytest.mark.parametrize("hide_metrics", [True, False])
@pytest.mark.parametrize(("headers", "status"), [(ADMIN, 200), (ALICE, 403), ({"Authorization": "Bearer x"}, 401)])
async def test_only_an_admin_reads_them_on_the_public_port(hide_metrics, headers, status):
    async with running(public_url=PUBLIC_URL, hide_metrics=hide_metrics) as world:
        response = await world.http.get("/metrics", headers=headers | {"X-Forwarded-For": "192.0.2.1"})

    assert (response.status_code, "image_processor_" in response.text) == (status, status == 200)


async def test_the_metrics_port_has_nothing_but_metrics():
    """The client is in this process, and its URL's port stands for the socket's."""
    async with running(public_url=PUBLIC_URL) as world:
        assert (await world.http.get("http://localhost:3090/metrics")).status_code == 200
        assert (await world.http.get("http://localhost:3090/api/v1/images", headers=ALICE)).status_code == 404


async def test_the_public_port_is_never_the_metrics_port():
    async with running(public_url=PUBLIC_URL, gateway_port=3090) as world:
        assert (await world.http.get("http://localhost:3090/metrics")).status_code == 404
        assert (await world.http.get("http://localhost:3090/api/v1/images", headers=ALICE)).status_code == 200
