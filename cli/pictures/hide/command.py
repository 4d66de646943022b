"""`image-processor hide`: replaces an image with a redacted picture, and says what is still public.

The stages are: redact the picture, let the user review it, upload it under the image's key, trash the image, and
check that its links are gone. After an interruption, the same command finds its upload and goes on.

Terms:
- The area is the part of the picture that the user wants to hide.
- An earlier version is an image that once had the same key. It may show the area too.
- The redacted picture takes the image's place. Messages for users call it the copy.
"""

import asyncio
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from uuid import UUID

import httpx
import typer

from cli.api.api_client import Login
from cli.api.session import check_steps, exit_if_incomplete, logged_in
from cli.api.whole_images import with_all_pages
from cli.messages import RequestFailed, WrongUsage, printable
from cli.pictures.hide.check_links import find_old_pictures
from cli.pictures.hide.edits import Edit, check_keeps_pages, losses
from cli.pictures.hide.file_edit import FileEdit
from cli.pictures.hide.marks import suffix_of
from cli.pictures.hide.redacted import RedactedPicture
from cli.pictures.hide.replacement import Replacement
from cli.pictures.hide.review import Choices, review
from cli.pictures.hide.step_edit import StepEdit
from cli.pictures.visitor import WHERE_IT_REMAINS, path_urls, problem_lines, purge_advice, results_of, visitor_client
from cli.running import finishes
from common.config.settings import Settings
from common.domain.steps import Hidden
from image_processor_client import AsyncClient, ImageProcessorError
from image_processor_client.resources import Image

# A closed terminal and Ctrl-\ would end the process at once, leaving the unredacted files of the review in a temporary
# folder. So these signals are turned into SIGTERM, which stops the command in order.
TERMINAL_SIGNALS = (signal.SIGHUP, signal.SIGQUIT)


def requested_edit(settings: Settings, steps: str | None, file: Path | None) -> Edit:
    """Returns the edit that the steps or the file describe.

    Raises WrongUsage, RequestFailed, UnsupportedMedia and TooLarge.
    """
    if (steps is None) == (file is None):
        raise WrongUsage("give either STEPS, as in redact:300x80+40+500:000000, or an edited copy with --file")
    return FileEdit(file, settings.limits) if file else StepEdit(steps or "")


async def run_hide(
    settings: Settings,
    url: str | None,
    login: Login,
    image_id: UUID,
    edit: Edit,
    stop: asyncio.Event,
    *,
    interactive: bool,
) -> None:
    """Replaces an image with a redacted picture.

    Raises typer.Exit with the exit code, RequestFailed and WrongUsage.
    """
    if interactive and not (sys.stdin and sys.stdin.isatty()):
        raise WrongUsage("hide asks before it changes anything. Run it in a terminal, or add --yes")
    async with (
        _warning_when_stopped(stop),
        logged_in(settings, url, login, stop) as client,
        visitor_client(settings) as anonymous_client,
    ):
        steps = [edit.identity] if isinstance(edit, StepEdit) else []
        await check_steps(client, steps)
        try:
            is_done = await finishes(hide(client, anonymous_client, str(image_id), edit, interactive=interactive), stop)
        except RequestFailed as error:
            raise RequestFailed(f"{error}\nThe area may still be public.") from None
        except (ImageProcessorError, OSError) as error:
            raise RequestFailed(
                f"{printable(error)}\nThe area may still be public. Fix that, and repeat the command."
            ) from None
    exit_if_incomplete(is_done=is_done, failed=0)


@asynccontextmanager
async def _warning_when_stopped(stop: asyncio.Event) -> AsyncIterator[None]:
    """Warns that the area may still be public when the command is stopped, also by one of the terminal's signals.

    A task prints the warning as soon as `stop` is set. The end of the block would be too late, because a stop during
    the login ends the process.
    """

    async def warn() -> None:
        await stop.wait()
        with suppress(OSError):  # the terminal may be gone
            typer.echo("\nThe area may still be public.", err=True)

    old_handlers = {}
    for signal_number in TERMINAL_SIGNALS:
        if signal.getsignal(signal_number) is not signal.SIG_IGN:  # Under nohup, SIGHUP must stay ignored.
            old_handlers[signal_number] = signal.signal(signal_number, lambda *_: signal.raise_signal(signal.SIGTERM))
    warning = asyncio.create_task(warn())
    try:
        yield
    finally:
        warning.cancel()
        for signal_number, handler in old_handlers.items():
            signal.signal(signal_number, handler)


