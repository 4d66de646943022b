"""Chooses the paths that an exported file may have.

A file's path is its image's key. If the image has no key, or the key is taken or isn't a valid path on every system,
the file gets a *fallback path*, `ID/FILENAME`. The pictures of an image without its original get the folder
`ID-results`.
"""

import re
import unicodedata
from collections.abc import Iterator
from pathlib import PurePosixPath

from cli.moving.importing.exports.manifest import Line, stays_inside
from common.formats import Format

# Most file systems allow this much for one name.
MAX_NAME_BYTES = 255
# S3 allows 1,024 bytes for a key, which must also hold the export's prefix.
MAX_PATH_BYTES = 800
MAX_FALLBACKS = 10
# A fallback path keeps at most this much of the end of a file name.
MAX_FILENAME_BYTES = 200

# Names that Git takes for its own folder, such as `.git`, and that Windows takes for a device, such as `con.jpg`.
_RESERVED = re.compile(r"\.git[. ]*|git~1|(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[1-9¹²³]) *(\..*)?", re.IGNORECASE)


def paths_for(line: Line) -> Iterator[str]:
    """Yields the paths that a file may have, the best first: its key, `ID/FILENAME`, `ID-2/FILENAME` and so on."""
    if line.deleted_original:
        yield _results_folder(line.id)
        return
    name = _portable_name(line.filename)
    numbered = [f"{line.id}-{number}/{name}" for number in range(2, MAX_FALLBACKS)]
    for candidate in (line.key, f"{line.id}/{name}", *numbered):
        if not candidate or not _is_portable(candidate):
            continue
        path = _with_extension(candidate, Format(line.content_type)) if line.rendition else candidate
        if _is_short_enough(path):
            yield path


def fallback_paths_for(line: Line) -> Iterator[str]:
    """Yields the paths that a file may have apart from its key."""
    return paths_for(line.model_copy(update={"key": None}))


def picture_path(image_id: str, name: str, sha256: str, content_type: str) -> str:
    """Returns the path of a picture whose image has no original. Other bytes get another path."""
    return f"{_results_folder(image_id)}/{name}-{sha256[:8]}.{Format(content_type).traits.extensions[0]}"


def _results_folder(image_id: str) -> str:
    return f"{image_id}-results"


def _portable_name(filename: str) -> str:
    """Returns a file name that every system accepts: `a:b.jpg` gives `a_b.jpg`, and `con.jpg` gives `_con.jpg`."""
    name = re.sub(r'[\x00-\x1f/\\:*?"<>|]', "_", filename)
    name = name.encode()[-MAX_FILENAME_BYTES:].decode(errors="ignore")
    name = name.rstrip(". ") or "image"
    return f"_{name}" if _RESERVED.fullmatch(name) else name


def _is_portable(path: str) -> bool:
    has_drive_letter = re.match("[A-Za-z]:", path) is not None
    has_reserved_name = any(_RESERVED.fullmatch(name) for name in path.split("/"))
    return stays_inside(path) and not has_drive_letter and not has_reserved_name


def _is_short_enough(path: str) -> bool:
    encoded = path.encode()
    return len(encoded) <= MAX_PATH_BYTES and all(len(name) <= MAX_NAME_BYTES for name in encoded.split(b"/"))


def _with_extension(path: str, kind: Format) -> str:
    """Returns the path with an extension of this format.

    For WebP, `a.jpg` gives `a.webp`, and `a.v2` gives `a.v2.webp`.
    """
    suffix = PurePosixPath(path).suffix
    extension = suffix.removeprefix(".").lower()
    if extension in kind.traits.extensions:
        return path
    if any(extension in other.traits.extensions for other in Format):
        path = path.removesuffix(suffix)
    return f"{path}.{kind.traits.extensions[0]}"


def collision_key(path: str) -> str:
    """Returns a text that is equal for all paths that some file system takes for the same.

    File systems may ignore case, the Unicode form, and dots and spaces at the end of a name.
    """
    folded = unicodedata.normalize("NFD", path).upper().casefold()
    return "/".join(name.rstrip(". ") for name in folded.split("/"))
