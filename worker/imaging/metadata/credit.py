"""A *credit* is what a result keeps of its original's metadata, with KEEP_COPYRIGHT."""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import accumulate

from common.domain.images.embedded import LONGEST_COPYRIGHT, LONGEST_CREDIT, tidy

# With these, each block of metadata fits into one segment of a JPEG.
_MAX_AUTHORS = 20
_LONGEST_NAME = 300
_LONGEST_ADDRESS = 1000
_MAX_LICENSORS = 3


@dataclass(frozen=True, slots=True)
class Credit:
    """False if it says nothing.

    `licence` is an address. So is `source_type`, which labels a generated picture.

    `licensor_urls`: the pages where the picture can be licensed.
    """

    authors: tuple[str, ...] = ()
    notice: str = ""
    line: str = ""
    licence: str = ""
    source_type: str = ""
    licensor_urls: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return self != Credit()


def credit_of(
    authors: Iterable[str],
    notices: Iterable[str],
    line: Iterable[str] = (),
    licence: Iterable[str] = (),
    source_type: Iterable[str] = (),
    licensor_urls: Iterable[str] = (),
) -> Credit:
    """Takes all authors and licensors, and the first of the others."""
    names = dict.fromkeys(filter(None, (tidy(name, _LONGEST_NAME) for name in authors)))
    urls = [*dict.fromkeys(filter(None, (_address([url]) for url in licensor_urls)))][:_MAX_LICENSORS]
    return Credit(
        tuple(names)[:_MAX_AUTHORS],
        _first(notices, LONGEST_COPYRIGHT),
        _first(line, LONGEST_CREDIT),
        _address(licence),
        _address(source_type),
        tuple(url for url, total in zip(urls, accumulate(map(len, urls)), strict=True) if total <= _LONGEST_ADDRESS),
    )


def _first(texts: Iterable[str], longest: int) -> str:
    return next(filter(None, (tidy(text, longest) for text in texts)), "")


def _address(texts: Iterable[str]) -> str:
    """An address that was cut would lead somewhere else, so a long one is left out."""
    return _first((text for text in texts if len(text.strip()) <= _LONGEST_ADDRESS), _LONGEST_ADDRESS)
