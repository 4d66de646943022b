"""Reads a PostgreSQL URL as providers print it, for libpq or for another driver.

asyncpg knows only some of libpq's parameters, and sends the rest to the server as settings, which refuses them. So this
takes out those that are meant for the client. Source:
https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-PARAMKEYWORDS
"""

import os
import re
import socket
import ssl
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from asyncpg import connect_utils

from common.errors import WrongConfiguration
from common.runtime.connections import trusting
from common.runtime.logins import Login, credentials_in

VERIFYING = ("verify-ca", "verify-full")
ENCRYPTING = ("require", *VERIFYING)
# asyncpg reads these only if it makes the TLS context itself.
TLS_DETAILS = {"sslcert", "sslcrl", "ssl_min_protocol_version", "ssl_max_protocol_version"}
CONNECT_SECONDS = 60
SWITCH = dict.fromkeys(("1", "true", "on", "yes"), True) | dict.fromkeys(("0", "false", "off", "no"), False)
# The name of each socket option, and the largest value that Linux takes.
TCP_OPTIONS = {
    "keepalives_idle": ("TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE", 32_767),
    "keepalives_interval": ("TCP_KEEPINTVL", 32_767),
    "keepalives_count": ("TCP_KEEPCNT", 127),
    "tcp_user_timeout": ("TCP_USER_TIMEOUT", 2**31 - 1),
}
KEEPALIVE_DEFAULTS = {"keepalives_idle": 30, "keepalives_interval": 5, "keepalives_count": 3}
LACKING = "the driver doesn't support it"
WITHOUT_EFFECT = {
    **dict.fromkeys(("gssdelegation", "load_balance_hosts", "min_protocol_version", "max_protocol_version"), LACKING),
    **dict.fromkeys(("require_auth", "requirepeer", "scram_client_key", "scram_server_key"), LACKING),
    **dict.fromkeys(("oauth_issuer", "oauth_client_id", "oauth_client_secret", "oauth_scope"), LACKING),
    **dict.fromkeys(("sslcertmode", "sslcompression", "sslcrldir", "sslkeylogfile", "sslsni"), LACKING),
    **dict.fromkeys(("supa", "uselibpqcompat"), "it is meant for another driver"),
    **dict.fromkeys(("pool_timeout", "socket_timeout"), "set SERVICE_TIMEOUT_SECONDS"),
    "connection_limit": "set POSTGRES_POOL_SIZE",
    "hostaddr": "write the address as the URL's host",
    "schema": "the role's search_path chooses the schema",
}


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class PostgresUrl:
    """What a PostgreSQL URL says about how to connect.

    `dsn`, `tls` and `connect_seconds` are for asyncpg, and `socket_options` for `setsockopt`.
    `prepares`: whether connections may keep prepared statements, if the URL says so. `without_effect`: the parameters
    that do nothing, and why.
    `hosts`: names and ports, or none if asyncpg has to find the server. `target`: the `target_session_attrs`, if any.
    """

    dsn: str
    login: Login
    hosts: list[tuple[str, int]]
    target: str | None
    tls: ssl.SSLContext | None
    connect_seconds: float
    socket_options: list[tuple[int, int, int]]
    prepares: bool | None
    without_effect: dict[str, str]


def read_url(url: str, ca_file: Path | None) -> PostgresUrl:
    """Parses a PostgreSQL URL, or raises WrongConfiguration.

    `ca_file`: see common/runtime/connections.py.
    """
    server, _, query = url.partition("?")
    asked = dict(parse_qsl(query))
    without_effect = {name: why for name, why in WITHOUT_EFFECT.items() if asked.pop(name, None)}
    _take_synonyms(asked)
    tls = _take_trust(asked, ca_file)
    without_effect |= _take_protections(asked)
    socket_options = _take_socket_options(asked, without_effect)
    connect_seconds = _take_number(asked, "connect_timeout") or CONNECT_SECONDS
    is_pooled = _take_switch(asked, "pgbouncer")
    prepares = _take_switch(asked, "prepared_statements")
    return PostgresUrl(
        dsn=f"{server}?{urlencode(asked, safe='/', quote_via=quote)}" if asked else server,
        login=Login(url, parse=credentials_in),
        hosts=_hosts(server, asked),
        target=asked.get("target_session_attrs") or os.environ.get("PGTARGETSESSIONATTRS"),
        tls=tls,
        connect_seconds=connect_seconds,
        socket_options=socket_options,
        prepares=False if is_pooled and prepares is None else prepares,
        without_effect=without_effect,
    )


