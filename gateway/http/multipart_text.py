"""Decodes a text field of a multipart form, as the headers of its part declare."""

import binascii
import encodings
from collections.abc import AsyncIterator
from encodings.aliases import aliases

from multipart import MultipartSegment  # type: ignore[import-untyped] # it ships no types

# By Python's names. It has more codecs, but some of those are slow, or are no charsets.
_CHARSETS = (
    "iso8859_2",
    "iso8859_15",
    "cp1250",
    "cp1251",
    "cp1252",
    "shift_jis",
    "cp932",
    "euc_kr",
    "gb2312",
    "gbk",
    "big5",
)


def field_text(part: MultipartSegment, content: bytes | bytearray) -> str:
    """Returns the text of a field.

    The caller limits the size of `content`. Raises UnicodeDecodeError.
    """
    if is_quoted_printable(part):
        content = binascii.a2b_qp(content)
    try:
        # Some clients name their default charset whatever they send. Other text is hardly ever valid UTF-8.
        return content.decode()
    except UnicodeDecodeError:
        codec = _codec(part.charset or "")
        if codec not in _CHARSETS:
            raise
        return content.decode(codec)


def is_quoted_printable(part: MultipartSegment) -> bool:
    encoding: str = part.header("Content-Transfer-Encoding", "")
    return encoding.lower() == "quoted-printable"


async def unquoted(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Decodes a quoted-printable text that may be too long for memory.

    The caller limits its size.
    """
    rest = b""
    async for chunk in chunks:
        # An escape has three bytes, so one that begins in the last two goes on in the next chunk.
        text = rest + chunk
        escape = text.find(b"=", -2)
        end = len(text) if escape < 0 else escape
        rest = text[end:]
        yield binascii.a2b_qp(text[:end])
    yield binascii.a2b_qp(rest)


def _codec(charset: str) -> str:
    """Returns Python's name for a charset.

    `codecs.lookup` would keep every unknown name in memory.
    """
    name = encodings.normalize_encoding(charset.lower())
    codec = aliases.get(name, name)
    # As in browsers: text that is called Latin-1 often has the quotation marks and the euro sign of Windows.
    return "cp1252" if codec == "latin_1" else codec
