"""Opens connections to PostgreSQL, directly or through a pooler such as PgBouncer.

A pooler may give each transaction another session. A prepared statement would then be missing, or be another process's statement
of the same name, and a setting would reach other clients. So behind a pooler, connections leave nothing in their session.
"""

import socket
from functools import partial
from typing import Any

import asyncpg
from sqlalchemy import Dialect

from common.adapters.sql.connections.postgres_hosts import PostgresHosts
from common.adapters.sql.connections.postgres_url import PostgresUrl
from common.errors import Unavailable, WrongConfiguration
from common.observability.telemetry import log

# A connection keeps its plans. One that was made while a table was small would go on reading all of it, however fast it grows.
# Statements that have no index now seem costly, and must not be compiled for that.
# A pooler invents the process id that it tells its client. Behind one, this sets nothing and returns no row.
PLANNING = "SELECT set_config('enable_seqscan', 'off', false), set_config('jit', 'off', false) WHERE pg_backend_pid() = {pid:d}"
# By default, the server notices a lost machine after two hours, and keeps its locks until then. A choice made in PostgreSQL stays.
# Probes find an idle connection. The timeout is for one whose last response is never acknowledged.
_KEEPALIVES = """
    WITH unset AS (SELECT name FROM pg_settings WHERE source = 'default')
    SELECT set_config(name, CASE name WHEN 'tcp_user_timeout' THEN '{lost:d}s' ELSE '{probe:d}s' END, false) FROM unset
    WHERE name IN ('tcp_keepalives_idle', 'tcp_keepalives_interval', 'tcp_user_timeout')
        AND pg_backend_pid() = {pid:d} AND 'tcp_keepalives_idle' IN (SELECT name FROM unset)"""
PROBE_SECONDS = 5


class _PoolerFound(Exception):
    """The connection has to be made again, without prepared statements."""


class Connector:
    def __init__(self, url: PostgresUrl) -> None:
        self._url, self._hosts = url, PostgresHosts(url)
        self._prepares = url.prepares is not False
        for parameter, reason in url.without_effect.items():
            log.warning("a parameter of POSTGRES_URL has no effect", parameter=parameter, reason=reason)

    def connect(self, dialect: Dialect, *_: Any) -> Any:
        """Returns a new connection for SQLAlchemy's event `do_connect`."""
        if self._prepares:
            try:
                return dialect.connect(async_creator_fn=self._open_for_preparing)
            except _PoolerFound:
                self._prepares = False
                log.info("the database is behind a pooler, so statements are not kept prepared")
        return dialect.connect(
            async_creator_fn=partial(self._open, statement_cache_size=0),
            prepared_statement_cache_size=0,
            prepared_statement_name_func=lambda: "",
        )

    async def _open_for_preparing(self) -> Any:
        connection = await self._open()
        settings = f"{_KEEPALIVES}; {PLANNING}".format(pid=connection.get_server_pid(), probe=PROBE_SECONDS, lost=4 * PROBE_SECONDS)
        try:
            is_direct = await connection.execute(settings) == "SELECT 1"
        except BaseException:
            connection.terminate()
            raise
        if is_direct or self._url.prepares:
            return connection
        await connection.close()
        raise _PoolerFound

    async def _open(self, **arguments: Any) -> Any:
        url = self._url
        try:
            connection = await self._hosts.connect(url.connect_seconds, **arguments)
        except TimeoutError as error:
            raise Unavailable("database", f"no connection in {url.connect_seconds} s") from error
        except asyncpg.PostgresError as error:
            if _refuses_a_parameter(error):
                raise WrongConfiguration("POSTGRES_URL", f"{error.args[0]}; correct or remove this parameter") from None
            raise
        for option in url.socket_options:
            if (connected := socket_of(connection)).family in (socket.AF_INET, socket.AF_INET6):
                connected.setsockopt(*option)
        return connection


def socket_of(connection: Any) -> Any:
    """asyncpg has no public way to a connection's socket."""
    return connection._transport.get_extra_info("socket")


def _refuses_a_parameter(error: asyncpg.PostgresError) -> bool:
    by_postgres = (asyncpg.UndefinedObjectError, asyncpg.InvalidParameterValueError, asyncpg.CantChangeRuntimeParamError)
    return isinstance(error, by_postgres) or "unsupported startup parameter" in str(error)
