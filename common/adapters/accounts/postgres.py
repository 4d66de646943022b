"""PostgreSQL's two roles: the owner, who migrates the database, and the programs', who read and write rows.

They get the rights of accounts/postgres.sql. That file itself needs psql, and has fixed names.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import asyncpg

from common.adapters.accounts import Accounts, login_of, to_make
from common.adapters.sql.connections.postgres_hosts import PostgresHosts
from common.adapters.sql.connections.postgres_url import read_url
from common.adapters.sql.schema.metadata import METADATA
from common.errors import Unavailable, WrongConfiguration

IS_POWERFUL = (
    "SELECT rolsuper OR rolcreaterole OR rolcreatedb OR rolbypassrls OR rolreplication FROM pg_roles WHERE rolname = $1"
)
GROUPS = (
    "SELECT pg_get_userbyid(roleid), pg_get_userbyid(grantor) FROM pg_auth_members WHERE pg_get_userbyid(member) = $1"
)
TRIGGERED = "SELECT tgfoid::regprocedure::text FROM pg_trigger WHERE tgrelid = to_regclass($1) AND NOT tgisinternal"
# 1: the database, 2: its owner, 3: the programs' role.
RIGHTS = """
ALTER DATABASE %1$I OWNER TO %2$I;
REVOKE ALL ON DATABASE %1$I FROM PUBLIC, %3$I;
GRANT CONNECT ON DATABASE %1$I TO %3$I;
REVOKE CREATE ON SCHEMA public FROM PUBLIC, %3$I;
GRANT USAGE ON SCHEMA public TO %3$I;
GRANT USAGE, CREATE ON SCHEMA public TO %2$I;
ALTER DEFAULT PRIVILEGES FOR ROLE %2$I IN SCHEMA public GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO %3$I;
ALTER DEFAULT PRIVILEGES FOR ROLE %2$I IN SCHEMA public GRANT USAGE, SELECT ON SEQUENCES TO %3$I;
CREATE TABLE IF NOT EXISTS public.alembic_version (version_num varchar(32) CONSTRAINT alembic_version_pkc PRIMARY KEY)
"""
# 1: a table, 4: what the programs may do with it.
TABLE_RIGHTS = "ALTER TABLE %1$I OWNER TO %2$I; REVOKE ALL ON %1$I FROM %3$I; GRANT %4$s ON %1$I TO %3$I"


class PostgresAccounts(Accounts):
    def __init__(
        self, admin_url: str, owner_url: str, url: str, time_limit_seconds: float, ca_file: Path | None
    ) -> None:
        self._hosts = PostgresHosts(read_url(admin_url, ca_file))
        self._admin = login_of(admin_url).name
        self._seconds = time_limit_seconds
        self._owner = to_make("POSTGRES_OWNER_URL", login_of(owner_url))
        self._app = to_make("POSTGRES_URL", login_of(url), self._admin, self._owner.name)
        self._database = unquote(urlsplit(url).path[1:])
        if not self._database or urlsplit(owner_url).path != urlsplit(url).path:
            raise WrongConfiguration("POSTGRES_OWNER_URL", "must name the same database as POSTGRES_URL")
        self.in_use = self._admin, self._owner.name, self._app.name

    def _make(self) -> str:
        asyncio.run(self._create())
        asyncio.run(self._grant())
        return f"{self._app.name} reads and writes rows of {self._database}; {self._owner.name} owns and migrates it"

    def _remove(self, name: str) -> bool:
        async def drop() -> bool:
            async with self._session(self._database) as admin:
                if is_there := await admin.fetchval(IS_POWERFUL, name) is not None:
                    await _run(
                        admin,
                        "REASSIGN OWNED BY %1$I TO %2$I; DROP OWNED BY %1$I; DROP ROLE %1$I",
                        name,
                        self._owner.name,
                    )
                return is_there

        return asyncio.run(drop())

    async def _create(self) -> None:
        async with self._session(None) as admin:
            for variable, role in (("POSTGRES_OWNER_URL", self._owner), ("POSTGRES_URL", self._app)):
                is_powerful = await admin.fetchval(IS_POWERFUL, role.name)
                if is_powerful and role.name != self._admin:
                    raise WrongConfiguration(
                        variable, f"{role.name} has more rights than it needs; choose another role"
                    )
                await _run(admin, "%s ROLE %I LOGIN PASSWORD %L", "CREATE" if is_powerful is None else "ALTER", *role)
            # An administrator who isn't a superuser can act for the owner only as a member of that role.
            if not await admin.fetchval("SELECT pg_has_role($1, 'USAGE')", self._owner.name):
                await _run(admin, "GRANT %I TO CURRENT_USER", self._owner.name)
            for group, grantor in await admin.fetch(GROUPS, self._app.name):
                await _run(admin, "REVOKE %I FROM %I GRANTED BY %I", group, self._app.name, grantor)
            if not await admin.fetchval("SELECT true FROM pg_database WHERE datname = $1", self._database):
                await _run(admin, "CREATE DATABASE %I OWNER %I", self._database, self._owner.name)

    async def _grant(self) -> None:
        """Also gives the owner the tables and the functions, if another role has made them."""
        owner = self._owner.name
        app = self._app.name
        tables = dict.fromkeys(METADATA.tables, "SELECT, INSERT, UPDATE, DELETE") | {"alembic_version": "SELECT"}
        async with self._session(self._database) as admin, admin.transaction():
            await _run(admin, RIGHTS, self._database, owner, app)
            for table, allowed in tables.items():
                if await admin.fetchval("SELECT to_regclass($1)", table):
                    await _run(admin, TABLE_RIGHTS, table, owner, app, allowed)
                for (function,) in await admin.fetch(TRIGGERED, table):
                    await _run(admin, "ALTER FUNCTION %s OWNER TO %I", function, owner)
            if await admin.fetchval("SELECT to_regproc('lock_usage') IS NOT NULL"):
                await _run(admin, "ALTER FUNCTION lock_usage OWNER TO %I", owner)
            await _run(admin, "GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO %I", app)

    @asynccontextmanager
    async def _session(self, database: str | None) -> AsyncIterator[Any]:
        try:
            connection = await self._hosts.connect(self._seconds, database=database, command_timeout=self._seconds)
            try:
                yield connection
            finally:
                await connection.close()
        except (asyncpg.InsufficientPrivilegeError, asyncpg.ClientConfigurationError) as error:
            raise WrongConfiguration("POSTGRES_ADMIN_URL", str(error.args[0])) from None
        except (
            asyncpg.PostgresError,
            asyncpg.InterfaceError,
            asyncpg.TargetServerAttributeNotMatched,
            OSError,
        ) as error:
            raise Unavailable("database", f"{type(error).__name__}: {error}") from error


async def _run(connection: Any, statements: str, *names: str) -> None:
    """Lets PostgreSQL quote the names and passwords, because such statements take no parameters."""
    await connection.execute(
        await connection.fetchval("SELECT format($1::text, VARIADIC $2::text[])", statements, names)
    )
