"""Reads the requests in an access log or a list of URLs, line by line.

A line may have any of these forms, and the file may be compressed with gzip:

- text with a request line, as nginx writes it: `… "GET /a.jpg?w=300 HTTP/1.1" 200 …`
- a URL or a path alone
- a JSON object, as Caddy or Traefik writes it
- columns, which a `#Fields:` line names, as CloudFront writes them
"""

import gzip
import io
import json
import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple, TextIO

LONGEST_LINE = 65_536
_GZIP_MAGIC = b"\x1f\x8b"
# A line that names no method counts as a GET.
_COUNTED_METHODS = ("", "GET", "HEAD")

# A request line. nginx, Apache and load balancers write the status after it: `"GET /a.jpg HTTP/1.1" 200`. thumbor
# writes the status before it: `200 GET /a.jpg`.
_REQUEST = re.compile(
    r'(?:\b(?P<status_before>[1-5][0-9]{2}) |["\s]|^)'
    r"(?P<method>GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) "
    r'(?P<target>(?:/|https?://)[^\s"]*)'
    r'(?:(?: HTTP/[0-9.]+)?" (?P<status>[1-5][0-9]{2})\b)?'
)
# A whole URL or only a path: `https://a.example/b.jpg?w=3`, `//a.example/b.jpg` or `/b.jpg`.
_URL = re.compile(
    r"(?:(?:https?:)?//(?:[^/?#@]*@)?(?P<host>[^/?#]+))?(?P<path>/[^?#]*)(?:\?(?P<query>[^#]*))?", re.IGNORECASE
)
# Letters with NULs between them mean UTF-16, which often decodes as UTF-8 if it has no byte order mark. A mere run of
# NULs, as logrotate's copytruncate leaves, doesn't match, because it damages only one line.
_UTF16_LETTERS = re.compile(r"\0[^\0]\0+[^\0]\0")
# JSON can spell half of a surrogate pair, which no encoding can write.
_SURROGATE = re.compile(r"[\ud800-\udfff]")

# The names that nginx, Caddy, Traefik, CloudFront, Cloudflare and Google Cloud give their fields, the best name first.
_TARGET_FIELDS = (
    "request_uri",
    "requesturl",
    "clientrequesturi",
    "requestpath",
    "request",
    "url",
    "uri",
    "path",
    "cs-uri-stem",
)
_QUERY_FIELDS = "cs-uri-query", "args", "query_string", "query"
_HOST_FIELDS = "x-host-header", "http_host", "host", "requesthost", "clientrequesthost", "cs(host)", "cs-host"
_METHOD_FIELDS = "method", "request_method", "requestmethod", "clientrequestmethod", "cs-method"
_STATUS_FIELDS = "status", "sc-status", "downstreamstatus", "edgeresponsestatus"
# These columns apply if the `#Fields:` line is gone, as after `grep`.
_CLOUDFRONT_COLUMNS = (
    "date time x-edge-location sc-bytes c-ip cs-method cs(host) cs-uri-stem sc-status referer agent cs-uri-query"
)


class LogEntry(NamedTuple):
    """One request in an access log.

    `path` and `query` are as the client sent them, and `host` may be empty. `has_failed` means that the server that
    wrote the log responded with an error.
    """

    host: str
    path: str
    query: str
    has_failed: bool = False


def requests_in(file: io.BufferedReader) -> Iterator[LogEntry | None]:
    """Yields a request for each line, or None for a line that has no readable GET or HEAD request.

    Skips empty lines and comments. Raises OSError, EOFError and zlib.error if the file is damaged, and UnicodeError if
    it is in UTF-16.
    """
    columns = _CLOUDFRONT_COLUMNS.split()
    for line in _read_lines(file):
        if line is None:
            yield None
        elif line.startswith("#Fields:"):
            columns = line.lower().split()[1:]
        elif line and not line.startswith("#"):
            yield _parse_line(line, columns)


def _read_lines(file: io.BufferedReader) -> Iterator[str | None]:
    """Yields each line without its surrounding spaces, or None for a line that is too long to hold in memory."""
    uncompressed = gzip.GzipFile(fileobj=file) if file.peek(2).startswith(_GZIP_MAGIC) else file
    # Any visitor can put a stray byte into a log.
    with io.TextIOWrapper(uncompressed, "utf-8-sig", errors="replace") as text:
        while line := text.readline(LONGEST_LINE):
            if _UTF16_LETTERS.search(line):
                raise UnicodeError("the letters have NULs between them")
            if _is_cut_off(line):
                _skip_rest_of_line(text)
                yield None
            else:
                yield line.strip()


