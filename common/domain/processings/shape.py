"""All that the limits of a render depend on in its original. Many files have the same, so it suits a cache's key."""

from typing import NamedTuple, Self

from common.domain.images.image import Original
from common.formats import Format, Size


class Shape(NamedTuple):
    """`animation_bytes`: the size of an animation's file, and 0 for a still picture."""

    kind: Format
    size: Size
    frames: int
    animation_bytes: int

    @classmethod
    def of(cls, file: Original) -> Self:
        animation_bytes = file.size_bytes if file.frames > 1 else 0
        return cls(Format(file.content_type), (file.width, file.height), file.frames, animation_bytes)
