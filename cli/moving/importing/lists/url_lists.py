"""Reads a list of pictures to import, and yields an entry for each.

A list has one URL on each line, or is a table as spreadsheets and shops save it, or is Cloudinary's export. Only one
row of a table is in memory at a time.

Inside this package, csv.Error and InvalidParameter stand for a fault that makes the whole list unusable.
"""

import codecs
import csv
import re
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice, repeat
from pathlib import Path
from typing import TextIO

import webencodings

from cli.messages import WrongUsage
from cli.moving.importing.entry import Entry
from cli.moving.importing.lists import cloudinary
from cli.moving.importing.lists.cells import EXTENSION, URL, column_name, trimmed
from cli.moving.importing.lists.columns import Columns, ListOptions, columns_of
from cli.moving.importing.lists.headers import TableHeader, find_header
from cli.moving.importing.lists.image_keys import ListItem, assign_keys
from cli.moving.importing.lists.rows import Cells, RowReader
from cli.moving.importing.storing.windows import WINDOW_COLUMNS
from common.domain.images.protecting_fields import refuse_unread_protections
from common.errors import InvalidParameter

# The header must be among this many lines.
HEAD_LINES = 100
# This many characters at the file's start are read to find out whether the file is JSON.
HEAD_CHARACTERS = 4096
# The limit is high because a product's description may embed whole pictures.
LONGEST_CELL = 4_000_000
# Finds a second cell behind a URL, as in `https://a.example/1.jpg,red`. A comma or semicolon can be part of a URL, so
# it only counts after a quote or the file's extension. Java servers' `1.jpg;jsessionid=…` is still a single URL.
SECOND_CELL = re.compile(rf'\t|"[,;]|^[^?]*{EXTENSION}\s*[,;|](?!jsessionid=)', re.IGNORECASE)


# The first bytes of a ZIP archive, which .xlsx and .ods are too, and of an .xls file.
WORKBOOK_SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")

# Takes a row's line number, its cells and its error, if it has one. Yields the row's pictures.
ReadRow = Callable[[int, Cells, str], Iterator[ListItem]]


def read_list(path: Path, options: ListOptions) -> Iterator[Entry]:
    """Yields an entry for each picture, and for each row that is bad or has none.

    Raises WrongUsage if the file isn't a list.
    """
    encoding = options.encoding
    csv.field_size_limit(LONGEST_CELL)

    try:
        yield from assign_keys(lambda: _read_file(path, options))
    except UnicodeError:
        raise WrongUsage(
            f'{path} is not text in {encoding or "UTF-8"}; save it as "CSV UTF-8", or name its encoding, '
            "as in --encoding cp1252 or --encoding utf-16-le"
        ) from None
    except LookupError:
        raise WrongUsage(f"--encoding: {encoding} is unknown; Windows uses cp1252 for western languages") from None
    except (csv.Error, InvalidParameter) as error:
        raise WrongUsage(f"{path}: {error}") from None
    except OSError as error:
        raise WrongUsage(f"cannot read {path}: {error.strerror}") from None


def _read_file(path: Path, options: ListOptions) -> Iterator[ListItem]:
    """Yields the file's pictures. Raises csv.Error at the end if the file has rows, but no row has a URL."""
    with path.open("rb") as stored:
        first_bytes = stored.read(4)
    _refuse_workbook(first_bytes)

    has_rows = False
    has_url_or_error = False
    with path.open(encoding=_encoding_of(first_bytes, options.encoding or "utf-8")) as file:
        for picture in _read_text(file, options):
            has_rows = True
            if picture.entry.has_file or picture.entry.error:
                has_url_or_error = True
            yield picture
    if has_rows and not has_url_or_error:
        raise csv.Error("no row has a URL; name the column of the pictures with --url-column")


def _encoding_of(first_bytes: bytes, named: str) -> str:
    """Returns the encoding that the file's byte order mark stands for, or else the named one."""
    fallback = webencodings.Encoding(named, codecs.lookup("latin-1"))
    _, encoding = webencodings.decode(first_bytes, fallback)
    return str(encoding.name)


def _refuse_workbook(first_bytes: bytes) -> None:
    if first_bytes.startswith(WORKBOOK_SIGNATURES):
        raise csv.Error(
            "this is a workbook or an archive; save the sheet as CSV, or unpack the archive and import its folder"
        )


def _reject_nul(text: str) -> str:
    """Returns the text unchanged, or raises UnicodeError if it has a NUL.

    UTF-16 without a byte order mark often decodes as UTF-8, and only its NULs give it away.
    """
    if "\0" in text:
        raise UnicodeError("the text has a NUL")
    return text


def _read_text(file: TextIO, options: ListOptions) -> Iterator[ListItem]:
    """Finds out which kind of list the file is, and returns its pictures."""
    is_json = cloudinary.is_json_export(_reject_nul(file.read(HEAD_CHARACTERS)).lstrip("\ufeff"))
    file.seek(0)
    is_from_cloudinary = is_json or options.cloudinary
    if is_from_cloudinary and (options.url_columns or options.key_column):
        raise csv.Error("--url-column and --key-column are for other lists, not for Cloudinary's export")
    if is_json:
        return cloudinary.read_json(file, options.max_tags)
    return _read_lines(file, options)


