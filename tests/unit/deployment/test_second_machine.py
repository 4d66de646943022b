"""What `scripts/share` refuses, and how `scripts/join` confines its workers.

tests/compose runs both.
"""

import pytest

from compose import workers_env
from tests.support.deployment.manifests import ROOT, composed
from tests.support.settings import empty_folder as empty_folder


@pytest.mark.parametrize("address", ["100.101.102.103", "10.8.0.1", "172.31.0.1", "192.168.1.2"])
def test_addresses_of_private_networks_are_accepted(address, capsys):
    workers_env.write(address)

    assert f'\nSHARED_ADDRESS="{address}"\n' in capsys.readouterr().out


# refused
@pytest.mark.parametrize("address", ["0.0.0.0", "::", "203.0.113.7", "100.128.0.1", "172.32.0.1", "127.0.0.1", "first"])  # noqa: S104
def test_other_addresses_are_refused(address):
    with pytest.raises(SystemExit, match="WireGuard or Tailscale"):
        workers_env.write(address)


def test_kafka_is_refused(monkeypatch):
    monkeypatch.setenv("BROKER", "kafka")

    with pytest.raises(SystemExit, match="Use RabbitMQ or Redis"):
        workers_env.write("10.8.0.1")


@pytest.mark.parametrize("text", ['"a#$$1"', '"a#$$1" # "new"', "'a#$1' # it's new", "a#$1  # new"])
def test_a_secret_may_have_a_comment(monkeypatch, text):
    monkeypatch.setattr("sys.stdin", [f"LINK_KEYS={text}\r\n"])

    assert workers_env.read_secrets() == {"LINK_KEYS": "a#$1"}


def test_an_unreadable_secret_is_named(monkeypatch):
    monkeypatch.setattr("sys.stdin", ['LINK_KEYS="cut'])

    with pytest.raises(SystemExit, match=r"LINK_KEYS in workers\.env can't be read"):
        workers_env.read_secrets()


def test_workers_are_confined_as_on_the_first_machine():
    first, second = (dict(composed(file))["worker"] for file in ("docker-compose.prod.yml", "compose/workers.yml"))

    differing = {name for name in first | second if first.get(name) != second.get(name)}

    assert differing == {"scale", "env_file", "environment", "networks", "depends_on", "hostname", "extra_hosts"}


def test_git_and_builds_ignore_the_file_with_the_secrets():
    assert "workers.env*" in (ROOT / ".gitignore").read_text().split()
    built = (ROOT / ".dockerignore").read_text().splitlines()
    assert "*" in built
    assert not [line for line in built if line.startswith("!") and (ROOT / "workers.env").match(line[1:])]