def _hosts(server: str, asked: dict[str, str]) -> list[tuple[str, int]]:
    """Uses asyncpg's private parser, so that both agree.

    Leaves Unix sockets, service files and mistakes to asyncpg.
    """
    parse = connect_utils._parse_hostlist  # type: ignore[attr-defined]  # the stubs lack private names
    try:
        if listed := urlsplit(server).netloc.split("@", 1)[-1]:
            hosts, ports = parse(listed.replace(" ", ""), None, unquote=True)
        else:
            hosts, ports = parse(
                asked["host"], [int(port) for port in asked["port"].split(",")] if "port" in asked else None
            )
    except ValueError, LookupError:
        return []
    return (
        []
        if "service" in asked or any(host[:1] in ("", "/") for host in hosts)
        else list(zip(hosts, ports, strict=True))
    )


def _take_synonyms(asked: dict[str, str]) -> None:
    if name := asked.pop("fallback_application_name", None):
        asked.setdefault("application_name", name)
    if _take_switch(asked, "requiressl"):
        asked.setdefault("sslmode", "require")
    if mode := asked.pop("ssl", "").lower():
        asked.setdefault("sslmode", mode if mode not in SWITCH else "require" if SWITCH[mode] else "disable")
    if mode := asked.get("sslmode", "").lower():
        asked["sslmode"] = "require" if mode == "no-verify" else mode.replace("_", "-")


def _take_trust(asked: dict[str, str], ca_file: Path | None) -> ssl.SSLContext | None:
    """Without a file of CAs, libpq verifies with `~/.postgresql/root.crt` or not at all.

    This verifies with the system's CAs, like the other adapters.
    """
    if asked.get("sslrootcert") == "system":
        # Anybody can get a certificate from a public CA, so it proves nothing without the host's name.
        if asked.get("sslmode", "require") not in ENCRYPTING:
            raise WrongConfiguration("POSTGRES_URL", "sslrootcert=system needs sslmode=verify-full")
        asked["sslmode"] = "verify-full"
        del asked["sslrootcert"]
        if TLS_DETAILS & asked.keys() and (bundle := ssl.get_default_verify_paths().cafile):
            asked["sslrootcert"] = bundle
    elif ca_file is not None:
        asked.setdefault("sslrootcert", str(ca_file))
    if "sslrootcert" in asked or "sslcert" in asked or asked.get("sslmode") not in VERIFYING:
        return None
    context = trusting(None)
    context.check_hostname = asked["sslmode"] == "verify-full"
    context.set_alpn_protocols(["postgresql"])  # for sslnegotiation=direct
    return context


def _take_protections(asked: dict[str, str]) -> dict[str, str]:
    """asyncpg has neither channel binding nor GSSAPI encryption.

    A URL that requires one must not connect in plain text.
    """
    without_effect = {}
    for name in ("channel_binding", "gssencmode"):
        value = asked.pop(name, "disable").lower()
        if value not in ("disable", "prefer", "require"):
            raise WrongConfiguration("POSTGRES_URL", f"{name} must be disable, prefer or require")
        if value == "prefer":
            without_effect[name] = LACKING
        elif value == "require":
            without_effect[name] = (
                f"{LACKING}; TLS is required instead, and sslmode=verify-full proves who the server is"
            )
            mode = asked.get("sslmode") or os.environ.get("PGSSLMODE", "prefer")
            if mode == "disable":
                raise WrongConfiguration(
                    "POSTGRES_URL", f"{name}=require needs TLS; remove it, or set sslmode=verify-full"
                )
            if mode in ("allow", "prefer"):
                asked["sslmode"] = "require"
    return without_effect


def _take_socket_options(asked: dict[str, str], without_effect: dict[str, str]) -> list[tuple[int, int, int]]:
    options = []
    for name, (option, maximum) in TCP_OPTIONS.items():
        given = _take_number(asked, name)
        if (value := given or KEEPALIVE_DEFAULTS.get(name)) and hasattr(socket, option):
            options.append((socket.IPPROTO_TCP, getattr(socket, option), min(value, maximum)))
        elif given:
            without_effect[name] = "this operating system doesn't support it"
    if _take_switch(asked, "keepalives") is not False:
        options.append((socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1))
    return options


def _take_number(asked: dict[str, str], name: str) -> int:
    """Returns 0 for the default, which libpq also takes a negative number for."""
    text = asked.pop(name, "0").strip()
    if not re.fullmatch(r"-?[0-9]{1,10}", text):
        raise WrongConfiguration("POSTGRES_URL", f"{name} must be a whole number, as in {name}=10")
    return max(int(text), 0)


def _take_switch(asked: dict[str, str], name: str) -> bool | None:
    text = asked.pop(name, "").lower()
    if text and text not in SWITCH:
        raise WrongConfiguration("POSTGRES_URL", f"{name} must be 1, 0, true or false")
    return SWITCH.get(text)
