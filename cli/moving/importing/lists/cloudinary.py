"""Reads Cloudinary's list of an account's assets, and skips each asset that isn't an approved, uploaded picture.

The list is either the JSON pages of Cloudinary's Admin API, or the JSON or CSV that `cld search` saves. `cld` is
Cloudinary's command-line tool.
"""

import ast
import csv
import json
import re
import warnings
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any, TextIO

from cli.moving.importing.entry import Entry
from cli.moving.importing.lists.cells import URL, composed, filename_in, tags_in
from cli.moving.importing.lists.fit_labels import fit_labels
from cli.moving.importing.lists.image_keys import ListItem
from cli.moving.importing.storing.windows import WINDOW_COLUMNS, with_listed_window
from common.domain.images.access_control import ACCESS_CONTROL, window_of_rules
from common.domain.images.protecting_fields import refuse_unread_protections, standard_name
from common.errors import InvalidParameter

# Without these fields, nobody can tell whether an asset is a public picture.
REQUIRED_FIELDS = ("public_id", "secure_url", "resource_type", "type")
PROTECTING_FIELDS = (*WINDOW_COLUMNS, ACCESS_CONTROL, "access_mode")
# JSON is read into memory whole, so its size is limited. A table is read row by row, and may have any size.
LONGEST_JSON = 200_000_000
# A longer cell stays text, because parsing it as Python could take much time and memory.
LONGEST_PARSED_CELL = 100_000
# The values that these fields have for a picture that anybody may see.
_PUBLIC_VALUES = {
    "resource_type": "image",
    "type": "upload",
    "access_mode": "public",
    "moderation_status": "approved",
    "status": "active",
}
_SPACE = re.compile(r"[\s\ufeff]*")
# The start of an object, which may be the first item of an array.
_JSON_OBJECT_START = re.compile(r'[\s\ufeff]*(\[\s*)?\{\s*"')
_EXPORT_FIELD = re.compile(r'"(resources|public_id)"\s*:')
_MORE_PAGES = (
    "the export's last page has a next_cursor, so pictures are missing; export all pages, as `cld` does with -A"
)


def is_json_export(head: str) -> bool:
    """Returns whether a file that begins like this is an export in JSON."""
    return bool(_JSON_OBJECT_START.match(head) and _EXPORT_FIELD.search(head))


def is_table_export(columns: Collection[str]) -> bool:
    """Returns whether a table is an export that may list private pictures, even if it lacks a required field."""
    names = set(columns)
    has_cloudinary_column = not names.isdisjoint(
        {"resource_type", "access_mode", "access_control", "moderation_status"}
    )
    return "public_id" in names and (has_cloudinary_column or {"secure_url", "type"} <= names)


def read_json(file: TextIO, max_tags: int) -> Iterator[ListItem]:
    """Yields an item for each asset. Raises csv.Error and InvalidParameter.

    If the last page points to a further page, the export is incomplete, and a final item reports that as an error.
    """
    text = file.read(LONGEST_JSON + 1).lstrip("\ufeff")
    if len(text) > LONGEST_JSON:
        raise csv.Error(f"JSON may have {LONGEST_JSON:,} characters; export it in parts, or with `cld search --csv`")
    number = 0
    has_next_page = False
    for value in _json_values(text):
        page = _as_page(value)
        has_next_page = bool(page.get("next_cursor"))
        for asset in page["resources"]:
            number += 1
            if not isinstance(asset, dict) or "error" in asset:
                raise csv.Error(
                    f"asset {number} is an error or something else that Cloudinary doesn't list; export again"
                )
            fields = {standard_name(name): field for name, field in asset.items() if field is not None}
            refuse_unread_protections(fields, PROTECTING_FIELDS)
            yield _item_for(number, fields, max_tags)
    if has_next_page:
        yield ListItem(number, Entry("next_cursor", "", error=_MORE_PAGES))


def read_row(line: int, cells: dict[str, str], error: str, *, max_tags: int) -> Iterator[ListItem]:
    """Yields the picture of a table's row.

    `error`: what is already known to be wrong with the row.
    """
    if error:
        yield ListItem(line, Entry(cells.get("public_id", ""), "", error=error))
        return
    parsed = {
        name: _parse_python_value(cells[name])
        for name in ("context", "access_control", "moderation", "placeholder")
        if name in cells
    }
    yield _item_for(line, cells | parsed, max_tags)


def _json_values(text: str) -> Iterator[object]:
    """Yields the JSON values that follow one another in the text, as in joined files. An array yields its items."""
    decoder = json.JSONDecoder()
    position = _skip_space(text, 0)
    while position < len(text):
        try:
            value, end = decoder.raw_decode(text, position)
        except (ValueError, RecursionError) as error:
            raise csv.Error(f"the JSON is damaged or incomplete ({error}); export again") from None
        if isinstance(value, list):
            yield from value
        else:
            yield value
        position = _skip_space(text, end)


