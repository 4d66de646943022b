"""The guards keep the SDKs from their default hosts.

A stub replaces the network, so a broken guard sends nothing.
"""

import socket

import cloudinary.api
import cloudinary.uploader
import pytest

from tests.support.cloudinary.clients import GUARD
from tests.support.cloudinary.loopback import NotLoopback, allow_only_loopback
from tests.support.cloudinary.servers import ACCOUNT
from tests.support.running.node import run_in

pytestmark = pytest.mark.xdist_group("cloudinary")

STUB = """
const reached = () => { throw new Error("reached the network") };
require("node:net").Socket.prototype.connect = require("node:dns").lookup = reached;
"""
ATTEMPTS = """
const attempts = [
  ...["cloudinary", "cloudinary-1"].flatMap((name) => [
    () => require(name).v2.uploader.destroy("cat"),
    () => require(name).v2.api.ping(),
  ]),
  () => fetch("http://pictures.invalid/"),
  () => require("node:net").connect(80, "pictures.invalid"),
  () => require("node:net").connect(80, "127.0.0.1"),
];
for (const attempt of attempts) {
  try { await attempt() } catch (error) { console.log((error.cause ?? error).message) }
}
"""


class ReachedTheNetwork(Exception):
    pass


def test_python_reaches_only_loopback(monkeypatch):
    def reached(*_, **__):
        raise ReachedTheNetwork

    monkeypatch.setattr(socket, "getaddrinfo", reached)
    monkeypatch.setattr(socket.socket, "connect", reached)
    allow_only_loopback(monkeypatch.setattr)
    cloudinary.reset_config()

    with pytest.raises(NotLoopback, match=r"api\.cloudinary\.com"):
        cloudinary.uploader.destroy("cat", **ACCOUNT)
    with pytest.raises(NotLoopback, match=r"api\.cloudinary\.com"):
        cloudinary.api.ping(**ACCOUNT)
    with socket.socket() as connection:
        with pytest.raises(NotLoopback):
            connection.connect(("pictures.invalid", 80))
        with pytest.raises(ReachedTheNetwork):
            connection.connect(("127.0.0.1", 80))


@pytest.mark.slow
def test_node_reaches_only_loopback(node_folder):
    (node_folder / "stub.cjs").write_text(STUB)
    (node_folder / "attempts.cjs").write_text(f"(async () => {{{ATTEMPTS}}})()")

    output = run_in(
        node_folder, "node", "--require", "./stub.cjs", *GUARD, "attempts.cjs", CLOUDINARY_URL="cloudinary://1:2@demo"
    )

    refusals = ["api.cloudinary.com is not loopback"] * 4 + ["pictures.invalid is not loopback"] * 2
    assert output.splitlines() == [*refusals, "reached the network"]
