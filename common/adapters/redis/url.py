"""Parses and checks a Redis URL. It names one server, or the sentinels that know which server is the primary.

    redis://:secret@host:6379/0?socket_timeout=2
    redis+sentinel://:secret@one:26379,two:26379/mymaster/0?sentinel_password=other

redis-py accepts any parameter, and fails on an unknown one only when it connects. So they are checked here.
"""

import re
from functools import cache
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

from redis import BlockingConnectionPool, RedisError
from redis.asyncio.connection import SSLConnection, parse_url

from common.errors import WrongConfiguration
from common.observability.telemetry import log
from common.runtime.logins import Credentials

# redis-py's other options can't be written as text, or change the responses that the adapters expect.
_SUPPORTED = re.compile(
    "host|port|db|username|password|client_name|max_connections|timeout|retry_on_timeout|health_check_interval"
    "|socket_(timeout|connect_timeout|keepalive|read_size)"
    "|ssl_(keyfile|certfile|password|cert_reqs|ca_(certs|data|path)|check_hostname|min_version|ciphers|(in|ex)clude_verify_flags)"
)
_SENTINEL_URL = re.compile(
    r"(?P<scheme>rediss?)\+sentinel://(?P<login>[^/?]*@)?(?P<hosts>[^/?]+)/(?P<name>[^/?]+)(?P<db>/[0-9]+)?/?(?P<query>\?.*)?"
)
# A `#`, or a `&` that no `name=value` follows, is probably a part of the password.
_UNESCAPED_SENTINEL_PASSWORD = re.compile(r"sentinel_password=[^&#]*(#|&[^=&]+(&|$))")
# The parameters that log in to the sentinels, and redis-py's argument for each.
_SENTINEL_LOGIN = {"sentinel_username": "username", "sentinel_user": "username", "sentinel_password": "password"}
_FORMS = "redis://[[USER]:PASSWORD@]HOST:PORT/DATABASE or redis+sentinel://[[USER]:PASSWORD@]HOST:PORT,HOST:PORT/NAME[/DATABASE]"
Host = tuple[str, int]


class RedisUrl(NamedTuple):
    """A parsed URL. The dictionaries hold arguments of redis-py's connections, and `tls` is None without TLS."""

    hosts: list[Host]  # the sentinels, or the one server
    primary_name: str  # empty without sentinels
    options: dict[str, Any]
    tls: dict[str, Any] | None
    sentinel_login: dict[str, Any]


def read_url(variable: str, url: str) -> RedisUrl:
    """Parses the URL in the setting `variable`. Raises WrongConfiguration, which names that setting."""
    options: dict[str, Any]
    try:
        if found := _SENTINEL_URL.fullmatch(url):
            hosts = [_sentinel_host(each) for each in found["hosts"].split(",")]
            primary_name = unquote(found["name"])
            url_without_hosts = found.expand(r"\g<scheme>://\g<login>\g<db>\g<query>")
            options = dict(parse_url(_checked_url(variable, _escape_plus(url_without_hosts), has_sentinels=True)))
        else:
            options = dict(parse_url(_checked_url(variable, url, has_sentinels=False)))
            hosts = [(options.get("host", "localhost"), int(options.get("port", 6379)))]
            primary_name = ""
    except ValueError:
        # The error's text could contain the password.
        raise WrongConfiguration(variable, f"must be {_FORMS}") from None

    has_tls = options.get("connection_class") is SSLConnection
    tls = {name: value for name, value in options.items() if name.startswith("ssl_")}
    login = {argument: options[name] for name, argument in _SENTINEL_LOGIN.items() if name in options}
    others = {name: options[name] for name in options if name not in {*tls, *_SENTINEL_LOGIN, "connection_class"}}
    return RedisUrl(hosts, primary_name, others, tls if has_tls else None, login)


def sentinel_credentials_in(url: str) -> Credentials:
    """Returns the sentinels' user name and password. Unlike `read_url`, it takes any text and logs nothing."""
    query = _escape_plus(url.strip().partition("?")[2])
    login = {_SENTINEL_LOGIN[name]: value for name, value in parse_qsl(query) if name in _SENTINEL_LOGIN}
    return login.get("username", ""), login.get("password", "")


def _escape_plus(text: str) -> str:
    """Keeps a plus sign in a password from being read as a space."""
    return text.replace("+", "%2B")


def _sentinel_host(text: str) -> Host:
    parts = urlsplit(f"//{text.strip()}")
    if not parts.hostname:
        raise ValueError
    return parts.hostname, parts.port or 26379


@cache  # so that each warning is logged once
def _checked_url(variable: str, url: str, *, has_sentinels: bool) -> str:
    """Returns the URL without the parameters that can't take effect, and warns of those."""
    if _UNESCAPED_SENTINEL_PASSWORD.search(url):
        raise WrongConfiguration(variable, "in sentinel_password, write %26 for & and %23 for #")
    address, _, query = url.partition("#")[0].partition("?")
    has_tls = url.startswith("rediss:")
    kept = []
    for name, value in parse_qsl(query):
        if has_sentinels and name in _SENTINEL_LOGIN:
            kept.append((name, value))
        elif not _SUPPORTED.fullmatch(name):
            follows_password = "sentinel_password" in dict(kept)
            _check_safe_to_ignore(variable, name, value, has_tls=has_tls, follows_password=follows_password)
            log.warning(f"a parameter of {variable} has no effect", parameter=name, reason="it isn't supported")
        elif name.startswith("ssl_") and not has_tls:
            log.warning(f"a parameter of {variable} has no effect", parameter=name, reason="it needs rediss://")
        else:
            _check_value(variable, name, value)
            kept.append((name, value))
    return f"{address}?{urlencode(kept)}"


def _check_safe_to_ignore(variable: str, name: str, value: str, *, has_tls: bool, follows_password: bool) -> None:
    """Refuses an unsupported parameter if going on with a warning could leak a password."""
    if follows_password:  # The name may be the rest of the password, and the warning would show it.
        raise WrongConfiguration(
            variable, "has an unknown parameter after sentinel_password; in a password write %26 for &"
        )
    asks_for_tls = name in ("ssl", "tls") and value.lower() not in ("false", "no", "off", "0")
    if asks_for_tls and not has_tls:  # The password would be sent unencrypted.
        raise WrongConfiguration(variable, f"for TLS, begin it with rediss:// and remove the parameter {name}")


def _check_value(variable: str, name: str, value: str) -> None:
    """Lets redis-py check a value by building a connection object with it, which opens no socket."""
    try:
        BlockingConnectionPool.from_url(f"rediss://?{urlencode({name: value})}").make_connection()  # type: ignore[no-untyped-call]
    except ValueError, RedisError:
        raise WrongConfiguration(
            variable, f"correct or remove the parameter {name}; redis-py refuses its value"
        ) from None
