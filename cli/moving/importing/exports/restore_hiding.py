"""Gives an imported original those of its exported renditions that hide something, and finds out what is missing."""

import asyncio
from http import HTTPStatus
from pathlib import Path
from tempfile import TemporaryDirectory

from cli.moving.importing.entry import Entry
from cli.moving.importing.exports.exported_hiding import ExportedHiding, fitted_steps
from cli.moving.push.send_files import WAIT_SECONDS
from common.domain.steps import Hidden
from common.domain.visibility.hiding import hidden_by, hiding_steps
from common.formats import Format, Size
from image_processor_client import AsyncClient, Image, Refused


async def restore_hiding(client: AsyncClient, entry: Entry, image: Image) -> list[str]:
    """Makes the further renditions that the image lacks. Returns a message for each thing that isn't hidden again."""
    if _hides_area(entry.hiding) and await _has_other_size(client, entry, image):
        return [
            "It is stored here with another size than the exported image had, so that one's hidden areas don't fit. "
            "Delete the image, and import it again."
        ]
    hiding = _fitted(entry.hiding, image)
    problems = [await _problem_of_first(client, hiding, image)]
    for name, steps in hiding.further.items():
        problems.append(await _restore_rendition(client, image, name, steps, hiding.following.get(name)))
    if not image["key"] and not entry.is_keyless:
        problems.append("It is stored without its key, because its path would show everything.")
    return [problem for problem in problems if problem]


def _hides_area(hiding: ExportedHiding) -> bool:
    processings = [*hiding.first.values(), *hiding.further.values()]
    return any(Hidden.AREA in hidden_by(hiding_steps(processing)) for processing in processings)


async def _has_other_size(client: AsyncClient, entry: Entry, image: Image) -> bool:
    """Whether the image is a TIFF that was measured in another way than the exported one."""
    kind, size = _kind_and_size(image)
    if kind is not Format.TIFF or entry.size is None:
        return False
    if entry.size.stated:
        return entry.size.stated != size
    with TemporaryDirectory() as folder:
        original = Path(folder) / "original"
        await client.save(image["id"], original, original=True)
        return await asyncio.to_thread(entry.size.to_keep, original) not in (None, size)


def _fitted(hiding: ExportedHiding, image: Image) -> ExportedHiding:
    return hiding.fitted(*_kind_and_size(image))


def _kind_and_size(image: Image) -> tuple[Format, Size]:
    return Format(image["content_type"]), (image["width"], image["height"])


async def _problem_of_first(client: AsyncClient, hiding: ExportedHiding, image: Image) -> str:
    """Says why the image's first rendition isn't the exported one. Only an upload can give an image its first."""
    stored = _fitted(ExportedHiding.of_stored(image), image)
    for name, steps in hiding.first.items():
        if steps in (image["processing"], *stored.first.values()):
            continue
        focus_steps = hiding.following.get(name)
        if name == image["rendition"] and _follows(image, name, focus_steps):
            continue
        if problem := await _restore_rendition(client, image, name, steps, focus_steps):
            return problem
        return (
            f"Its rendition {name} isn't its first here, so a URL by path may show what {steps} hides. "
            "Delete the image, and import it again."
        )
    return hiding.obstacle


def _follows(image: Image, name: str, focus_steps: str | None) -> bool:
    """Whether the image's rendition follows the focus with these steps, wherever the focus is now."""
    stored = image["renditions"].get(name)
    stored_steps = stored["focus_processing"] if stored else None
    return stored_steps is not None and focus_steps in (
        stored_steps,
        fitted_steps(stored_steps, *_kind_and_size(image)),
    )


async def _restore_rendition(client: AsyncClient, image: Image, name: str, steps: str, focus_steps: str | None) -> str:
    """Makes a rendition unless the image has one of that name. Returns what is wrong, or an empty text.

    `focus_steps`: its steps with `fill:focus`, if it followed the focus.
    """
    if _follows(image, name, focus_steps):
        return ""
    stored = image["renditions"].get(name)
    if stored and steps not in (stored["processing"], fitted_steps(stored["processing"], *_kind_and_size(image))):
        return f"Its rendition {name} has other steps here, and may show what the exported one hid with {steps}."
    try:
        if not stored:
            await client.add_rendition(image["id"], name, focus_steps or steps, WAIT_SECONDS)
    except Refused as error:
        # The steps may name a plugin or a watermark that only the old service had.
        if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
            raise
        return f"Its rendition {name} hid something, and can't be made here: {steps}. {error.detail}"
    return ""
