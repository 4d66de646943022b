"""Reads a form as a stream: its one file into a spool, and the few text fields into memory.

Memory use is bounded whatever the body's size. A bad body is refused as soon as possible. This module doesn't look into
the file.
"""

import asyncio
import math
import re
from collections import defaultdict
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial

from multipart import MultipartSegment, parse_options_header  # type: ignore[import-untyped] # it ships no types

from common.errors import (
    SEND_SMALLER,
    BadMultipart,
    InvalidParameter,
    StalledBody,
    TooLarge,
    UnsupportedMedia,
    too_large,
)
from common.ports.work_limits import ReceivedFile
from gateway.http.filenames import header_text, readable, sent_filename
from gateway.http.list_names import json_list, list_name
from gateway.http.multipart_parser import MAX_PARTS, FormParser
from gateway.http.multipart_text import MUST_BE_UTF8, field_text
from gateway.http.spool import BudgetedSpool

# JSON of 4 KiB fits, also if its letters are escaped.
MAX_TEXT_BYTES = 16 * 1024
# RFC 2046, section 5.1.1.
LONGEST_BOUNDARY = 70
# For everything in the form that isn't the file: boundaries, the parts' headers, text fields.
FORM_ALLOWANCE_BYTES = 64 * 1024
# How long a client may send nothing, or fall behind LEAST_BYTES_PER_SECOND. Phones lose their connection for a moment.
BODY_TIMEOUT_SECONDS = 30.0
# A phone with a poor connection sends 10 MB in 20 minutes.
LEAST_BYTES_PER_SECOND = 8 * 1024
# The parts' headers are slow to parse. Beyond this many bytes of them, a thread does it.
QUICK_HEADER_BYTES = 2048
# The first alternative skips quoted text, which may look like a parameter.
_UNQUOTED_BOUNDARY = re.compile(r""""(?:\\.|[^"\\])*"?|; *boundary=([^\s;,"]+)""", re.IGNORECASE)


@dataclass(frozen=True, slots=True, kw_only=True)
class FormFields:
    """What a form may contain.

    `file`: the names of the file's field; messages call the file by the first. `texts`: how often each text field may
    be given.
    `is_ignored` says which other fields are dropped instead of refused. `takes_any_file`: the file may be in any field,
    and text in the file's fields is dropped; see `_rank`. `if_too_large`: the advice for a file over the limit.
    `send_to`: the route that this advice names. `limits`: what a field may hold, where that is less than a form takes.
    It is checked later, but a refusal here names it. `read_name` returns a field's name for its spelling in the form.
    """

    file: tuple[str, ...]
    texts: Mapping[str, int]
    is_ignored: Callable[[str], bool]
    takes_any_file: bool = False
    if_too_large: str = SEND_SMALLER
    send_to: str | None = None
    limits: Mapping[str, str] = field(default_factory=dict)
    read_name: Callable[[str], str] = str

    def too_large(self, max_file_bytes: int) -> TooLarge:
        return too_large(self.file[0], max_file_bytes, self.if_too_large, self.send_to)


@dataclass(frozen=True, slots=True, kw_only=True)
class ReceivedForm(ReceivedFile):
    """A form's file, with its text fields.

    `texts`: the values of each text field, in their order.
    """

    texts: dict[str, list[str]]


async def receive_form(
    body: AsyncIterable[bytes],
    content_type: str,
    content_length: int | None,
    max_file_bytes: int,
    fields: FormFields,
    spool: BudgetedSpool,
) -> ReceivedForm:
    """Reads the form, and its file into the spool.

    `content_type` and `content_length`: the request's headers.

    Raises UnsupportedMedia, TooLarge, BadMultipart, StalledBody and InvalidParameter, and Unavailable if the disk is
    full.
    """
    boundary = boundary_of(content_type, fields.file[0])
    limit = max_file_bytes + FORM_ALLOWANCE_BYTES
    if content_length is not None and content_length > limit:
        raise fields.too_large(max_file_bytes)
    parser = FormParser(boundary)
    reader = _FormReader(parser, spool, max_file_bytes, fields)
    received = 0
    async for chunk in with_min_rate(body):
        received += len(chunk)
        if received > limit:
            raise fields.too_large(max_file_bytes)
        events = parser.events(chunk)
        if not reader.feed(events, QUICK_HEADER_BYTES):
            await spool.in_thread(partial(reader.feed, events))
        await spool.drain()
    parser.close()
    return reader.form(await spool.finish())