def _skip_space(text: str, position: int) -> int:
    space = _SPACE.match(text, position)
    return space.end() if space else position


def _as_page(value: object) -> dict[str, Any]:
    """Returns a page of the Admin API as it is, and wraps a single asset into a page."""
    if isinstance(value, dict) and isinstance(value.get("resources"), list):
        return value
    return {"resources": [value]}


def _parse_python_value(cell: str) -> object:
    """Parses a cell such as `{'alt': 'A cat'}`, because `cld` writes nested values as Python prints them.

    Returns the cell's text if it can't be parsed.
    """
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.literal_eval(cell) if len(cell) <= LONGEST_PARSED_CELL else cell
    except ValueError, SyntaxError, TypeError, MemoryError, RecursionError:
        return cell


def _item_for(line: int, asset: Mapping[str, Any], max_tags: int) -> ListItem:
    """Returns the item for an asset, keyed by its public id. `line` is its line in a table, or its number in JSON."""
    key = _as_text(asset.get("public_id") or f"asset {line}")
    if missing := [name for name in REQUIRED_FIELDS if not asset.get(name)]:
        error = f"the export has no {missing[0]} for it; export again with all fields"
        return ListItem(line, Entry(key, "", error=error))
    if reason := _reason_to_skip(asset):
        return ListItem(line, Entry(key, "", error=f"skipped: {reason}", is_skipped=True))

    address = _as_text(asset["secure_url"])
    url = URL.match(address)
    if url is None:
        error = f"secure_url must begin with http:// or https://, and is {address[:80]!r}"
        return ListItem(line, Entry(key, "", error=error))

    tags = _tags(asset.get("tags"))
    metadata = _metadata(asset.get("context"))
    version = _as_text(asset.get("version") or "")
    entry = with_listed_window(Entry(key, address, filename_in(url), tags, metadata, version=version), line, asset)
    if rules := asset.get(ACCESS_CONTROL):
        entry = _with_access_control(entry, rules)
    return ListItem(line, fit_labels(entry, max_tags, field_noun="context"), keys=[key], allows_duplicates=True)


def _with_access_control(entry: Entry, rules: object) -> Entry:
    """Returns the entry with the window that the rules stand for, or as a private image if no window can."""
    try:
        window = window_of_rules(_as_text(rules))
    except InvalidParameter:
        return replace(entry, private=True)
    if not window.has_edges:
        return entry
    if entry.window.has_edges and entry.window != window:
        return replace(entry, error="access_control and public_from or public_until give different windows; keep one")
    return replace(entry, window=window)


def _reason_to_skip(asset: Mapping[str, Any]) -> str | None:
    """Returns why an asset is left out, or None if it is imported.

    An unknown value counts as a restriction, so that a private picture is never imported by mistake.
    """
    for name, value in _PUBLIC_VALUES.items():
        if asset.get(name) and asset[name] != value:
            return f"its {name} is {_as_text(asset[name])[:40]}, not {value}"
    if not _is_approved(asset.get("moderation") or []):
        return "moderation hasn't approved it"
    if asset.get("placeholder"):
        return "it was deleted, and only its backup is left"
    return None


def _is_approved(checks: object) -> bool:
    """Returns whether every moderation check has approved the asset. Checks that can't be read count as a refusal."""
    if not isinstance(checks, list):
        return False
    return all(isinstance(check, dict) and check.get("status") == "approved" for check in checks)


def _tags(value: object) -> tuple[str, ...]:
    """Returns an asset's tags, which are a list in JSON and a text with commas in a table."""
    if isinstance(value, list):
        return tuple(_as_text(tag) for tag in value if tag is not None)
    try:
        return tags_in(_as_text(value or ""), ",")
    except ValueError:
        return (_as_text(value),)


def _metadata(context: object) -> dict[str, str]:
    """Returns an asset's context as metadata. The Admin API nests the values in `custom`, and a search doesn't."""
    if not isinstance(context, dict):
        return {"context": _as_text(context)} if context else {}
    values = context["custom"] if isinstance(context.get("custom"), dict) else context
    return {_as_text(name): composed(_as_text(value)) for name, value in values.items() if value is not None}


def _as_text(value: object) -> str:
    """Returns a string as it is, and any other value as JSON.

    Replaces half a surrogate pair, which JSON can encode and UTF-8 can't.
    """
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, skipkeys=True, default=str)
    return text.encode(errors="replace").decode()
