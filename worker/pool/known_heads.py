"""The heads that a render process has found in its latest files. worker/imaging/found_faces.py searches for them."""

from collections.abc import Callable

from common.domain.steps import Crop

_MAX_FILES = 1000


class KnownHeads:
    """Holds only where the heads lie, so it needs little memory and can outlast the last picture."""

    def __init__(self) -> None:
        self._heads: dict[tuple[bytes, bool], tuple[Crop, ...]] = {}

    def found(self, sha256: bytes, search: Callable[[], tuple[Crop, ...]], *, is_p3: bool) -> tuple[Crop, ...]:
        """Returns the heads of the file with this hash, as it looks in this gamut. Calls `search` if they are new."""
        key = sha256, is_p3
        if key not in self._heads:
            self._heads[key] = search()
        if len(self._heads) > _MAX_FILES:
            del self._heads[next(iter(self._heads))]
        return self._heads[key]