def max_pause_seconds(received_bytes: int, waited_seconds: float) -> float:
    """Returns how long a body's next chunk may take."""
    return BODY_TIMEOUT_SECONDS + min(0.0, received_bytes / LEAST_BYTES_PER_SECOND - waited_seconds)


async def with_min_rate(body: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Yields the body's chunks while they arrive fast enough.

    Raises StalledBody if the client is too slow.

    Only the time that it keeps us waiting counts, not the time that our disk takes.
    """
    clock = asyncio.get_running_loop().time
    chunks = aiter(body)
    received = 0
    waited = 0.0
    while True:
        began = clock()
        try:
            async with asyncio.timeout(max_pause_seconds(received, waited)):
                chunk = await anext(chunks)
        except StopAsyncIteration:
            return
        except TimeoutError:
            raise StalledBody(
                f"The body stopped, or came at less than {LEAST_BYTES_PER_SECOND >> 10} KiB a second. "
                "Send it again over a better connection, or send a smaller file."
            ) from None
        waited += clock() - began
        received += len(chunk)
        yield chunk


def boundary_of(content_type: str, name: str) -> str:
    """Returns a form's boundary.

    `name`: that of its file's field. Raises UnsupportedMedia and BadMultipart.
    """
    media_type, options = parse_options_header(content_type)
    # Some Java code leaves out the quotes that a boundary such as ===123=== needs.
    unquoted = next(filter(None, _UNQUOTED_BOUNDARY.findall(content_type)), "")
    boundary: str = unquoted or options.get("boundary", "")
    if media_type != "multipart/form-data" or not boundary:
        raise UnsupportedMedia(
            f"Send the {name} as multipart/form-data, in the field {name}, with the boundary in Content-Type."
        )
    if len(boundary) > LONGEST_BOUNDARY:
        raise BadMultipart(f"The boundary may have {LONGEST_BOUNDARY} characters.")
    return boundary


class _FormReader:
    """Sorts the parser's events into the file and the text fields."""

    def __init__(self, parser: FormParser, spool: BudgetedSpool, max_file_bytes: int, fields: FormFields) -> None:
        self._fields = fields
        self._spool = spool
        self._parser = parser
        self._max_file_bytes = max_file_bytes
        self._file_part: MultipartSegment | None = None
        # For `takes_any_file`: the part whose content comes next, the rank of the file's part, and whether another has
        # it too.
        self._candidate: MultipartSegment | None = None
        self._best_rank = 0
        self._is_tied = False
        self._texts: defaultdict[str, list[tuple[MultipartSegment, bytearray]]] = defaultdict(list)
        self._bracketed: set[str] = set()
        self._unknown: str | None = None
        self._is_dropped = False
        # The text field that is being read; None while it is the file.
        self._text: tuple[str, bytearray] | None = None

    def feed(self, events: Iterator[MultipartSegment | bytes | None], max_header_bytes: float = math.inf) -> bool:
        """Returns whether it has read all events.

        Stops after a part's headers if the form has had more than `max_header_bytes`.
        """
        for event in events:
            if isinstance(event, MultipartSegment):
                self._begin(event)
                if self._parser.header_bytes > max_header_bytes:
                    return False
                continue
            if self._candidate is not None:
                self._choose(self._candidate, event or b"")
            if event is not None:
                self._take(event)
        return True

    def form(self, sha256: str) -> ReceivedForm:
        if self._file_part is None:
            name, *others = self._fields.file
            aliases = f" (or {', or '.join(others)})" if others else ""
            raise BadMultipart(f"There is no {name} in the form: send one in the field {name}{aliases}.")
        if self._is_tied:
            raise self._several()
        if self._unknown is not None:
            known = ", ".join((*self._fields.file, *self._fields.texts))
            raise InvalidParameter(readable(self._unknown), f"there is no such field; there are {known}")
        return ReceivedForm(
            spool=self._spool,
            filename=sent_filename(self._file_part.header("Content-Disposition", ""), self._file_part.filename),
            size_bytes=self._spool.size_bytes,
            sha256=sha256,
            texts={
                name: _values(name, parts, self._fields, has_brackets=name in self._bracketed)
                for name, parts in self._texts.items()
            },
        )

    def _begin(self, segment: MultipartSegment) -> None:
        name = self._fields.read_name(header_text(segment.name or ""))
        self._is_dropped = False
        if name != list_name(name) and self._fields.texts.get(list_name(name), 0) > 1:
            name = list_name(name)
            self._bracketed.add(name)
        if self._fields.takes_any_file and name not in self._fields.texts:
            self._candidate = segment
            self._text = None
        elif name in self._fields.file:
            if self._file_part is not None:
                raise self._several()
            self._file_part = segment
            self._text = None
        elif name not in self._fields.texts:
            self._is_dropped = True
            if not self._fields.is_ignored(name):
                # Refused at the end. If there is no file either, that is the better message.
                self._unknown = name
        elif len(self._texts[name]) == (maximum := self._fields.texts[name]):
            too_many = self._fields.limits.get(name, f"may be given {maximum} times; add more after the upload")
            raise InvalidParameter(name, "may be given once" if maximum == 1 else too_many)
        elif self._parser.parts > MAX_PARTS and self._texts[name] and name in self._fields.limits:
            raise InvalidParameter(name, self._fields.limits[name])
        else:
            self._text = name, bytearray()
            self._texts[name].append((segment, self._text[1]))

    def _choose(self, segment: MultipartSegment, beginning: bytes) -> None:
        """Makes this part the file if it ranks above all before it."""
        rank = _rank(segment, beginning, self._fields)
        self._candidate, self._is_dropped = None, rank <= self._best_rank
        if rank > self._best_rank:
            self._file_part = segment
            self._best_rank = rank
            self._is_tied = False
            self._spool.clear()
        elif rank == self._best_rank:
            self._is_tied = True

    def _several(self) -> BadMultipart:
        what = self._fields.file[0]
        return BadMultipart(f"There are several {what}s in the form: send one {what} in one upload.")

    def _take(self, content: bytes) -> None:
        if self._is_dropped or self._unknown is not None:
            return
        if self._text is None:
            if self._spool.size_bytes + len(content) > self._max_file_bytes:
                raise self._fields.too_large(self._max_file_bytes)
            self._spool.write(content)
            return
        name, text = self._text
        text += content
        if len(text) > MAX_TEXT_BYTES:
            raise InvalidParameter(name, self._fields.limits.get(name, f"may have {MAX_TEXT_BYTES} bytes"))


def _rank(segment: MultipartSegment, beginning: bytes, fields: FormFields) -> int:
    """A file in one of the usual fields comes first, then any other file.

    Empty files and text only serve for a fitting error.

    Programs may send a file without a name. Unlike text, it has NULs. Browsers send an empty part for an unused file
    input.
    """
    is_usual = header_text(segment.name or "") in fields.file
    if beginning and (segment.filename is not None or b"\0" in beginning):
        return 3 if is_usual else 2
    return 1 if is_usual or segment.filename else 0


def _values(
    name: str, parts: list[tuple[MultipartSegment, bytearray]], fields: FormFields, *, has_brackets: bool
) -> list[str]:
    """Returns a field's values, from the headers and contents of its parts.

    Generated Java clients send a list whole, as JSON, and repeat it for each item. Node-RED sends it once, as text.
    """
    maximum = fields.texts[name]
    values = []
    is_whole = len(parts) == 1 and not has_brackets
    texts = [(part.content_type, _decoded(name, part, content)) for part, content in parts]
    for index, (media_type, text) in enumerate(texts):
        is_json = media_type == "application/json"
        may_be_list = maximum > 1 and (is_json or is_whole) and text.lstrip().startswith("[")
        if may_be_list and (items := json_list(text)) is not None:
            if texts[index] not in texts[:index]:
                values += items
        elif may_be_list and is_json:
            raise InvalidParameter(name, 'as application/json, must be a list of strings, such as ["a", "b"]')
        else:
            values.append(text)
        if len(values) > maximum:
            too_many = f"has {len(values)} items, and may have {maximum}; send fewer"
            raise InvalidParameter(name, fields.limits.get(name, too_many))
    return values


def _decoded(name: str, part: MultipartSegment, content: bytearray) -> str:
    try:
        return field_text(part, content)
    except UnicodeError:
        raise InvalidParameter(name, MUST_BE_UTF8) from None
