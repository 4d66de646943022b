"""`image-processor keys`: makes, lists and revokes API keys.

These commands work directly on the database, so they need no login and no running service. Each command imports the
heavier modules inside its function, so that `--help` stays fast.
"""

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.help import Commands
from cli.installation import DATA, configure_logging, quiet_settings, run_with_ports
from cli.messages import RequestFailed, WrongUsage, printable, text_table
from common.domain.accounts.api_key import NAME, PREFIX, ApiKey
from common.domain.accounts.principal import Role
from common.errors import InvalidParameter, WrongConfiguration

if TYPE_CHECKING:
    from cli.access.keys.manage_keys import Revocation

LIFETIME_UNITS = {"s": timedelta(seconds=1), "m": timedelta(minutes=1), "h": timedelta(hours=1), "d": timedelta(days=1)}
COLUMNS = ("NAME", "ACCOUNT", "ROLE", "EXPIRES", "LAST USED")

app = Commands("Make, list and revoke API keys, also while the service runs.")

KEY_NAME = Annotated[str, typer.Argument(metavar="NAME", help="the key's name, as in backend")]


@app.command()
def add(
    name: KEY_NAME,
    account: Annotated[
        str | None, typer.Option(metavar="OWNER", help="the account whose images the key works with; default: NAME")
    ] = None,
    role: Annotated[Role, typer.Option(help="user, reader (changes nothing) or admin (all accounts)")] = Role.USER,
    expires: Annotated[
        str | None, typer.Option(metavar="TIME", help="when the key expires, as in 90d, 12h or 30m; default: never")
    ] = None,
    data: DATA = None,
) -> None:
    """Make an API key and print it. It can't be shown again."""
    from cli.access.keys.add_api_key import check_api_key
    from cli.access.keys.manage_keys import issue_api_key

    lifetime = None if expires is None else _parse_lifetime(expires)
    owner = name if account is None else account
    try:
        check_api_key(name, owner)
        if data is not None:
            _prepare_folder(data)
        settings = quiet_settings(data)
        account_id = settings.account_of(owner)
        secret = run_with_ports(settings, lambda ports: issue_api_key(ports, name, account_id, role, lifetime))
    except InvalidParameter as error:
        argument = "NAME" if error.field == "name" else "--account"
        raise WrongUsage(f"{argument}: {error.message}") from None
    typer.echo(secret)


@app.command("list")
def list_(data: DATA = None) -> None:
    """List the keys.

    It shows the name, account, role, expiry and the day of the last use, in UTC."""
    keys = run_with_ports(quiet_settings(data), lambda ports: ports.api_keys.all_api_keys(), only_reads=True)
    if not keys:
        typer.echo("There are no keys. `image-processor keys add NAME` makes one.", err=True)
        return
    typer.echo(text_table([COLUMNS, *map(_table_row, keys)]))


@app.command()
def revoke(name: KEY_NAME, data: DATA = None) -> None:
    """Revoke a key.

    Within 5 seconds, requests with the key get 401, its event streams and tickets end, and its webhooks pause. \
The command lists those tickets and webhooks.
    The images and links that were made with the key stay."""
    from cli.access.keys.manage_keys import revoke_api_key

    # Every key's secret begins with PREFIX. Refuse a secret here, so that the messages below never print one.
    if not NAME.fullmatch(name) or name.startswith(PREFIX):
        raise WrongUsage("NAME: give the key's name, which `image-processor keys list` shows")
    revocation = run_with_ports(quiet_settings(data), lambda ports: revoke_api_key(ports, name))
    if revocation is None:
        raise RequestFailed(f"There is no key named {name}. `image-processor keys list` shows all.")
    typer.echo(f"The key {name} is revoked.")
    _print_consequences(revocation)


def _print_consequences(revocation: Revocation) -> None:
    """Lists the upload tickets and the webhooks that were made with the revoked key, and stop with it."""
    if revocation.ticket_ids:
        typer.echo("These tickets and direct uploads have ended:")
        for ticket_id in revocation.ticket_ids:
            typer.echo(f"  {ticket_id}")
    if revocation.webhooks:
        typer.echo("These webhooks are paused, and their events wait for EVENT_DAYS:")
        for webhook in revocation.webhooks:
            typer.echo(printable(f"  {webhook.id}  {webhook.owner}  {webhook.url}"))
        typer.echo("If the key has leaked, delete them: DELETE /api/v1/webhooks/ID.")
        typer.echo('Otherwise, check each URL, and resume it with another key: PATCH it with {"enabled": true}.')


def _parse_lifetime(text: str) -> timedelta:
    """Parses the value of `--expires`: `90d` gives 90 days. Raises WrongUsage."""
    match = re.fullmatch(r"([1-9][0-9]{0,5})([smhd])", text)
    if match is None:
        raise WrongUsage("--expires: give a number from 1 to 999999 and d, h, m or s, as in 90d")
    number, unit = match.groups()
    return int(number) * LIFETIME_UNITS[unit]


def _prepare_folder(data: Path) -> None:
    """Creates or migrates the database, as the server would, so that a key can be made before the server starts."""
    from cli.one_process.migrate_folder import migrate_folder
    from cli.one_process.served_folder import DATABASE, create_private_files, make_private
    from cli.one_process.settings import folder_settings, is_locked, locking_data_folder
    from common.wiring import is_folder_outdated

    if is_locked(data):
        return  # The running server has prepared the folder.
    settings = folder_settings(data)
    if not (data / DATABASE).exists():
        typer.echo(f"{data} is a new folder. If your server has another one, name that with --data.", err=True)
    configure_logging("error", settings.log_format)
    try:
        data.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise WrongConfiguration("--data", f"cannot use {data}: {error.strerror}") from None
    create_private_files(data)
    for warning in make_private(data):
        typer.echo(warning, err=True)
    if is_folder_outdated(settings):
        # The earlier release's server must not start between the copy and the migration.
        with locking_data_folder(data, ""):
            migrate_folder(settings)
    else:
        migrate_folder(settings)


def _table_row(key: ApiKey) -> tuple[str, ...]:
    return key.name, key.account, key.role, _expiry_text(key), str(key.last_used_on or "never")


def _expiry_text(key: ApiKey) -> str:
    if key.expires_at is None:
        return "never"
    time = f"{key.expires_at:%Y-%m-%d %H:%M}"
    return f"{time} (expired)" if key.expires_at <= datetime.now(UTC) else time
