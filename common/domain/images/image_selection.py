"""Which images a deletion removes."""

from dataclasses import dataclass

from common.domain.images.image import Upload
from common.domain.images.label_checks import checked_key, checked_tags, compared_tag
from common.errors import InvalidParameter


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageSelection:
    """One account's uploads that have a tag, a key in a folder, or both. A source's copies are never among them."""

    owner: str
    tag: str | None
    key_prefix: str | None
    with_trash: bool

    def matches(self, image: Upload) -> bool:
        if image.owner != self.owner or image.is_copy:
            return False
        if image.is_trashed and not self.with_trash:
            return False
        return self._has_tag(image) and self._is_in_folder(image)

    def _has_tag(self, image: Upload) -> bool:
        return self.tag is None or compared_tag(self.tag) in map(compared_tag, image.tags or ())

    def _is_in_folder(self, image: Upload) -> bool:
        key = image.key_state.key or ""
        return self.key_prefix is None or key.startswith(self.key_prefix)


def checked_selection(owner: str, tag: str | None, key_prefix: str | None, *, with_trash: bool) -> ImageSelection:
    """Raises InvalidParameter for filters that could select more than the caller means."""
    if tag is None and key_prefix is None:
        raise InvalidParameter("tag", "is required, unless you send key_prefix")
    if with_trash and tag is not None and tag != tag.lower():
        # Two users whose ids differ only in case share a tag, and this deletion can't be undone.
        raise InvalidParameter("tag", "is stored in lower case, so it matches every spelling; send it in lower case")
    if key_prefix is not None and not key_prefix.endswith("/"):
        raise InvalidParameter("key_prefix", "must end with /, as in users/4/, because users/4 also begins users/42/")
    return ImageSelection(
        owner=owner,
        tag=None if tag is None else checked_tags([tag], "tag")[0],
        key_prefix=checked_key(key_prefix, "key_prefix"),
        with_trash=with_trash,
    )
