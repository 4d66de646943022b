"""Makes pamqp, the decoder under aio-pika, accept any properties of a message.

Its decoder fails on text that isn't UTF-8 and on times after the year 9999 (such as milliseconds since 1970, which
other clients send). aiormq then rejects the message and closes its channel, so all other jobs of that worker are
delivered again, and a dead letter is lost when somebody looks at it. Neither library has an option for this.
tests/integration/adapters/test_unreadable_messages.py sends such messages.
"""

import struct
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from typing import Any

from pamqp import decode

_LENGTH = struct.Struct(">I")


def _time(value: bytes) -> tuple[int, datetime | None]:
    """Returns None instead of a time that doesn't exist."""
    try:
        return decode.timestamp(value)
    except ValueError, OverflowError, OSError:
        return 8, None


def _short_text(value: bytes) -> tuple[int, str]:
    end = 1 + value[0]
    return end, value[1:end].decode(errors="replace")


def _table(value: bytes) -> tuple[int, dict[str, Any]]:
    """Returns the entries before the first one that can't be read."""
    at = _LENGTH.size
    end = at + _LENGTH.unpack_from(value)[0]
    entries: dict[str, Any] = {}
    with suppress(ValueError, LookupError):
        while at < end:
            name, at = value[at + 1 : at + 1 + value[at]], at + 1 + value[at]
            used, entries[name.decode(errors="replace")] = decode.embedded_value(value[at:end])
            at += used
    return end, entries


def accept_any_properties() -> None:
    """Replaces a part of the SDK's decoder, for the whole process.

    Safe to repeat.
    """
    of_properties: dict[str, Callable[[bytes], tuple[int, Any]]] = {
        "shortstr": _short_text,
        "timestamp": _time,
        "table": _table,
    }
    decode.METHODS.update(of_properties)
    decode.TABLE_MAPPING[b"T"] = _time
