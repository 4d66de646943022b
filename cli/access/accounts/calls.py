"""The work of the `accounts` commands: each function calls the API and prints the result.

An account owns images. Its id is the `sub` of a user's tokens, or the account of an API key. To erase an account is to
delete all of its data for good, which the service does in the background.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable

import typer

from cli.api.api_client import choose_login
from cli.api.session import EXIT_STOPPED, logged_in
from cli.copying.progress import Progress
from cli.messages import RequestFailed, counted, printable, with_name
from cli.running import finishes, run
from common.config.settings import load
from common.domain.accounts.principal import pseudonym
from common.domain.events.webhook import EVERYBODY
from common.errors import readable_size
from image_processor_client import AsyncClient, ImageProcessorError, Refused
from image_processor_client.resources import Account

POLL_SECONDS = 1.0


def call_service(work: Callable[[AsyncClient], Awaitable[None]], url: str | None, *credentials: str | None) -> None:
    """Runs `work` with a client that is logged in to the gateway.

    `credentials` are the values of --api-key, --user, --password, --client-id and --client-secret, in this order.

    Raises RequestFailed, WrongUsage, and typer.Exit after Ctrl-C.
    """
    settings = load()
    login = choose_login(settings, *credentials)

    async def work_with_plain_errors(client: AsyncClient) -> None:
        try:
            await work(client)
        except ImageProcessorError as error:
            raise RequestFailed(str(error)) from None

    async def program(stop: asyncio.Event) -> None:
        async with logged_in(settings, url, login, stop, needs_admin=True) as client:
            has_finished = await finishes(work_with_plain_errors(client), stop)
            if not has_finished:
                raise typer.Exit(EXIT_STOPPED)

    run("accounts", settings.model_copy(update={"log_level": "error"}), program)


async def print_accounts(client: AsyncClient) -> None:
    """Prints a table of all accounts, the largest first."""
    accounts = [account async for account in client.accounts()]
    typer.echo(f"{'IMAGES':>9}  {'STORED':>12}  {'CACHED':>12}  ACCOUNT")
    for account in sorted(accounts, key=_total_bytes, reverse=True):
        stored = readable_size(account["stored_bytes"])
        cached = readable_size(account["cached_bytes"]) if "cached_bytes" in account else "-"
        typer.echo(f"{account['images']:>9}  {stored:>12}  {cached:>12}  {_describe(account)}")


def _total_bytes(account: Account) -> int:
    return account["stored_bytes"] + account.get("cached_bytes", 0)


def _describe(account: Account) -> str:
    """Returns the account with its person's name, its state, its quota and the hash that logs show for it."""
    parts = [with_name(printable(account["account"]), account.get("name"))]
    if account.get("waits_for_claim"):
        parts.append("(erasing, waits for claim-bucket)")
    elif account.get("erasing"):
        parts.append("(erasing)")
    if quota := account.get("max_stored_bytes"):
        parts.append(f"(quota {readable_size(quota)})")
    parts.append(f"(hash {pseudonym(account['account'])})")
    return "  ".join(parts)


async def set_quota(client: AsyncClient, account_id: str, max_stored_bytes: int | None) -> None:
    """Sets the account's quota. None gives it the default quota again."""
    account = await client.set_quota(account_id, max_stored_bytes)
    quota = "the default quota" if max_stored_bytes is None else f"a quota of {readable_size(max_stored_bytes)}"
    typer.echo(f"{printable(account_id)} has {quota}, and has stored {readable_size(account['stored_bytes'])}.")
    if not account["images"]:
        typer.echo("It has no images yet. Check that this is the `sub` of the user's token, and not the login name.")


async def erase_and_wait(client: AsyncClient, account_id: str, *, asks: bool) -> None:
    """Says what the erasure deletes, starts it, and shows its progress.

    With `asks`, the user must confirm first. Raises RequestFailed if they don't, or if there is no such account.
    """
    account = await _find_account(client, account_id)
    if account is None:
        raise RequestFailed(
            f"Nothing was erased: found no account {printable(account_id)}. "
            "An account is the `sub` of a user's token, often a UUID, "
            "and not the login name. "
            "Find it with `image-processor accounts list`, or as the user's id at your identity provider."
        )
    image_summary = f"{counted(account['images'], 'image')} ({readable_size(account['stored_bytes'])})"
    typer.echo(
        f"This deletes all of {printable(account_id)} for good: {image_summary}, "
        "and its tickets, webhooks, API keys, events and audit entries."
    )
    await _print_unattributed_webhooks(client)
    if asks and not await _confirm():
        raise RequestFailed("Nothing was deleted.")
    images_left = await client.erase_account(account_id)
    await _wait_until_erased(client, account_id, images_left)
    typer.echo(f"{printable(account_id)} is erased.")


async def _find_account(client: AsyncClient, account_id: str) -> Account | None:
    try:
        return await client.get_account(account_id)
    except Refused as error:
        if error.slug != "not-found":
            raise
        return None


async def _wait_until_erased(client: AsyncClient, account_id: str, images_left: int) -> None:
    """Polls the account, and prints the progress, until the service has finished erasing it.

    Raises RequestFailed if the service may not delete the files.
    """
    progress = Progress("images deleted", images_left)
    while True:
        account = await _find_account(client, account_id)
        if account is None or not account.get("erasing"):
            return
        if account.get("waits_for_claim"):
            raise RequestFailed(
                f"The erasure has begun, but the files of {printable(account_id)} stay: the service's database is a "
                "clone, and its original may still need them. The erasure ends after `image-processor claim-bucket`. "
                "Run that on the server only if no other installation uses the store."
            )
        progress.advance(images_left - account["images"])
        images_left = account["images"]
        await asyncio.sleep(POLL_SECONDS)


async def _print_unattributed_webhooks(client: AsyncClient) -> None:
    """Lists the webhooks that get every account's events, and have no recorded creator.

    The erasure can't tell whether the account made such a webhook, so it leaves the decision to the admin.
    """
    webhooks = [
        webhook
        async for webhook in client.webhooks()
        if webhook["owner"] == EVERYBODY and not webhook.get("created_by")
    ]
    if not webhooks:
        return
    typer.echo("These webhooks get everybody's events, and stay because their creator is unknown:")
    for webhook in webhooks:
        typer.echo(f"  {webhook['id']}  {printable(webhook['url'])}")
    typer.echo("If one belongs to this account, remove it with DELETE /api/v1/webhooks/ID.")


async def _confirm() -> bool:
    """Asks whether to go on. Unlike `typer.confirm`, it doesn't block the event loop, which handles Ctrl-C."""
    typer.echo("Go on? [y/N]: ", nl=False)
    loop = asyncio.get_running_loop()
    has_line = asyncio.Event()
    loop.add_reader(sys.stdin.fileno(), has_line.set)
    try:
        await has_line.wait()
    finally:
        loop.remove_reader(sys.stdin.fileno())
    return sys.stdin.readline().strip().lower() in ("y", "yes")