async def hide(
    client: AsyncClient, anonymous_client: httpx.AsyncClient, image_id: str, edit: Edit, *, interactive: bool
) -> None:
    """Runs the stages that an earlier run hasn't finished.

    `anonymous_client` has no login, so it shows what a visitor gets from the old links.

    Raises RequestFailed, OSError and the client's errors.
    """
    original = await client.get(image_id)
    replacement = Replacement(client, original, edit)
    await replacement.check_allowed()
    check_keeps_pages(original, edit)

    previous_upload = await replacement.find_upload()
    if previous_upload:
        typer.echo(f"Going on with the copy {previous_upload['id']} of an earlier run.")
        redacted = await _download_redacted(client, original, previous_upload, edit)
    else:
        redacted = await edit.redact(client, original)
    typer.echo("\n- ".join(["You lose:", *losses(original, edit, redacted)]))

    choices = Choices()
    if interactive:
        versions = await replacement.versions(original["key"] or original["former_key"])
        other_uploads = [version for version in versions if version["id"] != image_id and not version["is_copy"]]
        choices = await review(client, original, redacted, other_uploads)

    uploaded = previous_upload or await replacement.upload(redacted)
    uploaded = await replacement.complete(uploaded, redacted)
    uploaded = await replacement.trash(uploaded, choices.to_trash)
    key = f"the key {printable(uploaded['key'])}" if uploaded["key"] else "no key"
    typer.echo(f"The copy {uploaded['id']} has {key}, and {image_id} is in the trash.")
    if original["hold"]:
        typer.echo("It is on hold, so its unredacted file stays there until an admin ends the hold.")

    problems = await _check_links(client, anonymous_client, replacement, original, uploaded)
    if isinstance(edit, StepEdit) and Hidden.FACES in edit.hides and not interactive:
        typer.echo("The detector misses some faces, so look at the copy.")
    problems += await _report_public_images(
        client, original, await replacement.versions(uploaded["key"]), choices.to_keep
    )
    if problems:
        raise RequestFailed("\n".join([*problems, "Then repeat the command to check again."]))


async def _download_redacted(client: AsyncClient, original: Image, uploaded: Image, edit: Edit) -> RedactedPicture:
    """Downloads the redacted picture that an earlier run has uploaded."""
    size = uploaded["width"], uploaded["height"]
    is_reduced = isinstance(edit, StepEdit) and size != (original["width"], original["height"])
    content = await client.download(uploaded["id"], original=True)
    return RedactedPicture(content, suffix_of(uploaded["filename"]), size if is_reduced else None, edit.pages)


async def _check_links(
    client: AsyncClient, anonymous_client: httpx.AsyncClient, replacement: Replacement, original: Image, uploaded: Image
) -> list[str]:
    """Checks that the old links are gone. Returns a line for each link that still works, followed by advice."""
    trashed = [original, *await replacement.versions(uploaded["key"], trashed=True)]
    cache_tags = sorted({image["id"] for image in trashed})
    problems = await find_old_pictures(anonymous_client, trashed, uploaded, await path_urls(client, uploaded))
    if problems:
        return problem_lines(problems, cache_tags)
    if original["private"]:
        typer.echo("It is private, and so has no lasting links to check.")
    elif results_of(original):
        typer.echo("Its renditions' links give 404.")
    else:
        typer.echo("It has no renditions, so try a link that you shared.")
    typer.echo(f"Caches may still hold other links, and URLs by path. {purge_advice(cache_tags)}")
    typer.echo("\n".join(WHERE_IT_REMAINS))
    return []


async def _report_public_images(
    client: AsyncClient, original: Image, versions: list[Image], kept_ids: set[str]
) -> list[str]:
    """Prints the images that may still show the area, and returns what to do about each.

    `kept_ids` are the earlier versions that the user has reviewed and chosen to keep. Those count as no problem.
    """
    same_file = {
        image["id"]: image
        async for image in with_all_pages(client, client.images(owner=original["owner"], sha256=original["sha256"]))
    }
    problems = []
    for version in versions:
        if version["id"] in same_file:
            continue
        if version["id"] in kept_ids:
            typer.echo(f"kept as you chose: {version['id']}")
        elif version["private"]:
            typer.echo(f"kept, and private: {version['id']} (an earlier version)")
        else:
            typer.echo(f"still public: {version['id']} (an earlier version)")
            problems.append(_advice_on_version(version))
    for image in same_file.values():
        typer.echo(f"still public: {image['id']} (another upload of the same file)")
        problems.append(_advice_on_same_file(image))
    return problems


def _advice_on_version(image: Image) -> str:
    if image["is_copy"]:
        return f"The source's copy {image['id']} is an earlier version, and may show the area. DELETE it."
    return (
        f"The earlier version {image['id']} may show the area. Trash it. "
        "If it is another picture, run the command without --yes, and choose to keep it."
    )


def _advice_on_same_file(image: Image) -> str:
    if image["is_copy"]:
        return f"The source's copy {image['id']} is the same file. DELETE it; your sources won't fetch that file again."
    otherwise = "" if image["former_key"] else ", or hide the area there too"
    return f"The image {image['id']} is the same file. Trash it{otherwise}."
