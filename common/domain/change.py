"""A change of what a caller says about an image: its file name, tags, metadata and focus."""

from dataclasses import dataclass, field, replace
from decimal import Decimal
from typing import Any

from common.domain.image import Image
from common.domain.labels import checked_metadata, compact, merged
from common.errors import PreconditionFailed


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """`filename` and `tags` replace the image's, unless they are None. `metadata` is a merge patch, so None removes all of it.
    `focus` counts only with `sets_focus`, because None removes it. `versions`: the image must have one of them; None means any."""

    filename: str | None = None
    tags: tuple[str, ...] | None = None
    metadata: dict[str, Any] | None = field(default_factory=dict)
    focus: tuple[Decimal, Decimal] | None = None
    sets_focus: bool = False
    versions: frozenset[int] | None = None

    def applied_to(self, image: Image) -> Image | None:
        """Returns the image with the new values, or None if it has them already.

        Raises PreconditionFailed, and InvalidParameter if the merged metadata is over a limit."""
        if self.versions is not None and image.version not in self.versions:
            raise PreconditionFailed("The image has changed since you read it. Read it again, and send its new ETag in If-Match.")
        filename, tags = self.filename or image.filename, image.tags if self.tags is None else self.tags
        metadata = checked_metadata(merged(image.metadata, self.metadata))
        focus = self.focus if self.sets_focus else image.focus
        # As JSON, because true equals 1 in Python.
        if (filename, tags, focus, compact(metadata)) == (image.filename, image.tags, image.focus, compact(image.metadata)):
            return None
        return replace(image, filename=filename, tags=tags, metadata=metadata, focus=focus)
