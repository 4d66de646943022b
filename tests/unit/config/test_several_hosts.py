"""Settings that name several servers of one service."""

import pytest

from common.adapters.redis.url import read_url
from common.adapters.sql.connections import postgres_url
from common.config.settings import load
from common.errors import WrongConfiguration
from tests.support.settings import empty_folder as empty_folder


@pytest.mark.parametrize(
    ("name", "url"),
    [
        ("postgres_url", "postgresql://u:hidden@a:5432,b,[::1]:5433/d"),
        ("rabbitmq_url", "amqp://u:hidden@a:5672, b:5672/v"),
        ("rabbitmq_url", "amqp://u:hidden@a:5672;amqp://u:hidden@b:5672"),
        ("redis_url", "rediss+sentinel://u:hidden@a,b:1/main?sentinel_password=hidden"),
    ],
)
def test_several_hosts_are_accepted_and_stay_secret(name, url):
    settings = load(**{name: url})

    assert getattr(settings, name).get_secret_value() == url
    assert "hidden" not in repr(settings)


@pytest.mark.parametrize(
    ("second", "said"), [("u:hidden/x@b", "malformed host"), ("guest:guest@b", "development password")]
)
def test_every_url_of_rabbitmq_is_checked(second, said):
    own = dict.fromkeys(("minio_access_key", "minio_secret_key", "link_keys"), "0a" * 32) | {"postgres_url": "u:p@a/d"}

    with pytest.raises(WrongConfiguration, match=f"RABBITMQ_URL.*{said}"):
        load(environment="production", rabbitmq_url=f"amqp://u:p@a/;amqp://{second}/", **own)


@pytest.mark.parametrize(
    ("name", "url"),
    [
        ("postgres_url", "postgresql://u:hidden@a/d;postgresql://u:hidden@b/d"),
        ("postgres_url", "postgresql://u:hidden@a:1,u:hidden@b:1/d"),
        ("rabbitmq_url", "amqp://u:hidden@a/v,amqp://u:hidden@b/v"),
    ],
)
def test_a_second_login_is_refused_before_a_library_shows_it(name, url):
    with pytest.raises(WrongConfiguration, match="HOST:PORT,HOST:PORT"):
        load(**{name: url})


def test_a_space_may_follow_the_comma_between_hosts_of_postgresql():
    assert postgres_url.read_url("postgresql://u:p@a:1, b:2/d", None).hosts == [("a", 1), ("b", 2)]


def test_a_sentinel_url_keeps_its_two_logins_apart():
    url = read_url(
        "REDIS_URL", "redis+sentinel://u:p%2F@@a, [::1]:2/my%20set/3?sentinel_username=s&sentinel_password=a+b%26="
    )

    assert (url.hosts, url.primary_name) == ([("a", 26379), ("::1", 2)], "my set")
    assert url.options == {"username": "u", "password": "p/@", "db": 3}
    assert url.sentinel_login == {"username": "s", "password": "a+b&="}


@pytest.mark.parametrize(
    "rest",
    [
        "a",
        "a/",
        "a,/main",
        "a:99999/main",
        "a/main/x",
        *(f"a/main?sentinel_password=x{rest}" for rest in ("&hidden=y", "&hidden", "#hidden")),
    ],
)
def test_a_wrong_sentinel_url_is_refused_without_its_password(rest):
    with pytest.raises(WrongConfiguration, match=r"REDIS_URL.*(/NAME|%26)") as refused:
        read_url("REDIS_URL", f"redis+sentinel://:hidden@{rest}")

    assert "hidden" not in str(refused.value)
