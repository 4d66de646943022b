"""The options of one render: what a render process must know besides the processing."""

from dataclasses import dataclass

from common.domain.sources.optimizations import Optimizations
from common.formats import Size


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderOptions:
    """Goes whole from the code that asks for a picture to the render process.

    A render call carries each field under its name, so a name must never change. A worker of an earlier release ignores
    a field that it doesn't know, and a call from an earlier gateway gets the default.

    Attributes:
        cpu_seconds: A time limit for this render, if it is to be shorter than the usual one.
        is_quick: A visitor waits, so a JPEG, WebP or TIFF shrinks less exactly, and AVIF is encoded faster. Decoding
            may stop below a JPEG's leading crop, so that doesn't prove the file readable. `effort:high` turns all that
            off.
        optimizations: How a still result may depart from the processing to be lighter, also in its format.
        keeps_credit: The result keeps the source's authors and copyright, as all do on a worker with KEEP_COPYRIGHT.
        reads_embedded: The result also has what the source says about itself.
        reads_position: That includes its position. The worker sets this, from READ_POSITION.
        original_size: The size that a TIFF's image was measured with. It decides whether the file is drawn as on paper.
        document_sha256: The source's hash, if more of its pages will follow. The render process then keeps the file.
    """

    cpu_seconds: float | None = None
    is_quick: bool = False
    optimizations: Optimizations = Optimizations.NONE
    keeps_credit: bool = False
    reads_embedded: bool = False
    reads_position: bool = False
    original_size: Size | None = None
    document_sha256: str = ""


DEFAULT_OPTIONS = RenderOptions()
