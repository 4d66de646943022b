"""An image's *embedded* facts are what its file says about itself: a caption, keywords, names, and a date.

They are facts of the file, so nobody edits them. Only those who may see the image's JSON get them.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from enum import IntEnum

# In characters. Even with four bytes for each, all of them together fit into the reply to a render call.
LONGEST_TITLE = 500
LONGEST_HEADLINE = 500
LONGEST_CAPTION = 5000
LONGEST_CREATOR = 1000
LONGEST_CREDIT = 1000
LONGEST_COPYRIGHT = 2000
LONGEST_PLACE = 500
LONGEST_CAMERA = 200
LONGEST_KEYWORD = 200
MAX_KEYWORDS = 300
MAX_KEYWORD_CHARACTERS = 5000

_LINE_BREAK = re.compile("\r\n?")
_NO_TEXT = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f\ud800-\udfff\ufeff\ufffe\uffff]+")
_TAKEN_AT = re.compile(r"\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d([+-]\d\d:\d\d)?)?", re.ASCII)


class Thoroughness(IntEnum):
    """How a file was read. Its facts are replaced only by those of a more thorough reading. The numbers are stored."""

    OUTDATED = 0  # by an earlier release, or by another installation
    WITHOUT_POSITION = 1
    FULL = 2

    @classmethod
    def of(cls, *, with_position: bool) -> Thoroughness:
        return cls.FULL if with_position else cls.WITHOUT_POSITION


@dataclass(frozen=True, slots=True)
class Position:
    """Where a picture was taken, in degrees. South and west are negative."""

    latitude: float
    longitude: float

    @property
    def is_on_earth(self) -> bool:
        return abs(self.latitude) <= 90 and abs(self.longitude) <= 180


@dataclass(frozen=True, slots=True, kw_only=True)
class Embedded:
    """A field is empty if the file lacks it.

    Attributes:
        creator: The names of the people who made the picture, with "; " between them.
        credit: The credit line, which usually names an agency.
        place: The words for a location, city, state and country, with ", " between them.
        camera: Its maker and model.
        position: It is only read with READ_POSITION.
        taken_at: The camera's local time, as `2024-05-01T14:03:22+02:00`. It ends early if the file lacks the offset or
            the time. Such texts sort by local time.
    """

    title: str = ""
    headline: str = ""
    caption: str = ""
    keywords: tuple[str, ...] = ()
    creator: str = ""
    credit: str = ""
    copyright: str = ""
    place: str = ""
    camera: str = ""
    position: Position | None = None
    taken_at: str = ""
    thoroughness: Thoroughness = Thoroughness.OUTDATED

    def as_read(self, *, with_position: bool) -> Embedded:
        """Returns the facts as this release stores them, with or without READ_POSITION."""
        position = self.position if with_position else None
        return replace(self, position=position, thoroughness=Thoroughness.of(with_position=with_position))

    def tidied(self) -> Embedded:
        """Returns the facts within their limits, and without an impossible date or position.

        No text has a control character then, except for line breaks. A keyword has none of those either.
        """
        return replace(
            self,
            title=tidy(self.title, LONGEST_TITLE),
            headline=tidy(self.headline, LONGEST_HEADLINE),
            caption=tidy(self.caption, LONGEST_CAPTION),
            keywords=_tidy_keywords(self.keywords),
            creator=tidy(self.creator, LONGEST_CREATOR),
            credit=tidy(self.credit, LONGEST_CREDIT),
            copyright=tidy(self.copyright, LONGEST_COPYRIGHT),
            place=tidy(self.place, LONGEST_PLACE),
            camera=tidy(self.camera, LONGEST_CAMERA),
            position=self.position if self.position and self.position.is_on_earth else None,
            taken_at=self.taken_at if is_taken_at(self.taken_at) else "",
        )


# For a file without any block of metadata.
NOTHING_EMBEDDED = Embedded(thoroughness=Thoroughness.FULL)


def tidy(text: str, longest: int | None = None) -> str:
    """Returns a file's text without control characters. Cameras fill unused fields with spaces or zeros."""
    if not text.isprintable():
        text = _NO_TEXT.sub(" ", _LINE_BREAK.sub("\n", text))
    return text.strip()[:longest].rstrip()


def is_taken_at(text: str) -> bool:
    """Whether the text has the form of `Embedded.taken_at`, and names a time that exists."""
    if not _TAKEN_AT.fullmatch(text):
        return False
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return False
    return True


def _tidy_keywords(keywords: Iterable[str]) -> tuple[str, ...]:
    kept: dict[str, None] = {}
    characters = 0
    for given in keywords:
        keyword = tidy(given, LONGEST_KEYWORD).replace("\n", " ")
        if not keyword or keyword in kept:
            continue
        characters += len(keyword)
        if len(kept) == MAX_KEYWORDS or characters > MAX_KEYWORD_CHARACTERS:
            break
        kept[keyword] = None
    return tuple(kept)
