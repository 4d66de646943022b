"""Finds a picture in a public source, whose URL the start message and the web page show as an example."""

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from urllib.parse import quote

from cli.moving.push.find_files import is_left_out, is_picture
from common.config.origin_access import own_folders
from common.config.settings import Settings
from common.config.source_fields import TrialSource
from common.domain.sources.source import PREFIX, decoded_path
from common.errors import ImageNotFound

# The search for an example must not delay the start.
MAX_SEARCHED = 500


def example_url(settings: Settings) -> str | None:
    """Returns the URL of a picture in one of the public folders of `standalone`, or None."""
    if not settings.is_standalone:
        return None
    # The demo user can open a trial source's picture in the playground, so those sources come first.
    names = sorted(settings.sources, key=lambda name: not isinstance(settings.sources[name], TrialSource))
    for name in names:
        source = settings.sources[name]
        if not source.public or not source.folder:
            continue
        path = _find_picture(source.folder, excluded=own_folders(source, settings, settings.data_dir))
        if path:
            return f"{settings.base_url}{PREFIX}{name}/{path}?w=400"
    return None


def how_to_see(settings: Settings) -> str:
    """Returns a line with one URL of a public source, and a line that names the others.

    Without any, the text is empty.
    """
    roots = [f"{settings.base_url}{PREFIX}{name}/" for name, source in settings.sources.items() if source.public]
    if not roots:
        return ""
    url = example_url(settings) or f"{roots[0]}PATH?w=400"
    others = ", ".join(f"{root}PATH" for root in roots if not url.startswith(root))
    text = f"Or see a picture by its path, in any size: {url}\n"
    if others:
        text += f"The other sources are at {others}\n"
    return text


def _find_picture(root: Path, excluded: Sequence[Path]) -> str | None:
    """Returns the encoded path of a picture that the source shows."""
    entries = _entries(root, {os.path.realpath(folder) for folder in excluded})
    for file in islice(entries, MAX_SEARCHED):
        with suppress(OSError, UnicodeError, ImageNotFound):
            if not file.is_symlink() and is_picture(file):
                encoded = quote(file.relative_to(root).as_posix())
                # Decoding raises an error for a path that no source would serve.
                return quote(decoded_path(encoded))
    return None


def _entries(root: Path, excluded: set[str]) -> Iterator[Path]:
    """Yields the files below `root`, and the folders too, so that a limit on the entries also limits empty folders."""
    for parent, folders, files in os.walk(root):
        if os.path.realpath(parent) in excluded:
            folders.clear()
            continue
        folders[:] = sorted(name for name in folders if not is_left_out(Path(name), ()))
        yield Path(parent)
        # A photo makes a better example than a logo.
        photos_first = sorted(files, key=lambda name: (not name.lower().endswith((".jpg", ".jpeg")), name))
        yield from (Path(parent, name) for name in photos_first if not name.startswith("."))
