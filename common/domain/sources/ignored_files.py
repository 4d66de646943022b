"""The files in a folder that nobody means to show: dot files, recycle bins, snapshots and photo libraries."""

import re
from collections.abc import Collection

from common.domain.images.label_checks import folded

# These hold thumbnails, snapshots and deleted files.
SYSTEM_FOLDERS = (
    *("@eadir", "#recycle", "#snapshot"),  # Synology
    *("@__thumb", "@recycle", "@recently-snapshot"),  # QNAP
    "~snapshot",  # NetApp
    *("$recycle.bin", "system volume information"),  # Windows
)
# The libraries of Apple's Photos, iPhoto and Aperture. They also hold hidden and recently deleted photos.
_LIBRARIES = (".photoslibrary", ".photolibrary", ".migratedphotolibrary", ".aplibrary")
# The recycle bins and snapshots of desktops, Samba, ZFS and others, whose names begin with a dot.
_DOT_BINS = re.compile(r"\.(trash.*|recycle.*|snap|snapshots?|zfs|stversions)")
# Kubernetes mounts a ConfigMap's files as links into such a folder.
_MOUNTED = re.compile(r"\A\.\.\d{4}_[\d_.]+/")


def is_system_folder(name: str) -> bool:
    return folded(name) in SYSTEM_FOLDERS


def is_library(name: str) -> bool:
    return folded(name).endswith(_LIBRARIES)


def is_ignored_name(name: str) -> bool:
    return name.startswith(".") or is_system_folder(name)


def can_be_shown(name: str) -> bool:
    """Whether a source's `dot_folders` may have this name. It begins with a dot, and holds no deleted files."""
    is_dot_name = name.startswith(".") and not name.startswith("..") and name != "."
    return is_dot_name and not _DOT_BINS.fullmatch(folded(name)) and not is_library(name)


def without_dot_folders(path: str, dot_folders: Collection[str]) -> list[str]:
    """Returns the names in a decoded path, except for these folders. `dot_folders` are in lower case and NFC."""
    *folders, name = path.split("/")
    return [*(folder for folder in folders if folded(folder) not in dot_folders), name]


def is_ignored_path(path: str, dot_folders: Collection[str]) -> bool:
    """Returns whether a source with these `dot_folders` leaves out the file at this decoded path within its folder."""
    names = without_dot_folders(_MOUNTED.sub("", path), dot_folders)
    return any(is_ignored_name(name) or is_library(name) for name in names)
