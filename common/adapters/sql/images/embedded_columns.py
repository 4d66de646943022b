"""Converts an image's embedded facts to their two columns, and back.

`embedded` has the texts with tabs between them, and the keywords last. It isn't JSON, so that a search can read it as
it is: no text has a tab, and no searched word has one. `taken_at` sorts by code point.
"""

from itertools import zip_longest

from common.adapters.sql.columns import Row
from common.domain.images.embedded import NOTHING_EMBEDDED, Embedded

_TEXTS = ("title", "caption", "creator", "credit", "copyright")


def embedded_columns(embedded: Embedded | None) -> dict[str, str | None]:
    if embedded is None:
        return {"embedded": None, "taken_at": None}
    texts = [getattr(embedded, name) for name in _TEXTS]
    joined = "\t".join([*texts, *embedded.keywords])
    return {"embedded": joined.rstrip("\t"), "taken_at": embedded.taken_at or None}


def to_embedded(row: Row) -> Embedded | None:
    if row["embedded"] is None:
        return None
    if not row["embedded"] and row["taken_at"] is None:
        return NOTHING_EMBEDDED
    parts = row["embedded"].split("\t")
    texts = dict(zip_longest(_TEXTS, parts[: len(_TEXTS)], fillvalue=""))
    return Embedded(**texts, keywords=tuple(parts[len(_TEXTS) :]), taken_at=row["taken_at"] or "")
