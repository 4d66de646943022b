"""Recognises the times that galleries and editors append to a URL to get past caches, as in `t=1736089200`.

Such a time is no version. Many pages append a new one at every view, and each version costs a request to the origin.
"""

import re
from urllib.parse import unquote_plus

# The loader for Next.js has the same list. A + that wasn't encoded has become a space.
TIMES = (
    # Seconds since 1970, or their thousandths, millionths or billionths.
    r"[12]\d{9}(\d{3}){0,3}(\.\d+)?",
    # The ticks of .NET.
    r"6[34]\d{16}",
    # 20260325, 20260325101112 or 20260325T101112Z
    r"20\d{6}([T_-]?\d{4}(\d\d(\.?\d{3})?)?Z?)?",
    # ISO 8601, also as it stands in the names of files.
    r"\d{4}-\d\d-\d\d([T _-]\d[\d:.-]* ?(Z|UTC|[+ -][\d:]+)?)?",
    # HTTP's date, or a Date of JavaScript as text.
    r"(Mon|Tue|Wed|Thu|Fri|Sat|Sun),? [\w ]+ \d\d:\d\d:\d\d GMT([+ -]\d{4})?( \(.*\))?",
)
_TIME = re.compile("|".join(TIMES), re.ASCII)


def time_in(pair: str) -> str:
    """Returns the time that a part of a query holds, alone or as the value of `t`. Else returns an empty string.

    With any other value, `t` is imgix's short form of `txt`.
    """
    text = unquote_plus(pair[2:] if pair.startswith(("t=", "T=")) else pair).strip()
    return text if _TIME.fullmatch(text) else ""
