"""Connections to PostgreSQL or SQLite, and the translation of their errors.

Both run in autocommit: each statement is a transaction, which costs PostgreSQL one round trip. With SQLite, a single
write takes the write lock before it reads, as BEGIN IMMEDIATE does. So concurrent writers wait for each other and don't
fail as "database is locked".
"""

import asyncio
import sqlite3
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any
from weakref import WeakSet

import asyncpg
from sqlalchemy import URL, NullPool, event, exc
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, create_async_engine

from common.adapters.sql.connections.postgres_connections import Connector
from common.adapters.sql.connections.postgres_url import read_url
from common.adapters.sql.connections.sqlite_files import check_version
from common.adapters.sql.images.embedded_columns import stored_has_fact
from common.domain.images.label_checks import compared_name
from common.domain.images.search_text import searched_form, stored_form
from common.errors import Unavailable, WrongConfiguration

# These mean that the program or its data is wrong, so trying again wouldn't help.
BUGS = (
    exc.ProgrammingError,
    exc.IntegrityError,
    exc.DataError,
    asyncpg.SyntaxOrAccessError,
    asyncpg.IntegrityConstraintViolationError,
)

# Twice the size at which SQLite begins the log again, so that only a log that has grown beyond that is cut.
MAX_IDLE_LOG_BYTES = 8 * 1024 * 1024
# Run this before a write. After another connection's VACUUM, SQLite may notice the new schema only while it prepares a
# trigger that uses the search index. The write then fails with "no such table".
REFRESH_SCHEMA = "SELECT 1 FROM sqlite_master LIMIT 0"
# For the search index. It isn't stored in the file, because programs without these functions couldn't write then.
_NORMALIZE_TEXTS = """
    CREATE TEMP TRIGGER normalize_texts AFTER INSERT ON main.image_texts WHEN NEW.forms IS NULL BEGIN
        UPDATE image_texts SET given = NULL,
            forms = stored_form(given) || ' ' || (SELECT compared_name(filename) FROM images WHERE id = NEW.image_id)
        WHERE number = NEW.number;
    END"""


def open_engine(url: str, pool_size: int, time_limit_seconds: float, ca_file: Path | None = None) -> AsyncEngine:
    """Returns an engine that hasn't connected yet.

    Only SQLite's has a pool: PostgreSQL's is in postgres_pool.py.

    `url` is `postgresql://…` with the query parameters of libpq (`sslmode`, `sslrootcert`, …), or `sqlite:///PATH`.
    `time_limit_seconds`: how long SQLite waits for a lock. `ca_file`: see common/runtime/connections.py.
    """
    if url.startswith("sqlite:"):
        return _sqlite(url.removeprefix("sqlite:///"), pool_size, time_limit_seconds)
    engine = create_async_engine(
        "postgresql+asyncpg://", poolclass=NullPool, isolation_level="AUTOCOMMIT", hide_parameters=True
    )
    event.listen(engine.sync_engine, "do_connect", Connector(read_url(url, ca_file)).connect)
    return engine