def _is_cut_off(line: str) -> bool:
    """Returns whether `readline` has stopped at LONGEST_LINE, before the line's end."""
    return len(line) == LONGEST_LINE and not line.endswith("\n")


def _skip_rest_of_line(text: TextIO) -> None:
    while _is_cut_off(text.readline(LONGEST_LINE)):
        pass


def _parse_line(line: str, columns: list[str]) -> LogEntry | None:
    if line.startswith("{"):
        return _parse_json(line)
    return _parse_text(line) or _parse_columns(line, columns)


def _parse_text(line: str, status: str = "") -> LogEntry | None:
    """Reads a request line or a bare URL. `status` applies if the text has no status of its own."""
    found = _REQUEST.search(line)
    if found is None:
        # A line that was copied from JSON or CSV may still have its quotes and its comma.
        return _parse_target(line.removesuffix(",").strip("\"'"), status)
    if found["method"] not in _COUNTED_METHODS:
        return None

    # nginx and Apache write a byte that isn't ASCII as \xC3, which a URL writes as %C3.
    target = re.sub(r"\\x(?=[0-9A-Fa-f]{2})", "%", found["target"])
    return _parse_target(target, found["status"] or found["status_before"] or status)


def _parse_json(line: str) -> LogEntry | None:
    try:
        record = json.loads(line)
    except ValueError, RecursionError:
        return None

    # Docker wraps each line that a container prints.
    container_line = record.get("log")
    if isinstance(container_line, str):
        return _parse_json(container_line) if container_line.startswith("{") else _parse_text(container_line.strip())

    fields = _scalar_fields(record)
    for name in ("request", "httpRequest"):  # Caddy and Google Cloud nest the request's fields.
        if isinstance(record.get(name), dict):
            fields |= _scalar_fields(record[name])
    return _parse_fields(fields)


def _scalar_fields(record: dict[str, object]) -> dict[str, str]:
    """Returns the texts and integers of a JSON object, by their names in lower case."""
    return {name.lower(): str(value) for name, value in record.items() if isinstance(value, str | int)}


def _parse_columns(line: str, columns: list[str]) -> LogEntry | None:
    separator = "\t" if "\t" in line else " "
    return _parse_fields(dict(zip(columns, line.split(separator), strict=False)))


def _parse_fields(fields: Mapping[str, str]) -> LogEntry | None:
    """Reads a request from the named fields of a JSON object or of a line with columns."""
    if _first_value(fields, _METHOD_FIELDS).upper() not in _COUNTED_METHODS:
        return None

    entry = _parse_text(_target_in(fields), _first_value(fields, _STATUS_FIELDS))
    if entry is None or entry.host:
        return entry
    return entry._replace(host=_host_name(_first_value(fields, _HOST_FIELDS)))


def _target_in(fields: Mapping[str, str]) -> str:
    """Returns the requested URL or path, with its query."""
    target = _first_value(fields, _TARGET_FIELDS)
    query = _first_value(fields, _QUERY_FIELDS)
    if query and "?" not in target:
        target += f"?{query.removeprefix('?')}"

    is_cloudfront = "cs-uri-stem" in fields and "x-edge-location" in fields
    if is_cloudfront:  # CloudFront encodes each % again, so %20 is logged as %2520.
        target = re.sub("%25(?=[0-9A-Fa-f]{2})", "%", target)
    return target


def _first_value(fields: Mapping[str, str], names: tuple[str, ...]) -> str:
    """Returns the value of the first of these fields that has a value. Logs write a dash for no value."""
    for name in names:
        value = fields.get(name, "")
        if value not in ("", "-"):
            return value
    return ""


def _parse_target(target: str, status: str) -> LogEntry | None:
    """Splits a requested URL or path. Returns None if `target` is neither."""
    url = _URL.match(_without_surrogates(target))
    if url is None:
        return None
    return LogEntry(
        host=_host_name(url["host"] or ""),
        path=url["path"],
        query=url["query"] or "",
        has_failed=status.startswith(("4", "5")),
    )


def _host_name(host: str) -> str:
    """Returns a host in lower case, without its port and its final dot."""
    return _without_surrogates(host).lower().partition(":")[0].removesuffix(".")


def _without_surrogates(text: str) -> str:
    return _SURROGATE.sub("\N{REPLACEMENT CHARACTER}", text)
