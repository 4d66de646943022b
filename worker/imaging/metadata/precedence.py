"""Decides which block counts where a file's blocks disagree.

Source: Metadata Working Group, Guidelines for Handling Image Metadata 2.0, 4.2.3 and chapter 5.
"""

from collections.abc import Iterable
from typing import NamedTuple

from common.domain.images.embedded import tidy
from worker.imaging.metadata.cameras import is_cameras_own
from worker.imaging.metadata.copies import Text, is_damaged_copy
from worker.imaging.metadata.texts import Field, Source, Texts

_MAX_VALUES = 1000


class _Rule(NamedTuple):
    """The first source in `order` that has a field counts. Two things come before that.

    IPTC counts if it was corrected after XMP was written. And a damaged copy of a text gives way to the whole one,
    which may also be in the field `copied_from`.

    `iptc_bytes`: the length at which programs cut the field in IPTC.
    `cameras_fill_it`: what a camera wrote there doesn't count.
    """

    order: tuple[Source, ...]
    iptc_bytes: int = 0
    cameras_fill_it: bool = False
    copied_from: Field | None = None


_EXIF_FIRST = Source.EXIF, Source.XMP, Source.IPTC, Source.WINDOWS, Source.PNG
_XMP_FIRST = Source.XMP, Source.IPTC, Source.EXIF, Source.WINDOWS, Source.PNG
_RULES = {
    Field.TITLE: _Rule(_XMP_FIRST, iptc_bytes=64, cameras_fill_it=True),
    Field.HEADLINE: _Rule(_XMP_FIRST, iptc_bytes=256, cameras_fill_it=True),
    # Windows also writes its title into EXIF's description.
    Field.CAPTION: _Rule(_EXIF_FIRST, iptc_bytes=2000, cameras_fill_it=True, copied_from=Field.TITLE),
    Field.KEYWORDS: _Rule(_XMP_FIRST, iptc_bytes=64),
    Field.AUTHORS: _Rule(_EXIF_FIRST, iptc_bytes=32),
    Field.CREDIT_LINE: _Rule(_XMP_FIRST, iptc_bytes=32),
    Field.NOTICE: _Rule(_EXIF_FIRST, iptc_bytes=128),
    Field.LICENCE: _Rule(_XMP_FIRST),
    Field.SOURCE_TYPE: _Rule(_XMP_FIRST),
    Field.LICENSOR_URLS: _Rule(_XMP_FIRST),
    Field.LOCATION: _Rule(_XMP_FIRST, iptc_bytes=32),
    Field.CITY: _Rule(_XMP_FIRST, iptc_bytes=32),
    Field.STATE: _Rule(_XMP_FIRST, iptc_bytes=32),
    Field.COUNTRY: _Rule(_XMP_FIRST, iptc_bytes=64),
    Field.MAKER: _Rule(_EXIF_FIRST),
    Field.MODEL: _Rule(_EXIF_FIRST),
    # The Working Group has EXIF first, but many programs correct a date in XMP or IPTC alone. See also `times.py`.
    Field.TAKEN: _Rule(_XMP_FIRST),
}


class Statements:
    """What all blocks of a file say about each field."""

    def __init__(self, blocks: Iterable[tuple[Source, Texts]]) -> None:
        self._said: dict[Field, list[list[Text]]] = {}
        for source, texts in blocks:
            for field, values in texts.items():
                if any(values) and (kept := [Text(text, source) for text in map(tidy, values[:_MAX_VALUES]) if text]):
                    self._said.setdefault(field, []).append(kept)

    def first(self, field: Field) -> str:
        return next(iter(self.values(field)), "") if field in self._said else ""

    def values(self, field: Field) -> tuple[str, ...]:
        """Returns one block's values. Lists aren't joined, because a name that was removed may linger in another."""
        if field not in self._said or not (ranked := self._ranked(field)):
            return ()
        rule = _RULES[field]
        best, *others = ranked
        if rule.copied_from:
            others += self._said.get(rule.copied_from, [])
        for other in others:
            best = _mended(best, other, rule)
        return tuple(dict.fromkeys([text.words for text in best]))

    def of_all_blocks(self, field: Field) -> list[str]:
        """Returns every value, the preferred one first."""
        return [text.words for texts in self._ranked(field) for text in texts]

    def _ranked(self, field: Field) -> list[list[Text]]:
        rule = _RULES[field]
        said = self._said.get(field, [])
        if rule.cameras_fill_it:
            camera = f"{self.first(Field.MAKER)} {self.first(Field.MODEL)}"
            said = [kept for texts in said if (kept := [t for t in texts if not is_cameras_own(t.words, camera)])]
        if len(said) < 2:
            return said
        order = (Source.IPTC, *rule.order) if self._was_corrected_in_iptc(said, rule) else rule.order
        return sorted(said, key=lambda texts: order.index(texts[0].source))

    def _was_corrected_in_iptc(self, said: list[list[Text]], rule: _Rule) -> bool:
        """A program that writes both XMP and IPTC notes the digest of the IPTC. One that knows only IPTC doesn't."""
        noted, actual = (
            {text.words for texts in self._said.get(field, []) for text in texts}
            for field in (Field.NOTED_DIGEST, Field.ACTUAL_DIGEST)
        )
        by_source = {texts[0].source: texts for texts in reversed(said)}
        if not noted or noted & actual or Source.IPTC not in by_source or Source.XMP not in by_source:
            return False
        iptc, xmp = by_source[Source.IPTC], by_source[Source.XMP]
        return [text.words for text in _mended(iptc, xmp, rule)] != [text.words for text in xmp]


def _mended(texts: list[Text], others: list[Text], rule: _Rule) -> list[Text]:
    pairs = zip(texts, others, strict=False)
    mended = [other if is_damaged_copy(text, other, rule.iptc_bytes) else text for text, other in pairs]
    return mended + texts[len(mended) :]
