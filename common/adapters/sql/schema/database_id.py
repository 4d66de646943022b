"""The random id that tells one database from another, and the place that tells a PostgreSQL database from its copy.

Copies and backups of a database share its id. A place is the server's system identifier and the database's OID. A
physical standby has both of its primary, and no address is part of them. A dump, a template, logical replication and
`pg_upgrade` bring the recorded place along to a database in which at least one of them differs.

An instance is a database on one running server. A standby or a snapshot has its original's place, but not its instance.
"""

import hashlib
import platform
from pathlib import Path
from uuid import uuid4

from sqlalchemy import select, text, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.tables import DATABASE_ID
from common.errors import FolderNotMigrated, Unavailable

# Every role may call the function, unless a provider has revoked that. PostgreSQL checks the right even in a branch
# that it doesn't take, so the call needs a statement of its own.
_DATABASE = text("""
SELECT oid::bigint AS oid,
    has_function_privilege(to_regprocedure('pg_catalog.pg_control_system()')::oid, 'EXECUTE') AS may_identify_server
FROM pg_database WHERE datname = current_database()""").columns()
_SERVER = text("SELECT system_identifier FROM pg_catalog.pg_control_system()").columns()
_INSTANCE = text("""
SELECT oid::text || '/' || extract(epoch FROM pg_postmaster_start_time())::text
FROM pg_database WHERE datname = current_database()""").columns()
_FILE = text("SELECT file FROM pragma_database_list WHERE name = 'main'")
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


async def database_id(database: Database) -> str:
    """Returns the id. Raises NotMigrated for a SQLite file that has none yet."""
    if database.is_postgres:
        return await _id_in_table(database)
    # The first migration writes this number into the file's header.
    number = (await database.scan(text("SELECT user_version FROM pragma_user_version"))).scalar_one()
    if not number:
        raise FolderNotMigrated(f"The database has no id yet; {FolderNotMigrated.advice}")
    return str(number)


async def _id_in_table(database: Database) -> str:
    reading = select(DATABASE_ID.c.value)
    if stored := (await database.execute(reading)).scalar():
        return str(stored)
    # Several programs may start at once, and the first one's id counts.
    await database.execute(database.insert(DATABASE_ID).values(id=1, value=uuid4().hex).on_conflict_do_nothing())
    return str((await database.execute(reading)).scalar_one())


async def is_in_another_place(database: Database) -> bool:
    """Returns whether a PostgreSQL database isn't in its recorded place. The first call records the place."""
    here = await _current_place(database)
    reading = select(DATABASE_ID.c.place)
    recorded = (await database.execute(reading)).scalar()
    if recorded is None:
        await _id_in_table(database)
        await database.execute(update(DATABASE_ID).where(DATABASE_ID.c.place.is_(None)).values(place=here))
        recorded = (await database.execute(reading)).scalar()
    return bool(recorded != here)


async def has_left_its_place(database: Database) -> bool:
    """Returns whether a PostgreSQL database has a recorded place, and isn't there. It records nothing."""
    recorded = (await database.scan(select(DATABASE_ID.c.place))).scalar()
    return recorded is not None and recorded != await _current_place(database)


async def record_place(database: Database) -> None:
    """Replaces the recorded place with the current one. For SQLite, see common/adapters/copied_folder.py."""
    if database.is_postgres:
        await _id_in_table(database)
        await database.execute(update(DATABASE_ID).values(place=await _current_place(database)))


async def current_instance(database: Database) -> str:
    """Returns a hash of what tells this running database from its snapshots and standbys."""
    if database.is_postgres:
        instance = (await database.execute(_INSTANCE)).scalar_one()
    else:
        instance = _instance_of_file(Path((await database.scan(_FILE)).scalar_one()))
    return hashlib.sha256(instance.encode()).hexdigest()[:32]


def _instance_of_file(file: Path) -> str:
    """A disk's snapshot keeps the inode number, but it is another device, or is used on another machine."""
    try:
        machine = _BOOT_ID.read_text(encoding="ascii")
    except OSError:  # Only Linux has it.
        machine = platform.node()
    try:
        found = file.stat()
    except OSError as error:
        raise Unavailable("database", f"cannot read {file}: {error.strerror}") from error
    return f"{machine}/{found.st_dev}/{found.st_ino}"


async def _current_place(database: Database) -> str:
    found = (await database.execute(_DATABASE)).one()
    server = (await database.execute(_SERVER)).scalar_one() if found.may_identify_server else "unknown"
    return f"{server}/{found.oid}"
