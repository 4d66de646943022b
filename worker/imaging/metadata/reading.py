"""Reads all blocks of a file's metadata, and makes its facts and its credit of them."""

import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Self
from xml.etree.ElementTree import ParseError
from xml.parsers.expat import ExpatError

from common.domain.images.embedded import Embedded, Position
from common.errors import UnsupportedMedia
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.metadata_blocks import BlockKind, blocks_in
from worker.imaging.metadata.cameras import camera_of
from worker.imaging.metadata.credit import Credit, credit_of
from worker.imaging.metadata.exif import in_exif
from worker.imaging.metadata.iptc import in_iptc
from worker.imaging.metadata.position import position_in_exif, position_in_xmp
from worker.imaging.metadata.precedence import Statements
from worker.imaging.metadata.texts import PLACE, Field, Source, Texts, text_of
from worker.imaging.metadata.times import taken_at
from worker.imaging.metadata.xmp import in_xmp

_LIMITS = Limits()
_MAX_BLOCKS_OF_A_KIND = 8
# Only one block of each kind may be longer than this: a few kilobytes of a PNG can unpack to many of them.
_USUAL_BLOCK_BYTES = 64 << 10
_DAMAGE = UnsupportedMedia, ParseError, ExpatError, zlib.error, ValueError
_READERS: dict[BlockKind, Callable[[bytes], dict[Source, Texts]]] = {
    BlockKind.XMP: lambda block: {Source.XMP: in_xmp(block)},
    BlockKind.IPTC: lambda block: {Source.IPTC: in_iptc(block)},
    BlockKind.EXIF: in_exif,
    BlockKind.TITLE: lambda text: {Source.PNG: {Field.TITLE: [text_of(text)]}},
    BlockKind.DESCRIPTION: lambda text: {Source.PNG: {Field.CAPTION: [text_of(text)]}},
    BlockKind.AUTHOR: lambda text: {Source.PNG: {Field.AUTHORS: [text_of(text)]}},
    BlockKind.COPYRIGHT: lambda text: {Source.PNG: {Field.NOTICE: [text_of(text)]}},
}
# The preferred one first.
_POSITION_READERS = {BlockKind.EXIF: position_in_exif, BlockKind.XMP: position_in_xmp}


class Metadata:
    """A file's blocks. A damaged one says nothing, and never fails a picture."""

    def __init__(self, blocks: list[tuple[BlockKind, bytes]]) -> None:
        self._blocks = blocks
        texts: list[tuple[Source, Texts]] = []
        for kind, content in blocks:
            with suppress(*_DAMAGE):
                texts += _READERS[kind](content).items()
        self._said = Statements(texts)

    @classmethod
    def read(cls, data: bytes, kind: Format) -> Self:
        return cls(list(_blocks_within_limits(FileBytes(kind, data, _LIMITS))))

    def credit(self) -> Credit:
        said = self._said
        return credit_of(
            authors=said.values(Field.AUTHORS),
            notices=said.values(Field.NOTICE),
            line=said.values(Field.CREDIT_LINE),
            licence=said.values(Field.LICENCE),
            source_type=said.values(Field.SOURCE_TYPE),
            licensor_urls=said.values(Field.LICENSOR_URLS),
        )

    def embedded(self, *, with_position: bool) -> Embedded:
        said = self._said
        found = Embedded(
            title=said.first(Field.TITLE) or said.first(Field.HEADLINE),
            headline=said.first(Field.HEADLINE),
            caption=said.first(Field.CAPTION),
            keywords=said.values(Field.KEYWORDS),
            creator="; ".join(said.values(Field.AUTHORS)),
            credit=said.first(Field.CREDIT_LINE),
            copyright=said.first(Field.NOTICE),
            place=", ".join(dict.fromkeys(filter(None, map(said.first, PLACE)))),
            camera=camera_of(said.first(Field.MAKER), said.first(Field.MODEL)),
            position=self._position() if with_position else None,
            taken_at=taken_at(said.of_all_blocks(Field.TAKEN)),
        )
        return found.tidied()

    def _position(self) -> Position | None:
        for wanted, read in _POSITION_READERS.items():
            for kind, content in self._blocks:
                with suppress(*_DAMAGE):
                    if kind is wanted and (position := read(content)):
                        return position
        return None


def _blocks_within_limits(file: FileBytes) -> Iterator[tuple[BlockKind, bytes]]:
    counts: dict[BlockKind, int] = {}
    had_long_block: set[BlockKind] = set()
    with suppress(UnsupportedMedia):
        for kind, read in blocks_in(file):
            counts[kind] = counts.get(kind, 0) + 1
            if counts[kind] > _MAX_BLOCKS_OF_A_KIND:
                continue
            with suppress(*_DAMAGE):
                content = read()
                if len(content) > _USUAL_BLOCK_BYTES:
                    if kind in had_long_block:
                        continue
                    had_long_block.add(kind)
                yield kind, content
