"""Runs examples/cloudinary."""

import re

import httpx
import pytest

from tests.support.cloudinary.clients import GUARD
from tests.support.cloudinary.servers import variable
from tests.support.running.next_app import running
from tests.support.running.node import node_path
from tests.support.running.stack import Process, free_port


@pytest.fixture
def app(service, node_folder):
    port = free_port()
    environment = {"PATH": node_path(), "CLOUDINARY_URL": variable(service)}
    with (
        running(Process(["app.js", str(port)], environment, node_folder / f"app-{port}.log", ["node", *GUARD]), "Open"),
        httpx.Client(base_url=f"http://127.0.0.1:{port}", follow_redirects=True, timeout=60) as client,
    ):
        yield client


def urls_on(page):
    """Of the whole picture and of its thumbnail."""
    assert page.status_code == 200, page.text
    return re.findall(r'(?:href|src)="(.*?)"', page.text)