def _read_lines(file: TextIO, options: ListOptions) -> Iterator[ListItem]:
    """Returns the pictures of a table, or of a list with one URL on each line."""
    # A file that was concatenated from several has a byte order mark at the start of each part.
    lines = (_reject_nul(line).lstrip("\ufeff") for line in file)
    head = list(islice(lines, HEAD_LINES))
    if len(head) < HEAD_LINES and not any(map(_bare_value, head)):
        raise csv.Error("the file is empty")
    header = find_header(head, options)
    _check_header(header, head, options)
    refuse_unread_protections(header.names, cloudinary.PROTECTING_FIELDS if options.cloudinary else WINDOW_COLUMNS)
    columns = columns_of(header.names, options)

    body = chain(head[header.line :], lines)
    if options.cloudinary:
        return _read_table(body, header, partial(cloudinary.read_row, max_tags=options.max_tags))
    if len(header.names) > 1:
        return _read_table(body, header, RowReader(columns, options.max_tags).read_row)
    return _read_url_lines(body, header.line + 1, options.max_tags)


def _check_header(header: TableHeader, head: list[str], options: ListOptions) -> None:
    """Checks that a table has a usable header that fits the options. Raises csv.Error if not."""
    if not header.names and options.url_columns:
        raise csv.Error(
            f"--url-column: no column is named {options.url_columns[0]!r}; the list begins with {head[0][:200]!r}"
        )
    if cloudinary.is_table_export(header.names) and not options.cloudinary:
        raise csv.Error(
            "this is Cloudinary's export, which may list private pictures; add --cloudinary, "
            "so that they stay protected and public ids become the keys"
        )
    if options.cloudinary and not set(cloudinary.REQUIRED_FIELDS) <= set(header.names):
        raise csv.Error(
            f"--cloudinary needs the columns {', '.join(cloudinary.REQUIRED_FIELDS)} and url; "
            "export the list with `cld`"
        )
    if not header.names and not _has_only_urls(head):
        raise csv.Error(
            "no column is named url; name the column of the pictures with --url-column, or write one URL on each line"
        )


def _has_only_urls(lines: list[str]) -> bool:
    """Returns whether the lines are plain URLs, rather than a table whose header is missing or unknown."""
    texts = [text for text in map(_bare_value, lines) if text and not text.startswith("#")]
    urls = [text for text in texts if URL.match(text)]
    if all(SECOND_CELL.search(url) for url in urls):
        return False
    first_line = texts[0]
    if first_line == urls[0]:
        return True
    # The first line isn't a URL. If it shares a delimiter with all the rows, it is a table's header. Otherwise
    # it is just a title above plain URLs.
    delimiters = [delimiter for delimiter in ",;|" if delimiter in first_line]
    return not any(all(delimiter in url for url in urls) for delimiter in delimiters)


def _read_url_lines(lines: Iterator[str], first_line_number: int, max_tags: int) -> Iterator[ListItem]:
    """Yields the pictures of a list with one URL on each line. A line that begins with # is a comment."""
    rows = RowReader(Columns(), max_tags)
    for line_number, line in enumerate(lines, first_line_number):
        text = _bare_value(line)
        if text and not text.startswith("#"):
            yield from rows.read_row(line_number, {"url": text})


class _CountedLines:
    """Feeds lines to the CSV reader, and counts their characters."""

    def __init__(self, lines: Iterator[str]) -> None:
        self._lines = lines
        self.characters = 0

    def __iter__(self) -> Iterator[str]:
        for line in self._lines:
            self.characters += len(line)
            yield line.rstrip() + "\n"


def _read_table(lines: Iterator[str], header: TableHeader, read_row: ReadRow) -> Iterator[ListItem]:
    """Yields the pictures in the rows below the header."""
    counted = _CountedLines(lines)
    # The reader is strict, because a quote that is never closed would swallow the rows after it.
    reader = csv.reader(counted, delimiter=header.delimiter, skipinitialspace=True, strict=True)
    line_number = header.line + 1
    characters_before_row = 0
    try:
        for row in reader:
            yield from _row_pictures(line_number, row, header, read_row)
            line_number = header.line + reader.line_num + 1
            characters_before_row = counted.characters
    except csv.Error as error:
        # The reader raises the same error for a long cell and for a wrong quote. The row's length tells them apart.
        if counted.characters - characters_before_row > LONGEST_CELL:
            raise csv.Error(
                f"line {line_number}: a cell may have {LONGEST_CELL:,} characters; shorten it. "
                "If no cell is that long, look for a quote that is never closed"
            ) from None
        raise csv.Error(f"line {line_number}: a cell that begins with a quote must end with one ({error})") from None


def _row_pictures(line_number: int, row: list[str], header: TableHeader, read_row: ReadRow) -> Iterator[ListItem]:
    """Yields a row's pictures. Skips a row that is empty or repeats the header, as in files that were joined."""
    texts = [trimmed(cell) for cell in row]
    names = chain(header.names, repeat(""))
    cells = [(name, text) for name, text in zip(names, texts, strict=False) if text]
    if all(column_name(text) == name for name, text in cells):
        return

    error = ""
    extra_cells = texts[len(header.names) :]
    if any(extra_cells):
        error = (
            f"line {line_number} has more cells than the header; "
            f"put quotes around cells that contain {header.delimiter!r}"
        )
    yield from read_row(line_number, dict(cells), error)


def _bare_value(line: str) -> str:
    """Strips the quotes and empty cells that a spreadsheet writes around a line's only value: `"a",,` gives `a`."""
    return trimmed(trimmed(line).strip(',;"'))
