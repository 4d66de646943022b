"""Reads all blocks of a file's metadata, and decides which value counts where they disagree."""

import re
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import Self
from xml.etree.ElementTree import ParseError
from xml.parsers.expat import ExpatError

from common.domain.images.embedded import Embedded, is_taken_at, tidy
from common.errors import UnsupportedMedia
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.metadata_blocks import BlockKind, blocks_in
from worker.imaging.metadata.credit import Credit, credit_of
from worker.imaging.metadata.exif import in_exif
from worker.imaging.metadata.iptc import in_iptc, mended
from worker.imaging.metadata.texts import Field, Texts, text_of
from worker.imaging.metadata.xmp import in_xmp

_MAX_BLOCKS = 16
# Only one block of each kind may be longer than this: a few kilobytes of a PNG can unpack to many of them.
_USUAL_BLOCK_BYTES = 64 << 10
_MAX_VALUES = 1000
_DAMAGE = UnsupportedMedia, ParseError, ExpatError, zlib.error, ValueError
_READERS: dict[BlockKind, Callable[[bytes], Texts]] = {
    BlockKind.XMP: in_xmp,
    BlockKind.IPTC: in_iptc,
    BlockKind.EXIF: in_exif,
    BlockKind.TITLE: lambda text: {Field.TITLE: [text_of(text)]},
    BlockKind.DESCRIPTION: lambda text: {Field.CAPTION: [text_of(text)]},
    BlockKind.AUTHOR: lambda text: {Field.AUTHORS: [text_of(text)]},
    BlockKind.COPYRIGHT: lambda text: {Field.NOTICE: [text_of(text)]},
}
# XMP writes 2024-05-01T14:03:22.5+02:00, IPTC 20240501T140322+0200, and EXIF 2024:05:01 14:03:22+02:00.
_TIME = re.compile(
    r"(?P<year>\d{4})[-:]?(?P<month>\d\d)[-:]?(?P<day>\d\d)"
    r"([T ](?P<hour>\d\d):?(?P<minute>\d\d)(:?(?P<second>\d\d)(\.\d+)?)?"
    r"((?P<is_utc>Z)|(?P<offset_hours>[+-]\d\d):?(?P<offset_minutes>\d\d))?)?",
    re.ASCII,
)


@dataclass(frozen=True, slots=True)
class Metadata:
    """The texts of a file's blocks, in the order of `BlockKind`."""

    blocks: list[Texts]

    @classmethod
    def read(cls, data: bytes, kind: Format) -> Self:
        """A damaged block says nothing, and never fails a picture."""
        found: dict[BlockKind, list[Texts]] = {each: [] for each in BlockKind}
        had_long_block: set[BlockKind] = set()
        with suppress(UnsupportedMedia):
            for block in islice(blocks_in(FileBytes(kind, data, Limits())), _MAX_BLOCKS):
                with suppress(*_DAMAGE):
                    content = block.read()
                    if len(content) > _USUAL_BLOCK_BYTES:
                        if block.kind in had_long_block:
                            continue
                        had_long_block.add(block.kind)
                    found[block.kind].append(_READERS[block.kind](content))
        if found[BlockKind.EXIF]:
            found[BlockKind.IPTC] = [mended(texts, found[BlockKind.EXIF][0]) for texts in found[BlockKind.IPTC]]
        return cls([texts for of_kind in found.values() for texts in of_kind])

    def credit(self) -> Credit:
        return credit_of(
            authors=self._first_list(Field.AUTHORS),
            notices=self._values(Field.NOTICE),
            line=self._values(Field.CREDIT_LINE),
            licence=self._values(Field.LICENCE),
            source_type=self._values(Field.SOURCE_TYPE),
            licensor_urls=self._values(Field.LICENSOR_URLS),
        )

    def embedded(self, *, with_position: bool) -> Embedded:
        found = Embedded(
            title=self._first(Field.TITLE) or self._first(Field.HEADLINE),
            caption=self._first(Field.CAPTION),
            keywords=self._first_list(Field.KEYWORDS),
            creator="; ".join(self._first_list(Field.AUTHORS)),
            credit=self._first(Field.CREDIT_LINE),
            copyright=self._first(Field.NOTICE),
            taken_at=self._taken_at(),
        )
        return found.tidied()

    def _taken_at(self) -> str:
        """Editors often copy the camera's time without its offset, or only its day. Then the longer one counts."""
        times = [time for time in map(_as_taken_at, self._values(Field.TAKEN)) if time]
        return max((time for time in times if time.startswith(times[0])), key=len, default="")

    def _first(self, field: Field) -> str:
        return next(self._values(field), "")

    def _values(self, field: Field) -> Iterator[str]:
        for texts in self.blocks:
            yield from _values_in(texts, field)

    def _first_list(self, field: Field) -> tuple[str, ...]:
        """Lists aren't joined, because a name that was removed in one block may linger in another."""
        lists = (tuple(dict.fromkeys(_values_in(texts, field))) for texts in self.blocks)
        return next(filter(None, lists), ())


def _values_in(texts: Texts, field: Field) -> Iterator[str]:
    return filter(None, map(tidy, texts.get(field, [])[:_MAX_VALUES]))


def _as_taken_at(text: str) -> str:
    """Returns as much of a time as is valid, or nothing if it has no valid day. Cameras without a clock write zeros."""
    found = _TIME.match(text)
    if found is None:
        return ""
    day = f"{found['year']}-{found['month']}-{found['day']}"
    local_time = f"{day}T{found['hour']}:{found['minute']}:{found['second'] or '00'}"
    offset = "+00:00" if found["is_utc"] else f"{found['offset_hours']}:{found['offset_minutes']}"
    return next(filter(is_taken_at, (local_time + offset, local_time, day)), "")
