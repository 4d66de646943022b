"""Finds a table's header among the first lines of a list, and with it the table's delimiter.

Spreadsheets may have lines of title above the header, and a title may well be "URLs". So every line above the first
row is tried with every delimiter, and the line with the most known column names wins.
"""

import csv
from collections.abc import Iterator
from typing import NamedTuple

from cli.moving.importing.lists.cells import URL, column_name
from cli.moving.importing.lists.columns import USUAL_PRODUCT_COLUMNS, ListOptions, shop_metadata

DELIMITERS = ",;\t|"


class TableHeader(NamedTuple):
    """A table's column names and delimiter. The defaults stand for a list without a header.

    `line`: the number of the header's last line.
    """

    line: int = 0
    delimiter: str = ","
    names: tuple[str, ...] = ()


def find_header(lines: list[str], options: ListOptions) -> TableHeader:
    """Returns the header, which has no names if the lines have none.

    A column named `url` goes before usual names such as `image`. It doesn't if "url" is only a title above the header,
    or a cell in a shop's export.
    """
    usual = _header_with_picture_columns(lines, options)
    if options.url_columns:
        return usual
    plain = _header_with_url_column(lines)
    if not plain.names:
        return usual
    is_title = len(plain.names) == 1 and len(usual.names) > 1 and plain.line < usual.line
    is_shop_cell = shop_metadata(usual.names) is not None and plain.line > usual.line
    return usual if is_title or is_shop_cell else plain


def _header_with_url_column(lines: list[str]) -> TableHeader:
    """Returns the best header with a column named `url`. Of equally good headers, the last wins."""
    best = TableHeader()
    best_rank = 0
    for index, line in enumerate(lines):
        if best.names and URL.search(line):
            break  # The rows have begun.
        for header in _readings(lines, index):
            rank = len({"url", "key", "tags"} & set(header.names))
            if "url" in header.names and rank >= best_rank:
                best = header
                best_rank = rank
        if not best.names and URL.match(line):
            break  # The list has no header.
    return best


def _header_with_picture_columns(lines: list[str], options: ListOptions) -> TableHeader:
    """Returns the best header with a column of --url-column, or with a usual name for pictures.

    Of headers with equally many known names, the one with the most columns wins.
    """
    best = TableHeader()
    best_rank = (0, 0)
    for index, line in enumerate(lines):
        if URL.search(line):
            if best.names or URL.match(line):
                break  # The rows have begun.
            continue  # A title may mention a URL.
        for header in _readings(lines, index):
            url_columns = options.find_url_columns(header.names)
            known = {*url_columns, "key", "tags", *USUAL_PRODUCT_COLUMNS} & set(header.names)
            named = [name for name in header.names if name]
            rank = (len(known), len(named))
            if url_columns and rank > best_rank:
                best = header
                best_rank = rank
    return best


def _readings(lines: list[str], index: int) -> Iterator[TableHeader]:
    """Reads the line at `index` as a header, once with each delimiter."""
    for delimiter in DELIMITERS:
        reader = csv.reader(lines[index:], delimiter=delimiter, skipinitialspace=True)
        try:
            cells = next(reader, [])
        except csv.Error:
            # A line with such a long cell is no header. It is refused when it is read as a row.
            continue
        yield TableHeader(index + reader.line_num, delimiter, tuple(column_name(cell) for cell in cells))