class _SqliteConnection(sqlite3.Connection):
    """Closes its cursors with itself.

    A cancelled call leaves rows unfetched, and their statement would keep its lock on the database until the garbage
    collector finds the cursor.
    """

    def __init__(self, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self._cursors: WeakSet[sqlite3.Cursor] = WeakSet()

    def cursor(self, *arguments: Any, **named: Any) -> Any:
        cursor = super().cursor(*arguments, **named)
        self._cursors.add(cursor)
        return cursor

    def close(self) -> None:
        for cursor in list(self._cursors):
            cursor.close()
        self._cursors.clear()
        super().close()

    def __del__(self) -> None:
        """aiosqlite drops a connection without closing it if the task that opens it is cancelled."""
        with suppress(sqlite3.ProgrammingError):  # it couldn't be opened
            super().close()


def _sqlite(path: str, pool_size: int, time_limit_seconds: float) -> AsyncEngine:
    check_version()
    engine = create_async_engine(
        URL.create("sqlite+aiosqlite", database=path),
        connect_args={"timeout": time_limit_seconds, "factory": _SqliteConnection},
        isolation_level="AUTOCOMMIT",
        pool_size=pool_size,
        max_overflow=0,
        hide_parameters=True,
    )

    @event.listens_for(engine.sync_engine, "do_connect")
    def make_folder(*_: Any) -> None:
        Path(path).parent.mkdir(parents=True, exist_ok=True)

    event.listen(engine.sync_engine, "connect", lambda connection, _record: configure_sqlite(connection))
    return engine


def connect_sqlite(path: str, time_limit_seconds: float) -> sqlite3.Connection:
    """Returns a connection like those of an engine, for use without SQLAlchemy."""
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    connection = sqlite3.connect(path, timeout=time_limit_seconds, isolation_level=None, check_same_thread=False)
    try:
        configure_sqlite(connection)
    except BaseException:
        connection.close()
        raise
    return connection


def configure_sqlite(connection: Any) -> None:
    # SQLite's own `upper` only knows the letters of ASCII.
    connection.create_function("compared_name", 1, compared_name, deterministic=True)
    connection.create_function("has_fact", 3, stored_has_fact, deterministic=True)
    connection.create_function("searched_form", 1, searched_form, deterministic=True)
    connection.create_function("stored_form", 1, stored_form, deterministic=True)
    cursor = connection.cursor()
    # FULL: a commit has reached the disk when it returns. WAL alone would write it later.
    cursor.execute("PRAGMA synchronous = FULL")
    cursor.execute("PRAGMA fullfsync = ON")  # otherwise macOS leaves it in the drive's cache
    cursor.execute("PRAGMA foreign_keys = ON")
    # Larger transactions need temporary files otherwise, and a read-only container has no place that SQLite knows.
    cursor.execute("PRAGMA temp_store = MEMORY")
    # The log grows during a long read, such as a backup's. Without a limit, it keeps that size.
    cursor.execute(f"PRAGMA journal_size_limit = {MAX_IDLE_LOG_BYTES}")
    # The file keeps this mode. While another connection works on a new file, SQLite refuses at once, whatever the
    # timeout. Then that connection sets the mode, or the next one does. Any other error comes up again with the first
    # statement.
    with suppress(sqlite3.OperationalError):
        cursor.execute("PRAGMA journal_mode = WAL")
        cursor.execute(_NORMALIZE_TEXTS)  # fails until the table exists
    cursor.close()


async def keep_journals_in_files(connection: AsyncConnection) -> None:
    """For SQLite's statements that rewrite or sort a whole table, which take that much memory otherwise."""
    await connection.exec_driver_sql("PRAGMA temp_store = FILE")  # drops the temporary trigger
    with suppress(exc.OperationalError):
        await connection.exec_driver_sql(_NORMALIZE_TEXTS)  # fails until the table exists


@asynccontextmanager
async def connected(engine: AsyncEngine, time_limit_seconds: float | None) -> AsyncIterator[AsyncConnection]:
    """Yields a connection.

    One time limit covers waiting for the pool, connecting and the statements. Closing a connection that went silent may
    take two seconds more.

    Raises Unavailable, or WrongConfiguration for a URL that can't be used. Exceptions for bugs stay as they are.
    """
    with translated(time_limit_seconds):
        async with asyncio.timeout(time_limit_seconds), engine.connect() as connection:
            yield connection


@contextmanager
def translated(time_limit_seconds: float | None) -> Iterator[None]:
    """Translates the errors of the `with` block, as `connected` says."""
    try:
        yield
    except BUGS as error:
        if missing := cause_of(error, asyncpg.InsufficientPrivilegeError):
            # An operator has changed the role's rights. That isn't the picture's fault, and can be corrected at any
            # time.
            raise Unavailable("database", f"this role may not do that: {missing}") from error
        # SQLAlchemy counts more as a ProgrammingError than we do, such as a missing database.
        if (refusal := cause_of(error, asyncpg.PostgresError)) and not isinstance(refusal, (*BUGS, asyncpg.DataError)):
            raise _translated(error, refusal) from error
        raise
    except exc.DBAPIError as error:
        raise _translated(error, error.orig.__cause__ or error.orig if error.orig is not None else error) from error
    except (asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError) as error:
        # The last one: the server has just said that it ends this connection, which the pool had taken for idle.
        raise _translated(error, error) from error
    except TimeoutError as error:
        raise Unavailable("database", f"no response in {time_limit_seconds} s") from error
    except (exc.DisconnectionError, exc.TimeoutError, OSError) as error:
        raise Unavailable("database", f"{type(error).__name__}: {error}") from error
    except RuntimeError as error:
        # uvloop raises this for a connection that was closed a moment ago, before asyncpg has noticed.
        if "handler is closed" not in str(error):
            raise
        raise Unavailable("database", str(error)) from error


def cause_of(error: BaseException | None, *kinds: type[BaseException]) -> BaseException | None:
    """Returns the error of one of these kinds that is or caused `error`, if any."""
    while error is not None and not isinstance(error, kinds):
        error = error.__cause__ or getattr(error, "orig", None)
    return error


def _translated(error: Exception, cause: BaseException) -> Exception:
    """Translates the errors that SQLAlchemy doesn't.

    asyncpg's errors go by class, a server's by the first two characters of its SQLSTATE
    (https://www.postgresql.org/docs/current/errcodes-appendix.html), and SQLite's by code
    (https://www.sqlite.org/rescode.html).
    """
    if isinstance(cause, asyncpg.ClientConfigurationError):
        return WrongConfiguration("POSTGRES_URL", cause.args[0])  # without the second line that str adds
    data_is_wrong = isinstance(cause, asyncpg.DataError) or (getattr(cause, "sqlstate", None) or "").startswith("22")
    statement_is_wrong = getattr(cause, "sqlite_errorcode", None) == sqlite3.SQLITE_ERROR
    if data_is_wrong or statement_is_wrong:
        return error
    return Unavailable("database", f"{type(cause).__name__}: {cause}")
