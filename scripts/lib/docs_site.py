"""MkDocs hooks that build the site from pages written for GitHub's Markdown.

A file outside docs/ that a page links to joins the site below repository/, so the link works without the repository's
address.
"""

import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from pymdownx.slugs import slugify

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
PICTURES = (".jpg", ".png", ".svg", ".webp")
UNSEARCHED = "---\nsearch: {exclude: true}\n---\n"
FENCE = re.compile(r"(^```.*?^```$)", re.MULTILINE | re.DOTALL)
RELATIVE_LINK = re.compile(r"(?<=\]\()(?![a-z]+:|/)[^)#\s]+")
# Mermaid's nodes with a label, such as db[(PostgreSQL)], and its arrows: a -- "label" --> b, a --> b: label, a --> b.
NODE = re.compile(r'(\w+)[\[{(]+"?([^\]})"]+)"?[\]})]+')
ARROW = re.compile(r'(\w+|\[\*\])(?: -- "([^"]*)")? --> (?=(\w+|\[\*\])(?: ?: (.*))?)')


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"] = {"permalink": True, "slugify": slugify(case="lower")}  # GitHub's anchors


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Replaces each page with its converted text, and adds the files outside docs/ that links reach."""
    pending = [DOCS / page.src_uri for page in files.documentation_pages()]
    seen = set(pending)
    while pending:
        path = pending.pop()
        linked: set[Path] = set()
        content = path.read_bytes() if path.suffix in PICTURES else _convert(path, linked)
        if original := files.get_file_from_path(_site_path(path)):
            files.remove(original)
        files.append(File.generated(config, _site_path(path), content=content))
        # A missing file stays out, so that MkDocs reports the link.
        outside = {each for each in linked - seen if each.exists() and not each.is_relative_to(DOCS)}
        seen |= outside
        pending += outside


def _site_path(path: Path) -> str:
    if path.is_relative_to(DOCS):
        return path.relative_to(DOCS).as_posix()
    name = "repository/" + Path(os.path.relpath(path, ROOT)).as_posix().replace("/.", "/_")
    return name if path.suffix in (".md", *PICTURES) else f"{name}.md"


def _convert(path: Path, linked: set[Path]) -> str:
    """Returns the site's Markdown for a page, a source file or a folder.

    Adds the targets of its links to `linked`.
    """

    def relink(link: re.Match[str]) -> str:
        target = (path.parent / link[0]).resolve()
        linked.add(target)
        return os.path.relpath(_site_path(target), Path(_site_path(path)).parent)

    title = f"{UNSEARCHED}# `{os.path.relpath(path, ROOT)}`\n\n"
    if path.is_dir():
        names = sorted(each.name for each in path.iterdir() if not each.name.startswith((".", "__pycache__")))
        return title + "This folder of the repository contains:\n\n" + "".join(f"- `{name}`\n" for name in names)
    text = path.read_text(encoding="utf-8")
    if path.suffix != ".md":
        return f"{title}``````{path.suffix[1:]}\n{text}\n``````\n"
    parts = FENCE.split(text)
    parts[::2] = [_from_github(RELATIVE_LINK.sub(relink, prose)) for prose in parts[::2]]
    parts[1::2] = [_diagram_as_table(code) if code.startswith("```mermaid") else code for code in parts[1::2]]
    return "".join(parts)


def _from_github(prose: str) -> str:
    """Python-Markdown nests lists by four spaces, and would show the backslash of an escaped | in a table's code."""
    prose = re.sub(r"^ {2,3}(?=\S)", "    ", prose, flags=re.MULTILINE)
    return re.sub(r"`[^`\n]*`", lambda code: code[0].replace(r"\|", "|"), prose)


def _diagram_as_table(code: str) -> str:
    """Lists a diagram's arrows, because drawing it takes a script from another host.

    Keeps the source of other kinds of diagram.
    """
    labels = dict(NODE.findall(code)) | {"[*]": "(none)"}
    arrows = ARROW.findall(NODE.sub(r"\1", code))
    if not arrows or len(arrows) != code.count("-->"):
        return code
    rows = [
        f"| {labels.get(start, start)} | {before or after} | {labels.get(end, end)} |"
        for start, before, end, after in arrows
    ]
    return "\n".join(["| from | step | to |", "|---|---|---|", *rows])
