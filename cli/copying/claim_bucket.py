"""`image-processor claim-bucket`: makes a database the only user of its object store."""

import asyncio
import sys
from pathlib import Path

import typer

from cli.copying.folder import file_errors
from cli.installation import quiet_settings, run_with_ports
from cli.messages import RequestFailed, counted
from cli.one_process.check_objects import check_objects
from common.adapters.copied_folder import mark_as_original
from common.config.settings import Settings
from common.errors import NotMigrated
from common.ports import Ports
from common.usecases.mark_store import Ownership, claim_store, keep_only_own_marker, read_ownership, write_claim
from common.wiring import open_ports

_QUESTION = (
    "This database will carry out its waiting deletions in the store, and clear away the pictures that it doesn't "
    "know. Any other database stops deleting there. Never do this for staging on production's store.\n"
    "Claim the store? (--force skips this question)"
)


def run_claim_bucket(data: Path | None, *, force: bool) -> None:
    """Claims the store for a server's folder, or else for the database that the settings name.

    Raises WrongConfiguration, NotMigrated, Unavailable or RequestFailed.
    """
    settings = quiet_settings(data)
    # Scripts can't respond, so only a person is asked.
    if sys.stdin.isatty() and not force:
        typer.confirm(_QUESTION, abort=True)
    if settings.is_one_process:
        removed = asyncio.run(_claim_for_folder(settings, force=force))
    else:
        removed = run_with_ports(settings, lambda ports: _claim_for_database(ports, force=force))
    typer.echo(
        f"The store belongs to this database, whose sweep clears away the pictures that it doesn't know. "
        f"No other database deletes there from now on. Removed {counted(removed, 'marker')} of other databases."
    )


async def _claim_for_folder(settings: Settings, *, force: bool) -> int:
    """Needs no migration, because a restored folder gets that only when it is served."""
    async with open_ports(settings) as ports:
        await _check_may_claim(ports, force=force)
        await write_claim(ports)
        with file_errors():
            mark_as_original(settings.data_dir)
        return await keep_only_own_marker(ports)


async def _claim_for_database(ports: Ports, *, force: bool) -> int:
    await _check_may_claim(ports, force=force)
    return await claim_store(ports)


async def _may_be_shared(ports: Ports) -> bool:
    try:
        await ports.images.check()
    except NotMigrated:  # A restored folder may have no table for the sign of life yet.
        return True
    return await ports.blobs.is_shared()


async def _check_may_claim(ports: Ports, *, force: bool) -> None:
    is_anothers = await read_ownership(ports) is Ownership.FOREIGN or await _may_be_shared(ports)
    if is_anothers and not force and (await check_objects(ports)).has_only_objects:
        raise RequestFailed(
            "The store has another database's pictures, and this database has no images, so the sweep would clear "
            "them all away. Give this installation its own S3_PREFIX or folder. If nobody needs them, add --force."
        )
