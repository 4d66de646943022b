"""`image-processor migrate`: upgrades the database, and to another major version only on purpose."""

import asyncio
from contextlib import ExitStack

import typer

from cli.messages import RequestFailed, printable
from cli.one_process.settings import locking_data_folder
from common.adapters.sql.schema.major_version import earlier_database
from common.config.settings import Settings
from common.wiring import database_url, migrate, migrate_with_rollback_file

# The exit code by which scripts tell a major upgrade from a fault.
NEEDS_MAJOR = 3
_NEEDS_MAJOR = """\
image-processor: The database is of version 1.x or earlier. Nothing was changed.
Its upgrade to 2.0 has an outage, and only a backup undoes it. See docs/operations/upgrading-from-1.md.
To go on, do the checks on that page, and make a backup. Then:
  with Compose      run scripts/upgrade
  with Kubernetes   follow that page, which gives the Job --major
  otherwise         stop all gateways and workers, and run: image-processor migrate --major
To go back, start your earlier release again:
  with Compose      check it out, and run: docker compose up -d --build --force-recreate --wait
  with Kubernetes   apply its manifests"""
_STOP_THEM = (
    "Stop all gateways and workers, also on other machines, and close other sessions that may write. "
    "A pooler keeps their connections afterwards, so restart it, or run RECONNECT in PgBouncer's console. "
    "Behind a pooler, running programs of 2.0 count too. Then run this again."
)
_REMOVE_THEM = (
    "Save their definitions and drop them, or take `images` out of a publication with ALTER PUBLICATION … DROP TABLE. "
    "Then run this again, and bring them back after the upgrade. See docs/operations/upgrading-from-1.md."
)
_SESSIONS_SHOWN = 5


def run_migrate(settings: Settings, *, is_major: bool, dry_run: bool) -> None:
    """Migrates the database.

    Exits with NEEDS_MAJOR. Raises RequestFailed, NotMigrated, Unavailable or WrongConfiguration.
    """
    earlier = asyncio.run(earlier_database(database_url(settings), settings.tls_ca_file))
    if earlier is not None:
        # This comes first, because `scripts/upgrade` answers NEEDS_MAJOR by stopping the programs.
        _refuse_dependants(earlier.dependants)
        is_in_use = earlier.has_images or bool(earlier.sessions)
        if is_in_use and not is_major:
            typer.echo(_NEEDS_MAJOR, err=True)
            raise typer.Exit(NEEDS_MAJOR)
        _refuse_sessions(earlier.sessions)

    with ExitStack() as stack:
        is_earlier_folder = earlier is not None and settings.is_one_process
        if is_earlier_folder:
            # SQLite has no list of sessions, but a server locks its folder.
            stack.enter_context(locking_data_folder(settings.data_dir, ""))
        if dry_run:
            typer.echo("The database can be migrated. Nothing was changed.")
            return
        if settings.is_one_process:
            rollback_file = migrate_with_rollback_file(settings)
            if rollback_file:
                typer.echo(f"The database from before is in {rollback_file}.")
        else:
            migrate(settings)
    typer.echo("The database is up to date.")


def _refuse_dependants(dependants: list[str]) -> None:
    if dependants:
        raise RequestFailed(
            f"The upgrade from 1.x makes the table `images` anew, and can't keep what depends on it: "
            f"{printable('; '.join(dependants))}. Nothing was changed. {_REMOVE_THEM}"
        )


def _refuse_sessions(sessions: list[str]) -> None:
    if sessions:
        shown = printable("; ".join(sessions[:_SESSIONS_SHOWN]))
        raise RequestFailed(
            f"Programs of 1.x may still use the database, so nothing was changed. "
            f"Open connections: {len(sessions)} ({shown}). {_STOP_THEM}"
        )
