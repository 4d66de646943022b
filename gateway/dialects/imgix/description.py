"""The responses to `fm=json` and `fm=blurhash`."""

from functools import partial

from gateway.dialects import Description, Facts, Json
from gateway.dialects.imgix.query import Query
from gateway.dialects.thumbnail import SIDE, SIDE_FOR_COLOURS, blurhash_of, main_colours

_COUNTS = {str(count): count for count in range(1, 17)}


def read_description(query: Query) -> Description | None:
    """Takes a description's parameters out of the query.

    An invalid `colors` stays, and is ignored.
    """
    if (kind := query.unread.get("fm", "").lower()) not in ("json", "blurhash"):
        return None
    query.text("fm")
    if kind == "blurhash":
        return Description(_write_blurhash, thumbnail_side=SIDE)
    count = _COUNTS[query.text("colors")] if query.unread.get("colors") in _COUNTS else 0
    return Description(partial(_write, count), needs_placeholder=True, thumbnail_side=SIDE_FOR_COLOURS if count else 0)


def _write(count: int, facts: Facts) -> Json:
    colours = main_colours(facts.thumbnail.pixels, count)
    listed = [{"color": f"#{bytes(each.rgba[:3]).hex()}", "share": round(each.share, 3)} for each in colours]
    return {
        "PixelWidth": facts.size[0],
        "PixelHeight": facts.size[1],
        "Content-Type": facts.kind.value,
        "Content-Length": str(facts.size_bytes),  # a text, as at imgix
        "frames": facts.frames,
        **({"pages": facts.pages} if facts.pages else {}),
        "placeholder": facts.placeholder and {"color": facts.placeholder[0], "thumbhash": facts.placeholder[1]},
        "focus": facts.focus and [float(each) for each in facts.focus],
        **({"colors": listed} if count else {}),
    }


def _write_blurhash(facts: Facts) -> str:
    return blurhash_of(facts.thumbnail, *((4, 3) if facts.size[0] >= facts.size[1] else (3, 4)))
