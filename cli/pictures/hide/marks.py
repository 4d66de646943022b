"""The mark in a redacted picture's file name, by which a repeated `hide` recognizes it.

It is `hidden-<id of the hidden image>-<digest of the edit>`. Release 1.48.0 wrote it without the old name before it.
"""

import hashlib
import re

from common.domain.images.filenames import LONGEST

MARK_START = "hidden-"
MARK = re.compile(rf"{MARK_START}(?P<id>[0-9a-f]{{8}}(?:-[0-9a-f]{{4}}){{3}}-[0-9a-f]{{12}})-[0-9a-f]{{16}}")
EXTENSION = re.compile(r"\.[A-Za-z0-9]{1,5}$")


def mark_for(image_id: str, edit_identity: str, redacted_sha256: str) -> str:
    digest = hashlib.sha256(f"{edit_identity} {redacted_sha256}".encode()).hexdigest()
    return f"{MARK_START}{image_id}-{digest[:16]}"


def hidden_ids(filename: str) -> list[str]:
    """Returns the ids of the images that this one was redacted from.

    The last is the one that it has replaced.
    """
    return [each["id"] for each in MARK.finditer(filename)]


def marked_name(old_name: str, mark: str, suffix: str) -> str:
    """Returns the old name with the mark behind it.

    Shortens the name, because the service would cut off the mark.
    """
    ending = mark + suffix
    stem = MARK.sub("", EXTENSION.sub("", old_name)).rstrip("-")
    # An upload's form would turn a quotation mark into three characters.
    stem = stem.replace('"', "'")[: LONGEST - len(ending) - 1]
    return f"{stem}-{ending}" if stem else ending


def suffix_of(filename: str) -> str:
    """Returns what follows the last mark."""
    return MARK.split(filename)[-1]
