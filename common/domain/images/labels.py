"""Labels are what a caller says about an image."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from decimal import Decimal
from typing import Any, Self

from common.domain.images.window import Window


@dataclass(frozen=True, slots=True, kw_only=True)
class Labels:
    """What a caller says about an image. Each field is a label, and an empty one isn't set.

    A change can set every label, a replacement inherits it, and it pins a source's copy. `Upload` has these fields as
    its own, because releases that run side by side read each other's images from the status cache.

    `tags` and `metadata` are as label_checks.py returns them. `focus`: the point that crops keep, as fractions from the
    left and the top. `public_from` and `public_until` are the edges of the image's window, in UTC.
    A `private` image is never public. False differs from None only in that it keeps a replacement from inheriting True.
    """

    tags: tuple[str, ...] = ()
    metadata: dict[str, Any] = field(default_factory=dict, hash=False)
    focus: tuple[Decimal, Decimal] | None = None
    public_from: datetime | None = None
    public_until: datetime | None = None
    private: bool | None = None

    @property
    def window(self) -> Window:
        return Window(self.public_from, self.public_until)

    def with_window(self, window: Window) -> Self:
        return replace(self, public_from=window.public_from, public_until=window.public_until)

    def is_less_public(self, before: Labels) -> bool:
        """Whether the image has become private, or its window has narrowed."""
        return (bool(self.private) and not before.private) or self.window.narrows(before.window)

    def stated_labels(self) -> dict[str, Any]:
        """Returns the labels that are set, and `private` also if it is False."""
        return self.given_labels() | ({} if self.private is None else {"private": self.private})

    def given_labels(self) -> dict[str, Any]:
        """Returns the labels that are set, by their names."""
        return {name: getattr(self, name) for name in LABEL_NAMES if getattr(self, name)}

    def relabelled(self, patch: Mapping[str, Any]) -> Self:
        """Returns a copy in which the patch's values replace the labels of their names.

        Only `metadata` is merged, and None empties it. It may be over a limit afterwards, so the caller checks it.
        """
        metadata = merged(self.metadata, patch.get("metadata", {}))
        return replace(self, **{**patch, "metadata": {} if metadata is None else metadata})

    def inheriting(self, earlier: Labels, *, with_focus: bool) -> Self:
        """Returns a copy that has the earlier labels wherever it has none of its own."""
        inherited = earlier.given_labels()
        if not with_focus:
            inherited.pop("focus", None)
        return replace(self, **inherited | self.stated_labels())

    def is_pinned_by_labels(self, heir: Labels | None = None) -> bool:
        """Whether a label would be lost with this image. Those that the `heir` has too wouldn't."""
        kept = heir.given_labels() if heir else {}
        return any(value != kept.get(name) for name, value in self.given_labels().items())


LABEL_NAMES = tuple(each.name for each in fields(Labels))


def merged(target: object, patch: object) -> object:
    """Applies a JSON merge patch (RFC 7396): objects are merged, null removes a member, and anything else replaces."""
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result
