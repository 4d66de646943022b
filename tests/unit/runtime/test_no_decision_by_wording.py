"""Messages may be reworded, so the program decides by types, codes and fields."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PACKAGES = "cli", "client/image_processor_client", "common", "gateway", "worker"
TEXTS = "detail", "DETAIL", "failure_detail", "last_error"
SEARCHES = {
    *("startswith", "endswith", "partition", "rpartition", "split", "rsplit", "find", "rfind", "index", "count"),
    *("search", "match", "fullmatch", "findall", "finditer"),
    *("like", "ilike", "not_like", "contains", "in_", "not_in", "is_distinct_from", "regexp_match"),
}


def is_text(node):
    match node:
        case ast.Attribute(value=ast.Name(id="Hidden")):  # its DETAIL is a picture's
            return False
        case ast.Attribute(attr=name) | ast.Subscript(slice=ast.Constant(value=name)) if name in TEXTS:
            return True
        case ast.Name(id=name):
            return name in ("failure_detail", "last_error")
        case ast.Call(func=ast.Attribute(value=inner)) | ast.Subscript(value=inner):
            return is_text(inner)
        case ast.BoolOp(values=parts) | ast.Tuple(elts=parts):
            return any(map(is_text, parts))
    return False


def reads_text(node):
    match node:
        case ast.Compare(ops=[ast.Is() | ast.IsNot()]):
            return False
        case ast.Compare():
            return any(map(is_text, [node.left, *node.comparators]))
        case ast.Call(func=ast.Attribute(attr=method, value=subject)) if method in SEARCHES:
            return any(map(is_text, [subject, *node.args]))
        case ast.Match():
            return is_text(node.subject)
    return False


def lines_reading_text(source):
    if not any(name in source for name in TEXTS):
        return []
    return [node.lineno for node in ast.walk(ast.parse(source)) if reads_text(node)]


@pytest.mark.slow
def test_nothing_reads_an_errors_text():
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*.py")]
    found = [
        f"{file.relative_to(ROOT)}:{line}" for file in files for line in lines_reading_text(file.read_text("utf-8"))
    ]

    assert files
    assert not found, f"Decide by a type, a code or a field: {', '.join(found)}"


@pytest.mark.parametrize(
    "source",
    [
        "error.detail == GONE",
        "'a' in error.detail.lower()",
        "re.search('a', row['last_error'])",
        "c.last_error.like('a')",
    ],
)
def test_a_decision_by_wording_is_noticed(source):
    assert lines_reading_text(source) == [1]
