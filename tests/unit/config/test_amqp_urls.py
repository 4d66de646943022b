"""A RABBITMQ_URL may name several nodes."""

from random import Random

import pytest

from common.runtime.amqp_urls import node_urls

HOSTS = ["a", "b:5673", "queue.example.com", "127.0.0.1:5672", "[::1]", "[::1]:5671"]


@pytest.mark.parametrize(
    ("url", "nodes"),
    [
        ("amqp://u:p@a:1, b:2,/v", ["amqp://u:p@a:1/v", "amqp://u:p@b:2/v"]),
        ("amqp://u:p@a,b ; amqps://x:y@c/v;", ["amqp://u:p@a", "amqp://u:p@b", "amqps://x:y@c/v"]),
        ("amqp://a/v;", ["amqp://a/v;"]),
        ("amqp:///v", ["amqp:///v"]),
        ("", [""]),
    ],
)
def test_spaces_and_spare_separators_name_no_node(url, nodes):
    assert node_urls(url) == nodes


def test_separators_in_a_login_a_virtual_host_or_a_parameter_split_nothing():
    random = Random(1)

    def text():
        return "".join(random.choices([*"a1,;@:=", "%2F", "amqp", ";amqp:"], k=random.randrange(6))) + "z"

    for _ in range(2000):
        before = random.choice(["amqp://", "amqps://"]) + random.choice(["", f"{text()}:{text()}@"])
        after = random.choice(["", "/", "//", f"/{text()}"]) + random.choice(["", f"?cafile=/{text()}"])
        hosts = random.choices(HOSTS, k=random.randint(1, 3))
        nodes = [before + host + after for host in hosts]

        assert node_urls(before + ",".join(hosts) + after) == nodes
        assert node_urls(";".join(nodes)) == nodes
