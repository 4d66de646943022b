"""Gives each picture of a list its own image key.

A picture has several possible keys, such as `shirt`, `shirt/front.jpg` and `shirt/front.jpg#1a2b3c…`. It gets the first
key that no other URL could get. So a key never depends on the order of the rows, which changes between exports.
"""

import hashlib
import re
import sqlite3
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from urllib.parse import unquote

from cli.messages import escaped
from cli.moving.importing.entry import Entry
from cli.moving.importing.lists.cells import composed

# Leaves space for a prefix in the 512 characters of a key.
LONGEST_GENERATED_KEY = 400
# WordPress keeps a folder for each month below this path, and a file's name is unique only within its month.
WORDPRESS_FILES = "/wp-content/uploads/"
_SUFFIX_DIGITS = 12

_SCHEMA = """
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
-- Each possible key of each URL. `is_primary`: the URL occurs in a primary item, which is any item but a reference.
CREATE TABLE wanted (key TEXT, url TEXT, is_primary INTEGER, PRIMARY KEY (key, url));
-- The windows and the privacy that the rows give each picture. `key` is the last of its possible keys.
CREATE TABLE windows (key TEXT, url TEXT, edges TEXT, PRIMARY KEY (key, url, edges));
-- The first picture that got each key.
CREATE TABLE seen (key TEXT PRIMARY KEY, line INTEGER, url TEXT, entry TEXT);
"""


@dataclass(frozen=True, slots=True)
class ListItem:
    """A picture in a list, with the keys that it may get.

    Attributes:
        keys: The possible keys, the best first. If other URLs want all of them, the picture gets the last.
        allows_duplicates: Several rows may name this URL, which is then imported once.
        is_reference: The cell only points at a picture, as a Shopify variant does. The item is dropped if another
            cell has the same picture, because that cell's row describes it.
    """

    line: int
    entry: Entry
    keys: Sequence[str] = ()
    allows_duplicates: bool = False
    is_reference: bool = False


def key_of_url(url: re.Match[str]) -> str:
    """Returns the URL as a key, without the user's name and password."""
    return shortened(url["scheme"] + url["location"])


def keys_within(product: str, url: re.Match[str], listed_name: str = "") -> list[str]:
    """Returns the possible keys of a product's picture, the best first.

    For the product `shirt`, they are `shirt/front.jpg`, then that key with a digest of the URL's path, then that key
    with a digest of the whole URL. The host and the query often change between exports, so only the last key depends on
    them.
    """
    name = listed_name or _filename_in_path(url["path"])
    key = f"{product}/{escaped(composed(name))}"
    path_digest = _digest(url["path"])[:_SUFFIX_DIGITS]
    url_digest = _digest(url["location"])[:_SUFFIX_DIGITS]
    return [shortened(key), shortened(f"{key}#{path_digest}"), shortened(f"{key}#{url_digest}")]


def _filename_in_path(path: str) -> str:
    """Returns the file's name in a URL's path. For WordPress, the name includes the folders of its year and month."""
    _, _, wordpress_name = path.partition(WORDPRESS_FILES)
    _, _, last_segment = path.rpartition("/")
    return unquote(wordpress_name or last_segment or "picture", errors="backslashreplace")


def assign_keys(read_pictures: Callable[[], Iterator[ListItem]]) -> Iterator[Entry]:
    """Yields the pictures' entries with their final keys.

    `read_pictures` is called twice: first to learn which URLs want each key, then to assign the keys. The bookkeeping
    is in a temporary database, because a list may not fit into memory.
    """
    # Python creates the file, because SQLite's own search for a temporary folder can fail in a read-only container.
    with tempfile.NamedTemporaryFile() as file, closing(sqlite3.connect(file.name)) as database:
        registry = _KeyRegistry(database)
        for picture in read_pictures():
            if picture.allows_duplicates and not picture.entry.error:
                registry.register_candidates(picture)
        for picture in read_pictures():
            if picture.entry.error or not picture.keys:
                yield picture.entry
            elif entry := registry.assign(picture):
                yield entry


class _KeyRegistry:
    """Records which URLs want each key, and which picture got it."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        database.executescript(_SCHEMA)

    def register_candidates(self, picture: ListItem) -> None:
        """Records that the picture's URL wants each of the picture's possible keys."""
        self._database.executemany(
            "INSERT INTO wanted VALUES (?, ?, ?) ON CONFLICT (key, url) "
            "DO UPDATE SET is_primary = max(is_primary, excluded.is_primary)",
            [(key, picture.entry.address, not picture.is_reference) for key in picture.keys],
        )
        row = picture.keys[-1], picture.entry.address, repr((picture.entry.window, picture.entry.private))
        self._database.execute("INSERT OR IGNORE INTO windows VALUES (?, ?, ?)", row)

    def assign(self, picture: ListItem) -> Entry | None:
        """Returns the picture's entry with its key, or None if another item stands for the same picture.

        The entry has an error if a different row got the key first. Without the error, the import would find the key
        taken, and report this row as there already.
        """
        url = picture.entry.address
        key = self._best_key(picture)
        if picture.is_reference and self._has_primary_item(key, url):
            return None

        entry = replace(picture.entry, key=key)
        if self._has_several_windows(picture):
            error = f"line {picture.line}: another row gives this picture another window or privacy; make them the same"
            return replace(entry, error=error)
        first = self._database.execute("SELECT line, url, entry FROM seen WHERE key = ?", (key,)).fetchone()
        if first is None:
            self._database.execute("INSERT INTO seen VALUES (?, ?, ?, ?)", (key, picture.line, url, repr(entry)))
            return entry

        first_line, first_url, first_entry = first
        if picture.allows_duplicates and url == first_url:
            return None
        if repr(entry) == first_entry:  # An exact repetition of a row is harmless.
            return entry
        return replace(entry, error=f"line {picture.line} has the key of line {first_line}; give each row its own key")

    def _best_key(self, picture: ListItem) -> str:
        """Returns the first of the picture's keys that no other URL wants, or else its last key."""
        *preferred, last = picture.keys
        wanted_by_another_url = "SELECT 1 FROM wanted WHERE key = ? AND url != ? LIMIT 1"
        for key in preferred:
            if not self._database.execute(wanted_by_another_url, (key, picture.entry.address)).fetchone():
                return key
        return last

    def _has_several_windows(self, picture: ListItem) -> bool:
        query = "SELECT count(*) FROM windows WHERE key = ? AND url = ?"
        (count,) = self._database.execute(query, (picture.keys[-1], picture.entry.address)).fetchone()
        return bool(count > 1)

    def _has_primary_item(self, key: str, url: str) -> bool:
        query = "SELECT 1 FROM wanted WHERE key = ? AND url = ? AND is_primary"
        return self._database.execute(query, (key, url)).fetchone() is not None


def shortened(key: str) -> str:
    """Cuts a long key to LONGEST_GENERATED_KEY characters. A digest at its end keeps it unique."""
    if len(key) <= LONGEST_GENERATED_KEY:
        return key
    suffix = f"#{_digest(key)}"
    return key[: LONGEST_GENERATED_KEY - len(suffix)] + suffix


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
