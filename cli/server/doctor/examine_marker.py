"""Examine which databases use the object store, which decides whether it is swept."""

from cli.server.doctor.finding import Finding, Grade
from common.errors import Unavailable
from common.ports import Ports
from common.usecases.mark_store import (
    ADVICE,
    HOLD_FINDINGS,
    MARKERS,
    Ownership,
    advice_for,
    knows_objects,
    read_ownership,
)

_RIGHTS_ADVICE = f"The service must be able to list, read and write {MARKERS}/ beside the originals."


async def examine_marker(ports: Ports) -> Finding:
    """Says why nothing is swept, or why the programs refuse to start. Writes no marker."""
    await ports.images.check()
    await ports.blobs.check()
    try:
        ownership = await read_ownership(ports)
        hold = await ports.blobs.deletion_hold()
    except Unavailable as error:
        detail = f"it can't be read, so nothing is swept: {error.reason}"
        return Finding(level=Grade.WARNING, detail=detail, advice=_RIGHTS_ADVICE)
    has_images = await knows_objects(ports)

    is_refused = ownership is Ownership.FOREIGN and not has_images
    if not is_refused and hold:
        return Finding(level=Grade.WARNING, detail=HOLD_FINDINGS[hold], advice=advice_for(hold))
    match ownership:
        case Ownership.OWN:
            return Finding(detail="the store belongs to this database")
        case Ownership.UNMARKED if has_images:
            advice = f"Start the service, which writes it. {_RIGHTS_ADVICE}"
            return Finding(level=Grade.WARNING, detail="the store has none, so nothing is swept", advice=advice)
        case Ownership.UNMARKED:
            return Finding(detail="the store has none yet; the first start writes it")
        case Ownership.FOREIGN if is_refused:
            detail = "the store belongs to another database, and this one has no images, so the service won't start"
            return Finding(level=Grade.FAILED, detail=detail, advice=ADVICE)
        case _:
            detail = "another database uses the store too, so nothing is swept"
            return Finding(level=Grade.WARNING, detail=detail, advice=ADVICE)
