"""Runs our nginx in front of a gateway."""

import threading
from contextlib import contextmanager
from uuid import UUID

import pytest

from tests.support.deployment.nginx import NGINX
from tests.support.servers.programs import from_conda_forge

CHROME = "image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8"
DIRECT_UPLOAD = f"/raw/uploads/{UUID(int=1)}?{'X-Amz-Date=1&' * 5}X-Amz-Signature={'0' * 64}"


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture(scope="module", params=["debian", "recent"])
def program(request):
    """`start` writes another configuration for old versions."""
    return str(NGINX if request.param == "debian" else from_conda_forge("nginx", "1.31").parent / "sbin/nginx")


def problem_of(response):
    problem = response.json()
    assert response.headers["Content-Type"] == "application/problem+json"
    assert set(problem) == {"type", "title", "status", "detail", "instance", "request_id"}
    assert (problem["status"], problem["request_id"]) == (response.status_code, response.headers["X-Request-ID"])
    return response.status_code, problem["type"].removeprefix("urn:image-processor:problem:")
