"""The port to the code that touches pixels."""

from collections.abc import Sequence
from pathlib import Path
from typing import Protocol
from uuid import UUID

from common.domain.processing import Processing
from common.domain.rendition import Rendered
from common.formats import Size


def mark_beside(source: Path, mark_id: UUID) -> Path:
    """Returns where a renderer finds the file of a watermark."""
    return source.with_name(f"{source.name}.{mark_id}")


class Renderer(Protocol):
    """Renders pictures. All code that touches pixels is behind this port."""

    async def render(self, source: Path, target: Path, processing: Processing, owner: str) -> Rendered:
        """Reads `source`, and writes the processed picture to `target`. Pictures of different owners never share any memory.
        The caller puts the file of each of the processing's marks at `mark_beside`.

        Raises PictureRefused if the picture is at fault, and RenderInterrupted if the renderer crashed or hung. Other renders go
        on. Any other exception but Unavailable is an error in this program, and says nothing about the picture."""

    async def share(self, source: Path, size: Size, wanted: Sequence[Processing], owner: str) -> None:
        """Decodes a still picture once for several renders that follow, if that makes them cheaper. `size`: that of the upright
        picture. Writes beside `source`. If it fails, each render decodes the picture itself, and raises what there is to raise.

        Raises PictureRefused if it takes too long: a render would only take as long again."""
