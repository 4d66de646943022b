"""Reads a Redis URL.

The SDK accepts any parameter, and fails on an unknown one only when it connects.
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

# The SDK's other options can't be written as text, or change the responses that the adapters expect.
_USABLE = re.compile(
    "host|port|db|username|password|client_name|max_connections|timeout|retry_on_timeout|health_check_interval"
    "|socket_(timeout|connect_timeout|keepalive|read_size)"
    "|ssl_(keyfile|certfile|password|cert_reqs|ca_(certs|data|path)|check_hostname|min_version|ciphers|(in|ex)clude_verify_flags)"
)
_SENTINEL_URL = re.compile(
    r"(?P<scheme>rediss?)\+sentinel://(?P<login>[^/?]*@)?(?P<hosts>[^/?]+)/(?P<name>[^/?]+)(?P<db>/[0-9]+)?/?(?P<query>\?.*)?"
)
_SENTINEL_LOGIN = {"sentinel_username": "username", "sentinel_user": "username", "sentinel_password": "password"}
_FORMS = "redis://[[USER]:PASSWORD@]HOST:PORT/DATABASE or redis+sentinel://[[USER]:PASSWORD@]HOST:PORT,HOST:PORT/NAME[/DATABASE]"
Host = tuple[str, int]


class RedisUrl(NamedTuple):
    """With a `primary_name`, the `hosts` are sentinels.

    The dictionaries hold arguments of the SDK's connections.
    """

    hosts: list[Host]
    primary_name: str
    options: dict[str, Any]
    tls: dict[str, Any] | None
    sentinel_login: dict[str, Any]


def read_url(variable: str, url: str) -> RedisUrl:
    """Parses a Redis URL, with or without sentinels.

    Raises WrongConfiguration, which names `variable`.
    """
    sentinels = []
    name = ""
    try:
        if found := _SENTINEL_URL.fullmatch(url):
            sentinels, name = [_sentinel_host(each) for each in found["hosts"].split(",")], unquote(found["name"])
            # A plus sign in a password is no space.
            url = found.expand(r"\g<scheme>://\g<login>\g<db>\g<query>").replace("+", "%2B")
        options: dict[str, Any] = dict(parse_url(_usable_url(variable, url, has_sentinels=bool(found))))
        hosts = sentinels or [(options.get("host", "localhost"), int(options.get("port", 6379)))]
    except ValueError:
        # Its text could contain the password.
        raise WrongConfiguration(variable, f"must be {_FORMS}") from None
    login = {
        argument: options.pop(parameter) for parameter, argument in _SENTINEL_LOGIN.items() if parameter in options
    }
    tls = {key: options.pop(key) for key in list(options) if key.startswith("ssl_")}
    return RedisUrl(
        hosts, name, options, tls if options.pop("connection_class", None) is SSLConnection else None, login
    )


def sentinel_credentials_in(url: str) -> Credentials:
    """Returns the sentinels' credentials.

    Unlike `read_url`, it takes any text and logs nothing.
    """
    asked = parse_qsl(url.strip().partition("?")[2].replace("+", "%2B"))
    login = {_SENTINEL_LOGIN[name]: value for name, value in asked if name in _SENTINEL_LOGIN}
    return login.get("username", ""), login.get("password", "")


def _sentinel_host(text: str) -> Host:
    parts = urlsplit(f"//{text.strip()}")
    if not parts.hostname:
        raise ValueError
    return parts.hostname, parts.port or 26379


@cache
def _usable_url(variable: str, url: str, *, has_sentinels: bool) -> str:
    """Removes the parameters that can't take effect, and warns of them once.

    Raises WrongConfiguration, which names `variable`.
    """
    address, _, query = url.partition("#")[0].partition("?")
    has_tls = url.startswith("rediss:")
    usable = []
    if re.search(r"sentinel_password=[^&#]*(#|&[^=&]+(&|$))", url):
        raise WrongConfiguration(variable, "in sentinel_password, write %26 for & and %23 for #")
    for name, value in parse_qsl(query):
        if has_sentinels and name in _SENTINEL_LOGIN:
            usable.append((name, value))
            continue
        if "sentinel_password" in dict(usable) and not _USABLE.fullmatch(name):
            # The warning below could show a part of the password.
            raise WrongConfiguration(
                variable, "has an unknown parameter after sentinel_password; in a password write %26 for &"
            )
        if name in ("ssl", "tls") and not has_tls and value.lower() not in ("false", "no", "off", "0"):
            # A warning isn't enough: the password would be sent unencrypted.
            raise WrongConfiguration(variable, f"for TLS, begin it with rediss:// and remove the parameter {name}")
        if not _USABLE.fullmatch(name) or (name.startswith("ssl_") and not has_tls):
            reason = "it needs rediss://" if _USABLE.fullmatch(name) else "it isn't supported"
            log.warning(f"a parameter of {variable} has no effect", parameter=name, reason=reason)
            continue
        try:
            # opens no socket
            BlockingConnectionPool.from_url(f"rediss://?{urlencode({name: value})}").make_connection()  # type: ignore[no-untyped-call]
        except ValueError, RedisError:
            raise WrongConfiguration(
                variable, f"correct or remove the parameter {name}; redis-py refuses its value"
            ) from None
        usable.append((name, value))
    return f"{address}?{urlencode(usable)}"
