"""Says whether a path may show the image that has its key, or must ask its origin first.

That concerns only a *copy*, the image that a source has fetched. `view_of` then says who may see it.
"""

from common.domain.images.image import Original
from common.domain.sources.source import SourcePath


def belongs_at_path(path: SourcePath, upload: Original) -> bool:
    """Whether a path may serve its holder.

    An upload may always be served. A copy may be served unless:

    - The source no longer has an origin.
    - The source is a folder, and the file is a dot file or the like.
    - The copy's validator lacks the path's fingerprint, because the copy was withdrawn or came from a former origin.
    """
    if upload.copy is None:
        return True
    if path.source.origin is None or path.source.ignores(path.path):
        return False
    return upload.copy.validator.startswith(path.fingerprint)


def is_purged(upload: Original) -> bool:
    """Whether this is a copy that may be shown again only once the origin has sent its file."""
    return upload.copy is not None and upload.copy.purged_at is not None


def is_shown_at(path: SourcePath, upload: Original) -> bool:
    """Whether a path may serve its holder even if the origin doesn't respond."""
    return belongs_at_path(path, upload) and not is_purged(upload)
