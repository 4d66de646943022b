"""Every link of the documentation, and every runbook of an alert, leads somewhere.

The file is there, and it has the heading.
"""

import re
from functools import cache
from pathlib import Path

import pytest

from tests.support.deployment.observability import alerts

ROOT = Path(__file__).parents[3]
_PLACES = (
    "*.md",
    "docs/**/*.md",
    "bench/*.md",
    "keycloak/*.md",
    "client/*.md",
    "client/*/README.md",
    "examples/*/*.md",
)
PAGES = [page for place in _PLACES for page in sorted(ROOT.glob(place))]
_LINK = re.compile(r"\]\((?!https?:|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)")
_SOURCE = re.compile(r"`((?:bench|cli|client|common|gateway|migrations|scripts|tests|worker)/[\w/.-]*)`")
_COMMAND = re.compile(r"(?:^|`|bin/|exec \w+ )image-processor ([a-z][a-z-]*)", re.MULTILINE)


@cache
def anchors(page: Path) -> set[str]:
    """As GitHub makes them of headings."""
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+ (.+)$", text, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def leads_nowhere(page: Path, path: str, anchor: str) -> bool:
    target = page.parent / path if path else page
    return not target.exists() or (bool(anchor) and anchor not in anchors(target))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_the_links_of_a_page(page: Path) -> None:
    links = _LINK.findall(page.read_text())

    assert not [f"{path}#{anchor}" for path, anchor in links if leads_nowhere(page, path, anchor)]


def test_the_runbooks_of_alerts() -> None:
    runbooks = {tuple(rule.content["annotations"]["runbook"].split("#")) for rule in alerts().values()}

    assert len(runbooks) > 3
    assert not [f"{path}#{anchor}" for path, anchor in runbooks if leads_nowhere(ROOT / "README.md", path, anchor)]


def test_the_index_lists_every_page() -> None:
    listed = {
        ROOT / "docs" / path for path in re.findall(r"(\S+\.md)$", (ROOT / "mkdocs.yml").read_text(), re.MULTILINE)
    }

    assert not set(ROOT.glob("docs/**/*.md")) - listed


def test_the_source_files_that_pages_name_exist() -> None:
    named = {
        (page.name, path) for page in PAGES if page.name != "CHANGELOG.md" for path in _SOURCE.findall(page.read_text())
    }

    assert named
    assert not [(page, path) for page, path in named if not (ROOT / path).exists()]


def test_the_commands_that_pages_name_exist() -> None:
    reference = (ROOT / "docs/reference/commands.md").read_text()
    commands = set(re.findall(r"^\| \[?`([a-z-]+)", reference, re.MULTILINE))
    named = {
        (page.name, name)
        for page in PAGES
        if page.name != "CHANGELOG.md"
        for name in _COMMAND.findall(page.read_text())
    }

    assert named
    assert not [(page, name) for page, name in named if name not in commands]
