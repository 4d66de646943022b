"""Find the images that a processing lays over a picture as watermarks, and keep those that are a source's copies."""

from collections.abc import Collection, Iterable
from uuid import UUID

from common.domain.images.image import KeyedOriginal, Original
from common.domain.processings.cost import MarkSizes
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Watermark
from common.domain.visibility.viewers import LINK_HOLDER, Viewed, view_of
from common.errors import FileLost, ImageNotFound, InvalidProcessing, OriginalDeleted
from common.formats import Format
from common.ports import Ports
from common.usecases.fetch_file import find_mark
from gateway.images.copy_files import LOST, keep_original


async def check_marks(
    ports: Ports, owner: str, processings: Iterable[Processing], operators_marks: Collection[UUID] = ()
) -> list[Viewed]:
    """Returns the watermarks of these processings, each once.

    Raises InvalidProcessing unless each is an image of this owner, or one of `operators_marks`. Somebody else's looks
    like one that doesn't exist. Raises OriginalDeleted if one has only its results left.
    A mark that isn't public is refused here, but still serves the jobs that wait, so that none fails because of that.
    """
    marks = []
    for mark_id in dict.fromkeys(mark_id for steps in processings for mark_id in steps.marks):
        mark = await ports.images.viewed(mark_id)
        if mark is None or (mark.owner != owner and mark_id not in operators_marks):
            raise InvalidProcessing(
                f"watermark:{mark_id}: the picture's owner has no image with this id. "
                "Upload the mark with the same account, and use the id of that upload."
            )
        _check_public(mark)
        if not mark.has_original:
            raise OriginalDeleted(
                f"watermark:{mark_id}: this image's original was deleted. "
                "Upload the same file again under its key, or use another mark.",
                mark_id,
            )
        marks.append(mark)
    return marks


def _check_public(mark: Viewed) -> None:
    try:
        view_of(LINK_HOLDER, mark.standing)
    except ImageNotFound:
        raise InvalidProcessing(f"watermark:{mark.id}: this image {_advice(mark)}, or use another mark.") from None


def _advice(mark: Viewed) -> str:
    if mark.standing.is_trashed:
        return "is in the trash. Restore it"
    if mark.standing.is_refused:
        return "has a file that was taken down or closed. Publish that file again"
    if mark.standing.is_private:
        return "is private, and a watermark shows in other pictures. Make it public with private=false"
    return "isn't public now. Change its window"


async def closed_marks(ports: Ports, owner: str, mark_ids: Iterable[UUID]) -> frozenset[UUID]:
    """Returns those of the owner's watermarks that `check_marks` would refuse now."""
    closed = set()
    for mark_id in mark_ids:
        try:
            await check_marks(ports, owner, [parse(f"{Watermark.name}:{mark_id}")])
        except InvalidProcessing, OriginalDeleted:
            closed.add(mark_id)
    return frozenset(closed)


def sizes_of(marks: Iterable[Original]) -> MarkSizes:
    """Returns the sizes that count for a render's cost.

    An SVG is drawn only as large as it is needed.
    """
    return {mark.id: (mark.width, mark.height) for mark in marks if not Format(mark.content_type).is_drawn}


async def keep_marks(ports: Ports, owner: str, processings: Iterable[Processing]) -> None:
    """Calls `keep_mark` for each of the owner's watermarks that is still there."""
    for mark_id in {mark_id for steps in processings for mark_id in steps.marks}:
        if mark := await find_mark(ports, owner, mark_id):
            await keep_mark(ports, mark)


async def keep_mark(ports: Ports, mark: KeyedOriginal) -> None:
    """Makes a copy durable and pins it, so that no 404 or eviction deletes it.

    Raises what `keep_original` does.
    """
    if mark.copy:
        await keep_original(ports, mark)
        if not await ports.keys.mark_linked(mark.id):
            raise FileLost(LOST)
