"""Which images a list has."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date

from common.domain.images.fact_filter import FactFilter
from common.domain.images.rendition import ImageStatus

# See `Catalog.page`.
PAGE_ROWS = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class AnyOf:
    """The images that have one of these keys, or an original with one of these hashes. It needs an owner."""

    keys: Sequence[str]
    sha256s: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ListFilter:
    """Which images a list has, and in which order.

    A field that is None or empty doesn't filter. `public=False` does.
    """

    owner: str | None = None
    status: ImageStatus | None = None
    name: str | None = None  # a part of the file name, both as `compared_name`
    tags: Sequence[str] = ()  # each image has all of them; see `compared_tag`
    key: str | None = None
    former_key: str | None = None
    key_prefix: str | None = None  # what each key begins with, not empty; with `only_earlier`, each `former_key`
    sha256: str | None = None  # of the original, in lower case
    any_of: AnyOf | None = None  # only outside the trash
    # From `checked_words`. Each is a part of the file name, the key, a tag, the metadata's text `alt` or an embedded
    # text, both as `searched_form`.
    words: Sequence[str] = ()
    trashed: bool = False  # only images in the trash, whose `trashed_key` counts as their key; otherwise none of these
    earlier: bool = True  # without it, images that have a `former_key` and no key are left out
    only_earlier: bool = False  # only those images
    # Whether an image is not private, outside the trash, and within its window now. A cursor is tied to a filter's
    # `repr`, so this field and the others without one let gateways of different releases take each other's cursors.
    public: bool | None = field(default=None, repr=False)
    private: bool | None = field(default=None, repr=False)
    hold: bool | None = field(default=None, repr=False)
    facts: Sequence[FactFilter] = field(default=(), repr=False)  # each image matches all of them
    taken_from: date | None = field(default=None, repr=False)  # both days count, and undated images are left out
    taken_until: date | None = field(default=None, repr=False)
    by_taken: bool = field(default=False, repr=False)  # the latest first, and then the undated ones, the newest first
    oldest_first: bool = False
