"""Turns the rows of a list into pictures, each with its possible keys, its tags and its metadata.

A row may have several pictures. They share the row's labels, which are its tags, metadata and window.
`columns.py` describes the kinds of list: strict lists, shops' exports and other tables.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from cli.moving.importing.entry import Entry
from cli.moving.importing.lists.cells import (
    NEXT_URL,
    PICTURE_NAME,
    URL,
    ListedFile,
    composed,
    filename_in,
    files_in,
    has_second_filename,
    tags_in,
)
from cli.moving.importing.lists.columns import (
    ABOUT_PICTURES,
    SHOPIFY_VARIANT,
    Columns,
)
from cli.moving.importing.lists.fit_labels import fit_labels
from cli.moving.importing.lists.image_keys import ListItem, key_of_url, keys_within, shortened
from cli.moving.importing.storing.windows import WINDOW_COLUMNS, with_listed_window

# A row's filled cells, by the name of their column.
Cells = dict[str, str]
# Shopify writes these columns only into the first row of a product.
_SHOPIFY_PRODUCT_COLUMNS = ("handle", "url handle", "title", "tags", *WINDOW_COLUMNS)
# This metadata describes the gallery picture of a Shopify row, not the picture of its variant.
_SHOPIFY_GALLERY_METADATA = ("alt", "position")


@dataclass(frozen=True, slots=True)
class _Row:
    """What the pictures of one row share.

    Attributes:
        key: The value of the key column, or an empty text.
        is_strict: The row has one picture and belongs to a strict list, which is a list written for this command.
            The picture gets exactly the row's key, and labels beyond the limits are an error.
        labels: An entry with only the tags, the metadata, the window, and any error or warning.
    """

    line: int
    key: str
    is_strict: bool
    labels: Entry


@dataclass(slots=True)
class RowReader:
    """Reads a list's rows. They must come in order, because a Shopify row may continue the product above it."""

    columns: Columns
    max_tags: int
    _shopify_product: Cells | None = None

    def read_row(self, line: int, raw_cells: Cells, error: str = "") -> Iterator[ListItem]:
        """Yields the row's pictures. A row without any yields one item too, so that the report counts it.

        `error`: what is already known to be wrong with the row.
        """
        cells = self._normalized_cells(raw_cells)
        key = self._row_key(cells)
        files = [(name, file) for name, cell in cells.items() if name in self.columns.urls for file in files_in(cell)]
        if not files:
            error = error or self._misplaced_picture_error(line, cells)
            yield ListItem(line, Entry(key, "", error=error, warning=f"line {line} has no picture"))
            return

        is_strict = self.columns.is_strict and len(files) == 1
        labels = self._row_labels(line, cells, is_strict)
        if error:
            labels = replace(labels, error=error)
        row = _Row(line, key if is_strict else shortened(key), is_strict, labels)
        for column, file in files:
            yield self._item_for(row, column, file)
        if self.columns.reports_other_urls:
            yield from self._skipped_pictures(line, cells, seen_urls={file.url for _, file in files})

    def _normalized_cells(self, cells: Cells) -> Cells:
        """Undoes the shorthand and the escapes of a shop's export. Other lists' cells are returned unchanged."""
        if self.columns.is_shopify:
            return self._with_shopify_product(cells)
        if self.columns.is_woocommerce:
            return self._without_woocommerce_escapes(cells)
        return cells

    def _with_shopify_product(self, cells: Cells) -> Cells:
        """Fills in the product's title, tags and key, which Shopify writes only into a product's first row."""
        if not self._shopify_product or _shopify_handle(cells) != _shopify_handle(self._shopify_product):
            shared = (*_SHOPIFY_PRODUCT_COLUMNS, *self.columns.keys)
            self._shopify_product = {name: cells[name] for name in shared if name in cells}
        return self._shopify_product | cells

    def _without_woocommerce_escapes(self, cells: Cells) -> Cells:
        """Removes WooCommerce's escapes: the apostrophe of `'=1+1`, and the backslash before a comma in a URL."""
        unescaped = {}
        for name, cell in cells.items():
            text = re.sub(r"^'(?=[=+\-@])", "", cell)
            unescaped[name] = text.replace("\\,", ",") if name in self.columns.urls else text
        return unescaped

    def _row_key(self, cells: Cells) -> str:
        """Returns the value of the first filled key column, or an empty text."""
        name = next((name for name in self.columns.keys if name in cells), None)
        if not name:
            return ""
        if name == "id" and "parent" in self.columns.keys:
            # A WooCommerce variation refers to a product without an SKU as `id:123`. The product's own row must get
            # that key too, so that all of its pictures share one prefix.
            return f"id:{cells[name]}"
        return composed(cells[name])

    def _item_for(self, row: _Row, column: str, file: ListedFile) -> ListItem:
        """Returns the item for one of a row's files. Its entry has an error if the URL is invalid."""
        url = URL.match(file.url)
        if url is None:
            wrong_url = f"line {row.line}: the url must begin with http:// or https://, and is {file.url[:80]!r}"
            return ListItem(row.line, Entry(row.key or file.url, file.url, error=row.labels.error or wrong_url))

        keys = self._possible_keys(row, url, file.name)
        filename = file.name or filename_in(url)
        entry = replace(row.labels, key=keys[0], address=file.url, filename=filename)
        entry = _flag_joined_urls(entry, row.line, url)
        is_variant = self.columns.is_shopify and column in SHOPIFY_VARIANT
        if is_variant:
            metadata = {name: text for name, text in entry.metadata.items() if name not in _SHOPIFY_GALLERY_METADATA}
            entry = replace(entry, metadata=metadata)
        return ListItem(row.line, entry, keys, allows_duplicates=not row.is_strict, is_reference=is_variant)

    def _possible_keys(self, row: _Row, url: re.Match[str], listed_name: str) -> list[str]:
        """Returns the keys that a picture may get, the best first."""
        if not row.key:
            return [key_of_url(url)]
        if row.is_strict:
            return [row.key]
        keys_with_filename = keys_within(row.key, url, listed_name)
        if self.columns.names_products:
            return keys_with_filename
        return [row.key, *keys_with_filename]

    def _skipped_pictures(self, line: int, cells: Cells, seen_urls: set[str]) -> Iterator[ListItem]:
        """Yields a skipped item for each picture in a column that isn't imported."""
        for column, cell in cells.items():
            if column in self.columns.urls or column in self.columns.keys or "://" not in cell:
                continue
            for file in files_in(cell):
                url = URL.match(file.url)
                if url is None or file.url in seen_urls or not self._is_meant_as_picture(column, file):
                    continue
                seen_urls.add(file.url)
                reason = (
                    f"skipped: line {line} also has a picture in the column {column[:80]!r}; "
                    "name each column that you want with --url-column"
                )
                yield ListItem(line, Entry(key_of_url(url), "", error=reason, is_skipped=True))

    def _is_meant_as_picture(self, column: str, file: ListedFile) -> bool:
        """Guesses, from the column's name and the file's extension, whether the user wanted the file imported."""
        if ABOUT_PICTURES.search(column):
            return True
        if self.columns.is_strict:
            # The author of a strict list may well want a picture's URL as metadata.
            return False
        return PICTURE_NAME.search(file.name or file.url) is not None

    def _misplaced_picture_error(self, line: int, cells: Cells) -> str:
        """Returns an error if a row without a URL has a picture in another column, and otherwise an empty text."""
        if self.columns.reports_other_urls:
            for name, cell in cells.items():
                if "://" in cell and PICTURE_NAME.search(cell):
                    return f"line {line} has a picture only in the column {name[:80]!r}; move it, or use --url-column"
        return ""

    def _row_labels(self, line: int, cells: Cells, is_strict: bool) -> Entry:
        """Returns an entry with only the row's labels, or with an error if they can't be read."""
        tags_cell = cells.get("tags", "")
        try:
            tags = _shop_tags(tags_cell) if self.columns.is_shop else tags_in(tags_cell)
        except ValueError:
            return Entry("", "", error=f"line {line}: write the tags as in red, sale; they are {tags_cell[:80]!r}")
        entry = Entry("", "", tags=tags, metadata=self._metadata(cells))
        entry = with_listed_window(entry, line, cells)
        return entry if is_strict else fit_labels(entry, self.max_tags)

    def _metadata(self, cells: Cells) -> dict[str, str]:
        """Returns a row's metadata: a shop's known columns, or else each column that has no other meaning."""
        shop_fields = self.columns.shop_fields
        if shop_fields:
            return {shop_fields[name]: composed(cell) for name, cell in cells.items() if name in shop_fields}
        reserved = {"", "tags", *WINDOW_COLUMNS}
        if "key" in self.columns.keys:
            reserved.add("key")
        return {
            name: composed(cell)
            for name, cell in cells.items()
            if name not in reserved and name not in self.columns.urls
        }


def _shopify_handle(cells: Cells) -> str:
    return composed(cells.get("handle") or cells.get("url handle", ""))


def _shop_tags(cell: str) -> tuple[str, ...]:
    """Splits a shop's tags at the commas that have no backslash before them."""
    try:
        tags = tags_in(cell, separators=r"(?<!\\),")
    except ValueError:
        return (cell,)
    return tuple(tag.replace("\\,", ",") for tag in tags)


def _flag_joined_urls(entry: Entry, line: int, url: re.Match[str]) -> Entry:
    """Adds an error or a warning to the entry if its URL may really be several pictures."""
    if has_second_filename(url):
        return replace(entry, error=f"line {line} has several pictures in a cell; begin each with http:// or https://")
    if NEXT_URL.search(url.string):
        warning = (
            f"line {line}: the URLs in the query count as part of it; put a space before those that are other pictures"
        )
        return replace(entry, warning=f"{warning}. {entry.warning}" if entry.warning else warning)
    return entry
