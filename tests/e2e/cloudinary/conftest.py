"""All tests of Cloudinary's clients share one server and one Node process, so each has the xdist group `cloudinary`."""

import os
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from uuid import uuid4

import cloudinary
import cloudinary.api_client.call_api
import cloudinary.uploader
import pytest

from tests.support.cloudinary.clients import NodeSdk, PythonSdk, install, running_node
from tests.support.cloudinary.loopback import allow_only_loopback
from tests.support.cloudinary.servers import BLUE, RED, plain, started, variable
from tests.support.repeats import repeats
from tests.support.running.forked import ForkedServer


@pytest.fixture(autouse=True)
def only_loopback(monkeypatch):
    """No test uses the Cloudinary account of this machine's user."""
    for name in [name for name in os.environ if name.startswith("CLOUDINARY_")]:
        monkeypatch.delenv(name)
    allow_only_loopback(monkeypatch.setattr)


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    with started(ForkedServer(tmp_path_factory.mktemp("cloudinary"), {})) as stack:
        yield stack


@pytest.fixture(scope="session")
def node_folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cloudinary-node")
    install(folder)
    return folder


@pytest.fixture(scope="session")
def node(node_folder, server):
    with running_node(node_folder, variable(server)) as call:
        yield call


@pytest.fixture
def python_sdk(server, monkeypatch):
    monkeypatch.setenv("CLOUDINARY_URL", variable(server))
    cloudinary.reset_config()
    yield PythonSdk()
    # The SDK has no public way to close its connections.
    cloudinary.uploader._http.clear()
    cloudinary.api_client.call_api._http.clear()


@pytest.fixture(params=["python", *repeats("node", "node-1")])
def sdk(request, server):
    """The server starts before `only_loopback`, which would refuse the Unix socket of the process that forks it."""
    if request.param == "python":
        return request.getfixturevalue("python_sdk")
    return NodeSdk(request.getfixturevalue("node"), request.param.replace("node", "cloudinary"))


@pytest.fixture
def folder():
    """For the public ids of one test."""
    return f"test-{uuid4().hex[:8]}"


@pytest.fixture
def red(tmp_path):
    (tmp_path / "red.png").write_bytes(plain(RED))
    return str(tmp_path / "red.png")


@pytest.fixture
def blue(tmp_path):
    (tmp_path / "blue.png").write_bytes(plain(BLUE))
    return str(tmp_path / "blue.png")


@pytest.fixture
def site(tmp_path):
    """The address of another origin, which serves `tmp_path`."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as site:
        Thread(target=site.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{site.server_port}"
        site.shutdown()
