"""`image-processor sweep`: runs the sweep that the workers do regularly, and prints what it has found.

The sweep removes stored objects that belong to no image. It waits for a grace period first, because an upload stores
its file before its row. An original that the database doesn't know is only set aside: it is moved to
another folder for TRASH_DAYS, and put back if the database knows it again.

With a wrong or outdated database, good files would look superfluous. So the sweep removes nothing if it finds
suspiciously many (`is_doubtful`), unless the user gives --however-many. A variant is a cached picture that was made
for a URL.
"""

import asyncio
from datetime import timedelta

import typer

from cli.installation import run_with_ports
from cli.messages import RequestFailed, counted
from cli.pictures.set_aside import HOW_TO_GET_BACK, describe_folder
from common.config.settings import Settings
from common.domain.confirmed_reads import confirmed_reads
from common.ports import Ports
from common.usecases.mark_store import ADVICE, Ownership, advice_for, mark_store
from worker.upkeep.survey import Findings
from worker.upkeep.sweep import sweep


def run_sweep(settings: Settings, grace_seconds: float, *, dry_run: bool, however_many: bool) -> None:
    """Removes the objects that belong to no image.

    Raises RequestFailed if nothing was removed because the database may be the wrong one.
    """
    grace = timedelta(seconds=grace_seconds)
    findings = run_with_ports(
        settings, lambda ports: _sweep(ports, settings, grace, dry_run=dry_run, however_many=however_many)
    )
    if dry_run or not findings.is_doubtful:
        _print_findings(findings, dry_run=dry_run)
    _print_set_aside(findings, settings)
    if findings.is_doubtful:
        raise RequestFailed(
            f"The database knows nothing of {findings.unknown} of {counted(findings.objects, 'object')}, "
            "so nothing is removed. Is it the right database, and not an old copy? Then use --however-many."
        )


async def _sweep(ports: Ports, settings: Settings, grace: timedelta, *, dry_run: bool, however_many: bool) -> Findings:
    async def wait_for_grace(seconds: float) -> bool:
        """Waits between the sweep's two looks at the store. Always returns True, which tells the sweep to go on."""
        if seconds:
            typer.echo(f"Waiting for {seconds:g} s, to see which objects still belong to no image then.", err=True)
        await asyncio.sleep(seconds)
        if not dry_run:
            # Another database may have begun to use the store meanwhile.
            await _check_owns_store(ports)
        return True

    if not dry_run:
        await _check_owns_store(ports)
    # Don't wait for the database's standby after each read. The sweep does that itself before it removes anything.
    with confirmed_reads(enabled=False):
        return await sweep(
            ports,
            grace,
            wait_for_grace,
            dry_run=dry_run,
            however_many=however_many,
            trash_for=settings.retention.trash_for,
        )


async def _check_owns_store(ports: Ports) -> None:
    """Raises RequestFailed if another installation may use the store, because its files would look superfluous."""
    if hold := await ports.blobs.deletion_hold():
        raise RequestFailed(f"The bucket may have another user, so nothing is removed. {advice_for(hold)}")
    if await mark_store(ports) is not Ownership.OWN:
        raise RequestFailed(f"Another database uses the object store, so nothing is removed. {ADVICE}")


def _print_set_aside(findings: Findings, settings: Settings) -> None:
    """Prints how many of the originals that were set aside have been put back, removed and kept."""
    if findings.put_back:
        typer.echo(
            f"Put back {counted(findings.put_back, 'original')} that the database knows again. "
            "`image-processor verify --repair` makes the results again."
        )
    if findings.expired:
        typer.echo(f"Removed {counted(findings.expired, 'original')} that had been set aside for TRASH_DAYS.")
    if findings.kept_aside:
        typer.echo(
            f"Set aside for TRASH_DAYS ({settings.trash_days:g}): "
            f"{counted(findings.kept_aside, 'original')} in {describe_folder(settings)}"
        )
        typer.echo(HOW_TO_GET_BACK, err=True)


def _print_findings(findings: Findings, *, dry_run: bool) -> None:
    """Prints a line for each superfluous object and each damaged image, and then the totals."""
    removed_label = "would be removed" if dry_run else "removed"
    set_aside_label = "would be set aside" if dry_run else "set aside"
    for bucket, key in findings.superfluous:
        label = set_aside_label if key in findings.set_aside else removed_label
        typer.echo(f"{label}: {bucket}/{key}")
    for image_id in sorted(findings.damaged_images):
        typer.echo(f"without its object: image {image_id}")
    if findings.variants_forgotten:
        typer.echo(f"{removed_label}: {counted(findings.variants_forgotten, 'record')} of variants whose image is gone")
    typer.echo(
        f"{counted(findings.objects + findings.variants, 'object')}: "
        f"{len(findings.superfluous) - len(findings.set_aside)} {removed_label}, "
        f"{len(findings.set_aside)} {set_aside_label}, "
        f"{findings.foreign} not of this service and left. "
        f"{counted(len(findings.damaged_images), 'final image')} without an object. "
        f"{counted(findings.keys_expired, 'expired idempotency key')} removed."
    )
    if findings.damaged_images:
        typer.echo(
            "`image-processor verify` names the lost files, and `verify --repair` makes the results again.", err=True
        )
