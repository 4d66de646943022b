"""Checks what a render process answers and writes. Somebody may have taken it over."""

import asyncio
import hashlib
import re
from dataclasses import replace
from pathlib import Path

from pydantic import TypeAdapter

from common.domain.rendition import Failure, FailureCode, Rendered
from common.errors import RenderInterrupted
from common.formats import Format
from worker.pool.child import Outcome

_ANSWER = TypeAdapter[Outcome | bool | int](Outcome | bool | int)
_SHORT_BASE64 = r"([A-Za-z0-9+/]{4}){0,15}([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"
_DETAIL_CHARACTERS = 1000
# A result of one piece is copied in well under a millisecond, which isn't worth a change of thread.
_PIECE_BYTES = 1 << 17


def crashed() -> RenderInterrupted:
    return RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed on this picture. Try it in another format.")


def parse_answer(line: bytes) -> Outcome | int:
    """Raises ValueError if it isn't an answer, or could do harm in a header or a page."""
    answer = _ANSWER.validate_json(line, strict=True)
    if isinstance(answer, Failure):
        # The database refuses a NUL, and the broker a long header.
        return replace(answer, detail="".join(filter(str.isprintable, answer.detail[:_DETAIL_CHARACTERS])))
    if isinstance(answer, Rendered) and not _is_harmless(answer):
        raise ValueError("not a picture's description")
    return answer


def _is_harmless(rendered: Rendered) -> bool:
    """With the type `text/html`, a result could steal a token from the web page."""
    return (
        rendered.content_type in set(Format)
        and all(0 < side < 1 << 31 for side in (rendered.width, rendered.height))
        and bool(re.fullmatch(r"(#[0-9a-f]{6})?", rendered.color or ""))
        and bool(re.fullmatch(_SHORT_BASE64, rendered.thumbhash or ""))
    )


async def take_result(rendered: Rendered, target: Path, most_bytes: int) -> Rendered:
    """Replaces the target with a copy that the render process can't change, and returns its true size and hash. If the file grew
    while it is stored, the object store would take the rest for another request.

    Raises RenderInterrupted if it is empty or too long, and OSError."""
    if target.stat().st_size <= _PIECE_BYTES:  # noqa: ASYNC240 - the file was just written, so this doesn't wait for the disk
        return _copied(rendered, target, min(most_bytes, _PIECE_BYTES))
    return await asyncio.to_thread(_copied, rendered, target, most_bytes)


def _copied(rendered: Rendered, target: Path, most_bytes: int) -> Rendered:
    digest, size_bytes = hashlib.sha256(), 0
    with target.open("rb") as theirs:
        target.unlink()
        with target.open("wb") as ours:
            while size_bytes <= most_bytes and (piece := theirs.read(_PIECE_BYTES)):
                digest.update(piece)
                size_bytes += ours.write(piece)
    if not 0 < size_bytes <= most_bytes:
        target.unlink()
        raise crashed()
    return replace(rendered, size_bytes=size_bytes, sha256=digest.hexdigest())
