"""Validates the responses and output of a render process, which may be compromised."""

import asyncio
import hashlib
import os
import re
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import BinaryIO

from pydantic import TypeAdapter

from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Failure, FailureCode, Measured, Rendered
from common.domain.steps.output import MAX_SECOND
from common.errors import RenderInterrupted
from common.formats import MEASURED, Format
from common.ports.blob_store import IN_MEMORY_BYTES
from common.ports.renderer import ResultBuffer
from worker.pool.render_process import Outcome

_RESPONSE = TypeAdapter[Outcome | bool | int](Outcome | bool | int)
_RESULT_FORMATS = set(Format) - set(MEASURED)
_COLOR = re.compile(r"(#[0-9a-f]{6})?")
_SHORT_BASE64 = re.compile(r"([A-Za-z0-9+/]{4}){0,15}([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_DETAIL_CHARACTERS = 1000
# A file of one piece is copied in well under a millisecond, which isn't worth a change of thread.
_PIECE_BYTES = 1 << 17


def crashed() -> RenderInterrupted:
    return RenderInterrupted(
        FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed on this picture. Try it in another format."
    )


def parse_response(line: bytes) -> Outcome | int:
    """Parses a line that a child has sent.

    Raises ValueError if it isn't a response, or could do harm in a header or a page.
    """
    response = _RESPONSE.validate_json(line, strict=True)
    if isinstance(response, Failure):
        # The database refuses a NUL, and the broker a long header.
        return replace(response, detail="".join(filter(str.isprintable, response.detail[:_DETAIL_CHARACTERS])))
    if isinstance(response, Rendered) and not _is_harmless(response):
        raise ValueError("not a picture's description")
    if isinstance(response, Measured) and not _is_possible(response):
        raise ValueError("not a file's measures")
    if isinstance(response, Rendered) and response.embedded:
        return replace(response, embedded=response.embedded.tidied())
    if isinstance(response, Embedded):
        return response.tidied()
    return response


def _is_possible(measured: Measured) -> bool:
    """Whether the database can hold the numbers."""
    counts = measured.width, measured.height, 1 if measured.pages is None else measured.pages
    return all(0 < each < 1 << 31 for each in counts) and 0 <= (measured.duration or 0) <= MAX_SECOND


def _is_harmless(rendered: Rendered) -> bool:
    """With the type `text/html`, a result could steal a token from the web page."""
    return (
        rendered.content_type in _RESULT_FORMATS
        and all(0 < side < 1 << 31 for side in (rendered.width, rendered.height))
        and bool(_COLOR.fullmatch(rendered.color or ""))
        and bool(_SHORT_BASE64.fullmatch(rendered.thumbhash or ""))
    )


async def take_result(rendered: Rendered, written: BinaryIO, target: Path | ResultBuffer, max_bytes: int) -> Rendered:
    """Puts a copy of `written` into the target, and returns its true size and hash.

    The render process can't change the copy. If a file grew while it is stored, the object store would take the rest
    for another request.

    Raises RenderInterrupted if it is empty or too long, and OSError.
    """
    size_bytes = os.fstat(written.fileno()).st_size
    if not 0 < size_bytes <= max_bytes:
        raise crashed()
    if isinstance(target, ResultBuffer):
        if size_bytes <= IN_MEMORY_BYTES:
            target.content = content = _read(written, 0, size_bytes)
            return replace(rendered, size_bytes=size_bytes, sha256=hashlib.sha256(content).hexdigest())
        target.content = path = target.new_path()  # noqa: ASYNC240 - it makes a temporary folder at most
    else:
        path = target
    # A cancelled render closes `written` while the thread still copies, and another picture may get the same
    # descriptor.
    copy = partial(_copy, os.fdopen(os.dup(written.fileno()), "rb"), size_bytes, path)
    sha256 = copy() if size_bytes <= _PIECE_BYTES else await asyncio.to_thread(copy)
    return replace(rendered, size_bytes=size_bytes, sha256=sha256)


def _copy(written: BinaryIO, size_bytes: int, path: Path) -> str:
    """Closes `written`, and returns the copy's hexadecimal SHA-256."""
    digest = hashlib.sha256()
    with written:
        path.unlink(missing_ok=True)  # it may be the name of `written`
        with path.open("wb") as ours:
            for start in range(0, size_bytes, _PIECE_BYTES):
                piece = _read(written, start, min(_PIECE_BYTES, size_bytes - start))
                digest.update(piece)
                ours.write(piece)
    return digest.hexdigest()


def _read(written: BinaryIO, start: int, count: int) -> bytes:
    """Doesn't use the file's position, which the render process can move."""
    content = os.pread(written.fileno(), count, start)
    if len(content) != count:
        raise crashed()
    return content
