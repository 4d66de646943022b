"""Migrates a data folder for the commands that do so on their way, such as `standalone` and `keys add`."""

import typer

from common.config.settings import Settings
from common.wiring import migrate_with_rollback_file


def migrate_folder(settings: Settings) -> None:
    """Creates or migrates the folder's database, and says where its rollback file is.

    Raises Unavailable or LaterMajorVersion.
    """
    rollback_file = migrate_with_rollback_file(settings)
    if rollback_file:
        typer.echo(f"Migrated the database to this release. The database from before is in {rollback_file}.", err=True)
