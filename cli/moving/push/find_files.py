"""Walks the folders that `push` and `import` are given, and decides which of their files are pictures.

Some formats, such as PDF and video, are sent only with an option, because picture folders often hold documents too.
`opt_ins` names the options that are on.

A photo library is the folder of an application such as Apple's Photos. Only its originals count.
"""

import mimetypes
import os
import stat
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path, PurePath

from cli.messages import counted
from common.domain.images.label_checks import folded
from common.domain.sources.file_types import extension_of
from common.domain.sources.ignored_files import is_ignored_name, is_library, is_system_folder
from common.formats import Format, opt_ins_of
from common.formats.check_upload import FileWindow, recognize

# The folders with a photo library's originals. Apple's Photos called them "Masters" before macOS 10.15.
_ORIGINALS_FOLDERS = ("originals", "masters")
_FORMATS_BY_EXTENSION = {extension: kind for kind in Format for extension in kind.traits.extensions}
# The extensions of the pictures whose results get another format by default.
_CONVERTED_EXTENSIONS = {
    name for name, kind in _FORMATS_BY_EXTENSION.items() if kind.traits.default_output and kind is not Format.PDF
}

# A folder's device and inode numbers, which are the same through any link.
_FolderId = tuple[int, int]


@dataclass(frozen=True, slots=True)
class FoundFile:
    """A file to send.

    Attributes:
        relative_path: The file's path in the folder of the results.
        is_explicit: The user has named this file itself, rather than a folder that holds it.
        error: Why the file can't be read, if that is known already.
    """

    path: Path
    relative_path: Path
    is_explicit: bool = False
    error: OSError | None = None


def format_of(path: Path) -> Format | None:
    """Returns the format that the file's first bytes name.

    Raises OSError.
    """
    # Opening a pipe would wait for a writer.
    if not stat.S_ISREG(path.stat().st_mode):
        return None
    with path.open("rb") as file:
        return recognize(FileWindow(file))


def is_accepted(kind: Format | None, opt_ins: Collection[str]) -> bool:
    """Returns whether a format is known, and either needs no option or has its option on."""
    return kind is not None and kind.is_taken(opt_ins)


def is_named_like_a_picture(name: str, opt_ins: Collection[str]) -> bool:
    """Returns whether the file's extension is a picture's.

    Such a file is sent even if its content isn't recognized, so that a damaged picture is reported rather than skipped.
    """
    extension = extension_of(name)
    if kind := _FORMATS_BY_EXTENSION.get(extension):
        return kind.is_taken(opt_ins)
    content_type, _ = mimetypes.guess_type(f"file.{extension}", strict=False)
    return content_type is not None and content_type.startswith("image/")


def should_send(path: Path, kind: Format | None, opt_ins: Collection[str]) -> bool:
    """Returns whether a file in a folder counts as a picture, by its detected format `kind` or by its name."""
    return is_accepted(kind, opt_ins) or (path.is_file() and is_named_like_a_picture(path.name, opt_ins))


def missing_option_message(kind: Format | None, opt_ins: Collection[str]) -> str | None:
    """Returns a message that names the option which this format needs, or None if the format lacks no option."""
    if kind is None or kind.is_taken(opt_ins):
        return None
    return f"This is a {kind.noun}. Add --{kind.traits.opt_in} to send {kind.noun}s too."


def options_hint(skipped: Iterable[Format]) -> str:
    """Returns a hint such as ` (--pdf would send 2 PDFs)`, or an empty text if no option would send more files."""
    counts = Counter((kind.traits.opt_in, kind.noun) for kind in skipped if kind.traits.is_measured)
    hints = ", ".join(f"--{option} would send {counted(count, noun)}" for (option, noun), count in counts.items())
    return f" ({hints})" if hints else ""


def is_picture(path: Path) -> bool:
    """Returns whether the file is a picture.

    Raises OSError.
    """
    return is_accepted(format_of(path), opt_ins_of())


