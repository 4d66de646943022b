"""Searches a JPEG for faces once, for all the pictures by path that a render process makes of it.

The search takes seconds and needs the whole picture. With its result, `redact:faces` costs as little as hiding areas.
"""

from dataclasses import replace
from hashlib import sha256

from common.domain.processings.processing import Processing
from common.domain.steps import Crop, Redact
from common.domain.steps.redact import redacts_faces
from common.formats import Format, Limits
from common.formats.jpeg import JpegHeader
from common.formats.sniffing import SNIFFED_BYTES, sniff
from worker.imaging.decoding import checked_header, frames_of
from worker.imaging.steps.redaction import FoundFaces, heads_in
from worker.pool.known_heads import KnownHeads


def with_faces_found(requested: Processing, data: bytes, limits: Limits, known: KnownHeads) -> Processing:
    """Returns a quick render's processing, with the heads that its `redact:faces` hides.

    Other formats, and a JPEG that is only ever decoded at a reduced size, are searched when the step is drawn.
    Call it within `damage_is_refused`.
    """
    first = requested.steps[0] if requested.steps else None
    if not (isinstance(first, Redact) and redacts_faces(first)) or sniff(data[:SNIFFED_BYTES]) is not Format.JPEG:
        return requested
    header = checked_header(data, requested, limits)
    if not isinstance(header, JpegHeader) or header.is_large:
        return requested

    def search() -> tuple[Crop, ...]:
        frames = frames_of(data, header, replace(requested, steps=(first,)), is_quick=True)
        return tuple(heads_in(next(frames).image))

    heads = known.found(sha256(data).digest(), search, is_p3=requested.keeps_gamut)
    return replace(requested, steps=(FoundFaces(style=first.style, heads=heads), *requested.steps[1:]))
