"""`image-processor audit`: lists the audit trail.

It needs only the database.
"""

import json
import sys
from collections.abc import Sequence
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import text_table, with_name
from cli.pictures.jobs.changes import time_option

if TYPE_CHECKING:
    from gateway.audit.list_entries import AuditEntryResource


def _parse_name(text: str) -> str:
    if not (text and text.isprintable()):
        raise typer.BadParameter("must be a name or an id, without control characters")
    return text


def _parse_picture(text: str) -> str:
    # File names may have characters that `isprintable` refuses, such as the narrow space in macOS's screenshots.
    if not text:
        raise typer.BadParameter("must be an image key or a file name")
    return text


_name_option = partial(typer.Option, parser=_parse_name, metavar="NAME")


def audit(
    account: Annotated[str | None, _name_option(help="only changes to this account")] = None,
    actor: Annotated[str | None, _name_option(help="only this actor, such as user:SUB or key:NAME")] = None,
    target: Annotated[str | None, _name_option(help="only this image id, webhook id or API key name")] = None,
    picture: Annotated[
        str | None, _name_option(parser=_parse_picture, help="only this whole image key or file name")
    ] = None,
    since: Annotated[datetime | None, time_option(help="only changes since then, such as 2027-01-31T14:00Z")] = None,
    until: Annotated[datetime | None, time_option(help="only changes before then")] = None,
    limit: Annotated[int, typer.Option(min=1, max=10_000, metavar="N", help="list at most this many")] = 100,
    as_json: Annotated[bool, typer.Option("--json", help="print JSON lines on a terminal, too")] = False,
    data: DATA = None,
) -> None:
    """List who deleted an image or made a key, newest first.

    Prints a table on a terminal, and otherwise one JSON object a line."""
    from gateway.audit.list_entries import audit_filter, list_entries

    only = audit_filter(account, actor, target, since, until, picture)
    settings = quiet_settings(data)
    entries, last = run_with_ports(settings, lambda ports: list_entries(ports, only, None, limit), only_reads=True)
    if sys.stdout.isatty() and not as_json:
        typer.echo(_table(entries) if entries else "No entries.")
    else:
        for entry in entries:
            typer.echo(json.dumps(entry.model_dump(mode="json")))
    if last:
        typer.echo(
            f"There are older entries. Raise --limit, or go on with --until {entries[-1].at.isoformat()}", err=True
        )
    if not settings.audit_days:
        typer.echo("AUDIT_DAYS is 0, so nothing is recorded.", err=True)


def _table(entries: Sequence[AuditEntryResource]) -> str:
    rows = [("TIME", "ACTOR", "ACTION", "ACCOUNT", "TARGET")]
    for each in entries:
        actor = with_name(each.actor, each.actor_name)
        account = with_name(each.account, each.account_name)
        rows.append((f"{each.at:%Y-%m-%d %H:%M:%SZ}", actor, each.action, account, each.target or "-"))
    return text_table(rows)