def find(paths: Sequence[Path], out: Path | None, exclude: Sequence[str] = ()) -> Iterator[FoundFile]:
    """Yields the given files, and all files in the given folders. Follows links to folders.

    Leaves out the folder `out`, ignored files, and files that match a pattern of `exclude`. If several folders are
    given, each file's relative path begins with the name of its folder.
    """
    folders = {path for path in paths if path.is_dir()}
    for path in _with_files_sorted(paths, folders):
        # Several paths usually come from a shell's *, which also matches system folders that the user didn't mean.
        if len(paths) > 1 and _is_internal(Path(os.path.realpath(path.parent)).name, path.name):
            continue
        if _is_excluded(path, exclude):
            continue
        if path not in folders:
            yield FoundFile(path, Path(path.name), is_explicit=True)
            continue
        relative_path = Path(path.resolve().name) if len(folders) > 1 else Path()
        skipped_folders = {_folder_id(path), _folder_id(out) if out else None}
        yield from _walk(path, relative_path, skipped_folders, exclude)


def _with_files_sorted(paths: Sequence[Path], folders: set[Path]) -> list[Path]:
    """Sorts the files among themselves, and leaves each folder in its place."""
    files = [path for path in paths if path not in folders]
    sorted_files = iter(sorted(files, key=lambda path: _sort_key(path.name)))
    return [path if path in folders else next(sorted_files) for path in paths]


def is_left_out(
    relative_path: PurePath, exclude: Sequence[str], *, skip_ignored: bool = True, folder: str = ""
) -> bool:
    """Returns whether a file is excluded or ignored.

    Args:
        exclude: Patterns that match the end of the path, or of one of its folders, in any letter case.
        skip_ignored: Also leave out names that begin with a dot, system folders, and a photo library's own files.
        folder: The name of the folder in which the path begins.
    """
    if skip_ignored:
        for parent, name in pairwise((folder, *relative_path.parts)):
            if is_ignored_name(name) or _is_internal(parent, name):
                return True
    if not exclude:
        return False
    return any(_is_excluded(path, exclude) for path in (relative_path, *relative_path.parents))


def _is_internal(parent: str, name: str) -> bool:
    """Returns whether `name` is a system folder, or a part of the photo library `parent` other than its originals."""
    return is_system_folder(name) or (is_library(parent) and folded(name) not in _ORIGINALS_FOLDERS)


def _is_excluded(path: PurePath, patterns: Sequence[str]) -> bool:
    # A pattern matches at any depth, so **/ before it adds nothing.
    normalized = (folded(pattern).removeprefix("**/") for pattern in patterns)
    return any(PurePath(folded(str(path))).match(pattern) for pattern in normalized if PurePath(pattern).parts)


def _sort_key(name: str) -> str:
    """Returns a key that sorts by name, but puts a file that will be converted after others with its stem.

    The first file gets the unnumbered result. So the result of IMG_1.JPG is named IMG_1.JPG, and the result of
    IMG_1.HEIC gets a number.
    """
    key = folded(name)
    stem, dot, extension = key.rpartition(".")
    if dot and extension in _CONVERTED_EXTENSIONS:
        key = f"{stem}.~{extension}"  # A tilde sorts after all letters and digits.
    return f"{key}\0{name}"


def _walk(
    folder: Path, relative_path: Path, skipped_folders: set[_FolderId | None], exclude: Sequence[str]
) -> Iterator[FoundFile]:
    """Yields the files in a folder and its subfolders.

    `skipped_folders`: the folder of the results, and the folders above this one, so that a link back to one of them
    doesn't cause an endless walk.
    """
    try:
        names = sorted((path.name for path in folder.iterdir()), key=_sort_key)
    except OSError as error:
        yield FoundFile(folder, relative_path, error=error)
        return
    resolved = folder.resolve()
    for name in names:
        path = folder / name
        if is_left_out(Path(name), exclude=(), folder=resolved.name) or _is_excluded(path, exclude):
            continue
        # In a photo library, `Masters` may be a link to `originals` or the reverse. Following it would send all twice.
        if is_library(resolved.name) and path.is_symlink() and folded(str(path.readlink())) in _ORIGINALS_FOLDERS:
            continue
        if not path.is_dir():
            yield FoundFile(path, relative_path / name)
            continue
        folder_id = _folder_id(path)
        if folder_id not in skipped_folders:
            yield from _walk(path, relative_path / name, skipped_folders | {folder_id}, exclude)


def _folder_id(folder: Path) -> _FolderId | None:
    try:
        folder_stat = folder.stat()
    except FileNotFoundError:
        return None
    return folder_stat.st_dev, folder_stat.st_ino
