"""`image-processor backup`, `transfer` and `claim-bucket`: their options. Each imports what it needs when it runs."""

from pathlib import Path
from typing import Annotated

import typer

from cli.help import Commands

app = Commands()

FOLDER = Annotated[Path | None, typer.Option("--data", metavar="DIR", help="the server's folder; default: DATA_DIR, data")]


@app.command()
def backup(
    target: Annotated[Path, typer.Argument(metavar="TARGET", help="a new folder, or an earlier backup of this server")],
    data: FOLDER = None,
) -> None:
    """Copy a server's data, also while it runs.

    Run again, it copies only new pictures. `serve --data TARGET` is the restore.

    Exits with 1 if a picture that the backup doesn't have yet is lost or damaged on the server."""
    from cli.copying.backup import run_backup
    from cli.copying.folder import used_folder

    run_backup(used_folder(data), target)


@app.command()
def transfer(
    data: FOLDER = None,
    skip_damaged: Annotated[bool, typer.Option("--skip-damaged", help="go on although pictures are lost or damaged")] = False,
) -> None:
    """Copy a stopped server's data to PostgreSQL and a bucket.

    The settings name both. Run it again after an interruption."""
    from cli.copying.folder import used_folder
    from cli.copying.transfer import run_transfer

    run_transfer(used_folder(data), skip_damaged=skip_damaged)


@app.command()
def claim_bucket(data: FOLDER = None) -> None:
    """Confirm that a restored server is its bucket's only user.

    Until then, a restored or transferred folder's server deletes no objects.
    The server then removes every picture that its database doesn't know, so no other copy may be in use."""
    from cli.copying.folder import claim, used_folder

    claim(used_folder(data))
