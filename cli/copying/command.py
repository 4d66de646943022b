"""`image-processor backup`, `transfer` and `claim-bucket`: their options.

Each imports what it needs when it runs.
"""

from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from cli.help import Commands
from cli.installation import DATA

app = Commands()

FOLDER = Annotated[
    Path | None, typer.Option("--data", metavar="DIR", help="the server's folder; default: DATA_DIR, data")
]


@app.command()
def backup(
    target: Annotated[Path, typer.Argument(metavar="TARGET", help="a new folder, or an earlier backup of this server")],
    data: FOLDER = None,
    keep: Annotated[
        int | None,
        typer.Option(min=1, metavar="DAYS", help="add a dated backup to TARGET, and keep those of this many days"),
    ] = None,
) -> None:
    """Copy a server's data, also while it runs.

    If you run it again, it copies only new pictures. To restore, copy TARGET and run `serve --data` on the new folder.

    What a run replaces or removes stays in TARGET/earlier-backups, for the last seven days on which it ran. A backup \
of 1.x stays until you remove it.

    With --keep, TARGET holds a folder for each backup. They share their pictures' files, as hard links.

    Exits with 1 if a picture that the backup doesn't have yet is lost or damaged on the server."""
    from cli.copying.backup import run_backup
    from cli.copying.folder import used_folder
    from cli.copying.history import add_backup

    if keep:
        add_backup(used_folder(data), target, keep, datetime.now(UTC))
    else:
        run_backup(used_folder(data), target, datetime.now(UTC))


@app.command()
def transfer(
    data: FOLDER = None,
    skip_damaged: Annotated[
        bool, typer.Option("--skip-damaged", help="go on although pictures are lost or damaged")
    ] = False,
) -> None:
    """Copy a stopped server's data to PostgreSQL and a bucket.

    It writes to the database and the store that the settings name. If it was interrupted, run it again."""
    from cli.copying.folder import used_folder
    from cli.copying.transfer import run_transfer

    run_transfer(used_folder(data), skip_damaged=skip_damaged)


@app.command()
def claim_bucket(
    data: DATA = None,
    force: Annotated[
        bool,
        typer.Option("--force", help="don't ask, and claim another database's store even if this one has no images"),
    ] = False,
) -> None:
    """Confirm that this database is its object store's only user.

    The sweep removes stored files that the database doesn't know. So that it never removes another installation's
    pictures, a marker in the bucket or folder says which database the store belongs to.

    If the store has another database's marker, the service doesn't sweep. If its own database has no images, it doesn't
    even start. A clone deletes nothing in the store either: a PostgreSQL database that was restored, copied or moved,
    or a restored or transferred server's folder. Nor does a snapshot that has seen its original's signs of life.

    This command gives the store to this database, and lifts those restrictions. The sweep then clears away every
    picture that this database doesn't know, so make sure that no other installation uses the store.
    Every other database stops deleting there. In a terminal, the command asks first."""
    from cli.copying.claim_bucket import run_claim_bucket

    run_claim_bucket(data, force=force)
