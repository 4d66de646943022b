"""Defines a *variant*: a rendered picture that a source's URL shows.

A variant is a cache entry. If it is evicted, the next request renders it again.

The stored object consists of the picture and a *trailer*, a fixed number of bytes that describe the picture. So a
single read gives a response all that it needs, and a truncated object is recognised by its missing trailer.

The variant with the lowest *use score* is evicted first. The score is the number of a day, and starts as the day on
which the variant is made. A use sets a score in the past to tomorrow, and adds a day to any other score, up to
MAX_DAYS_AHEAD from today. So a popular variant outlasts a flood of new variants, but not forever once its use ends.
"""

import hashlib
import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple, Self
from uuid import UUID

from common.domain.images.image import Original
from common.domain.images.rendition import PictureFile
from common.domain.processings.processing import Processing
from common.formats import Format

# Pictures up to this size travel in a worker's reply, and are sent from memory.
SMALL_BYTES = 256 * 1024
TRAILER_BYTES = 160
# A crash can leave a stored file filled with zeros. This many bytes at the start of a large picture are checked.
CHECKED_BYTES = 16
MAX_DAYS_AHEAD = 30
NAME_PATTERN = "v[0-9a-f]{32}"
# `variant 1 image/webp 5120 SHA256 1700000000.000000`, optionally a colour and a ThumbHash, and padding with spaces.
_TRAILER = re.compile(
    rb"variant 1 (?P<content_type>[a-z/+.-]+) (?P<size_bytes>[0-9]{1,12}) (?P<sha256>[0-9a-f]{64})"
    rb" (?P<made_at>[0-9]{1,11}\.[0-9]{6})(?: (?P<color>\S+) (?P<thumbhash>\S+))? *"
)
# Sides are rounded to whole pixels, which changes the shape of a small picture by a few percent.
_ASPECT_RATIO_TOLERANCE = 0.05


class VariantId(NamedTuple):
    """Identifies a variant: its image, and a name that is derived from its processing."""

    image_id: UUID
    name: str

    @classmethod
    def of(cls, image_id: UUID, processing: str) -> Self:
        """Returns the id for a canonical processing.

        The name begins with `v`, so that it can't clash with the image's renditions, whose objects are numbered.
        """
        return cls(image_id, f"v{hashlib.sha256(processing.encode()).hexdigest()[:32]}")

    @property
    def key(self) -> str:
        """The object's key in the processed bucket."""
        return f"{self.image_id}/{self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Variant:
    """A picture, and the facts that a response needs about it.

    Attributes:
        key: The key of the object that begins with the picture.
        body: The picture itself, if it has at most SMALL_BYTES.
        is_provisional: The worker lacks the face models, and has used `fill:auto` in place of `fill:face`. Caches keep
            such a picture only briefly.
        is_rendition: The object is a rendition that the owner has asked for. Unlike a variant, it isn't rendered
            again if it is lost.
        placeholder: The mean colour and the ThumbHash. Only set if the variant was rendered to obtain them.
    """

    key: str
    content_type: str
    size_bytes: int
    sha256: str
    made_at: datetime
    body: bytes | None = None
    is_provisional: bool = False
    is_rendition: bool = False
    placeholder: tuple[str, str] | None = None

    @classmethod
    def of(cls, key: str, rendered: PictureFile, made_at: datetime, body: bytes | None = None) -> Self:
        """Returns the variant for a render's result."""
        return cls(
            key=key,
            content_type=rendered.content_type,
            size_bytes=rendered.size_bytes,
            sha256=rendered.sha256,
            made_at=made_at,
            body=body,
        )

    @classmethod
    def from_trailer(cls, key: str, trailer: bytes) -> Self | None:
        """Returns the variant that a trailer describes, or None if the bytes aren't a valid trailer."""
        match = _TRAILER.fullmatch(trailer)
        if match is None:
            return None
        content_type = match["content_type"].decode()
        if content_type not in set(Format):
            return None
        placeholder = None
        if match["color"]:
            placeholder = match["color"].decode(), match["thumbhash"].decode()
        return cls(
            key=key,
            content_type=content_type,
            size_bytes=int(match["size_bytes"]),
            sha256=match["sha256"].decode(),
            made_at=datetime.fromtimestamp(float(match["made_at"]), UTC),
            placeholder=placeholder,
        )

    @property
    def trailer(self) -> bytes:
        """The bytes that follow the picture in its object, and that `from_trailer` reads."""
        text = f"variant 1 {self.content_type} {self.size_bytes} {self.sha256} {self.made_at.timestamp():.6f}"
        if self.placeholder:
            color, thumbhash = self.placeholder
            text += f" {color} {thumbhash}"
        return text.encode().ljust(TRAILER_BYTES)

    def matches_stored_bytes(self, start: bytes) -> bool:
        """Whether the first bytes of the stored object match this picture.

        Variants are stored without waiting for the disk, so a crash can damage the object.

        For a small picture, `start` must hold the whole picture, whose hash is compared. For a large picture, this only
        checks that `start` isn't all zeros. The hash of a large picture is checked while the picture is sent.
        """
        if self.size_bytes > SMALL_BYTES:
            return any(start[:CHECKED_BYTES])
        return hashlib.sha256(start[: self.size_bytes]).hexdigest() == self.sha256


class VariantUse(NamedTuple):
    """What the store records about a variant that was made or used."""

    size_bytes: int
    made_at: datetime


def day_of(time: datetime) -> int:
    """Returns the number of the day, as use scores count it."""
    return time.toordinal()


def least_used[T](uses: Mapping[T, tuple[int, datetime]], count: int) -> list[T]:
    """Returns the `count` variants of an image that should be evicted.

    `uses` maps each variant to its use score and the time at which it was made.

    Among equal scores, the variants of middle age go first. During a flood of requests, the oldest variants are those
    that real visitors used before the flood, and clients are still waiting for the newest.
    """
    scores = {variant: score for variant, (score, _) in uses.items()}
    remaining = sorted(uses, key=lambda variant: uses[variant])  # by score, then the oldest first
    chosen: list[T] = []
    while remaining and len(chosen) < count:
        lowest_score = scores[remaining[0]]
        tied = [variant for variant in remaining if scores[variant] == lowest_score]
        middle_index = len(tied) // 2  # `tied` is the start of `remaining`, so the index fits both lists
        chosen.append(remaining.pop(middle_index))
    return chosen


def shows_whole_picture(upload: Original, processing: Processing, result: PictureFile) -> bool:
    """Whether a rendered result looks like the original: uncropped, and in the original's colours.

    An image without renditions takes its placeholder from the first picture that is rendered of it. The placeholder of
    a cropped or recoloured picture is replaced as soon as a result passes this test.
    """
    is_later_page = (processing.page or 1) > 1
    is_chosen_frame = processing.second is not None and upload.duration is not None
    if is_later_page or is_chosen_frame:
        return False
    if processing.needs_faces or not all(step.keeps_placeholder for step in processing.steps):
        return False
    # Compare the aspect ratios, cross-multiplied.
    return math.isclose(result.width * upload.height, result.height * upload.width, rel_tol=_ASPECT_RATIO_TOLERANCE)
