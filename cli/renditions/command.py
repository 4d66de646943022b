"""`image-processor renditions`: gives stored images one more picture."""

from contextlib import aclosing
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated

import typer

from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import counted
from common.errors import InvalidParameter, InvalidProcessing

if TYPE_CHECKING:
    from common.ports import Ports

app = Commands("Make further pictures from images that are stored already.")

DAYS = ["%Y-%m-%d", "%Y-%m-%dT%H:%M:%S"]


@app.command()
def add(
    name: Annotated[str, typer.Argument(help="the rendition's name, as in thumb")],
    processing: Annotated[str, typer.Argument(help="its steps, as in 'resize:200x200:fill|format:webp', or a preset as @NAME")],
    since: Annotated[
        datetime | None, typer.Option(formats=DAYS, metavar="DATE", help="only uploads since then, as in 2026-01-31 (UTC)")
    ] = None,
    owner: Annotated[str | None, typer.Option(metavar="SUBJECT", help="only images of this user (the token's `sub`)")] = None,
    data: DATA = None,
) -> None:
    """Give every stored image one more rendition.

    This has low priority, so new uploads come first.
    Stop it at any time, and run it again to go on: images that have the rendition are left alone."""
    # Here, because every other command would import the gateway, too.
    from cli.renditions.add_to_all import Totals, add_to_all
    from common.domain.upload_options import check_name
    from gateway.requests.parameters import resolved
    from gateway.state import rendition_policy

    settings = quiet_settings(data)
    try:
        check_name(name)
        steps = resolved(processing, settings)
    except (InvalidParameter, InvalidProcessing) as error:
        raise typer.BadParameter(error.detail) from None
    began = since.replace(tzinfo=UTC) if since else None
    done: Totals | None = None

    async def run(ports: "Ports") -> None:
        nonlocal done
        started, first = datetime.now(UTC), began
        with typer.progressbar(length=1000, label=f"Adding {name}") as bar:
            async with aclosing(add_to_all(ports, name, steps, rendition_policy(settings), owner=owner, since=began)) as steps_done:
                async for done in steps_done:
                    # Images are visited in the order of their uploads, so time tells how far this is.
                    first = first or done.reached
                    whole = max((started - first).total_seconds(), 1.0)
                    bar.update(round(1000 * (done.reached - first).total_seconds() / whole) - bar.pos)
            bar.update(1000 - bar.pos)

    try:
        run_with_ports(settings, run)
        if done is None:
            typer.echo("There are no such images.")
    finally:
        if done is not None:
            refused = f", and {counted(done.refused, 'image')} can't have it" if done.refused else ""
            typer.echo(f"{counted(done.added, 'image')} will get it; {done.had_it} had it already{refused}.")
