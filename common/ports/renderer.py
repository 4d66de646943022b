"""The port to the code that touches pixels."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Protocol

from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Measured as Measured
from common.domain.images.rendition import Rendered
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.formats import Size

# The `service` of the Unavailable that a renderer raises for `fill:face` while it lacks the models.
FACE_MODELS = "face detector"
INSTALL_MODELS = "image-processor models install"


@dataclass(slots=True)
class ResultBuffer:
    """Receives a result.

    `content` is its bytes, up to IN_MEMORY_BYTES. A larger result goes to the path that `new_path` returns, and
    `content` is that path.
    """

    new_path: Callable[[], Path]
    content: Path | bytes = b""


class Renderer(Protocol):
    """Renders pictures.

    All code that touches pixels is behind this port.
    """

    is_sandboxed: bool

    def abilities(self) -> str:
        """Returns what it has that another worker may lack.

        Each line is a name, which may be followed by a version in brackets.
        """

    async def render(
        self,
        source: Path | bytes,
        target: Path | ResultBuffer,
        processing: Processing,
        owner: str,
        marks: Sequence[Path | bytes] = (),
        shared: BinaryIO | None = None,
        *,
        options: RenderOptions = DEFAULT_OPTIONS,
    ) -> Rendered:
        """Reads `source`, and writes the processed picture to `target`.

        Pictures of different owners never share any memory.
        `marks`: the file of each of the processing's marks. `shared`: what `share` returned for this source.

        Raises PictureRefused if the picture is at fault, and RenderInterrupted if the renderer crashed or hung. Other
        renders go on. Raises Unavailable for FACE_MODELS if the processing needs them, and they aren't installed.
        Any other exception but Unavailable is an error in this program, and says nothing about the picture.
        """

    async def measure(
        self, source: Path | bytes, owner: str, cpu_seconds: float, page: int = 1, original_size: Size | None = None
    ) -> Measured:
        """Returns the measures of a file, or of a document's page. `original_size` is that of `RenderOptions`.

        Raises as `render` does, also if it needs a password.
        """

    async def read_embedded(self, source: Path | bytes, owner: str) -> Embedded:
        """Returns what a file says about itself, without decoding it.

        Raises as `render` does.
        """

    async def share(
        self, source: Path | bytes, size: Size, requested: Sequence[Processing], owner: str
    ) -> BinaryIO | None:
        """Decodes a still picture once for several renders, and returns a file of pixels, which the caller closes.

        `size`: that of the upright picture. Returns None if sharing saves nothing or fails. Then each render decodes
        the picture itself.

        Raises PictureRefused if it takes too long: a render would only take as long again.
        """
