"""Bounds a chain of Cloudinary's transformations or of imgproxy's pipelines, in a URL without a signature."""

from common.domain.processings.processing import Processing
from common.domain.steps import Crop, Fit, Margin, Pad, Resize, Trim
from common.errors import SignatureNeeded

# Each resize may cost as much as a whole URL without a chain.
MAX_RESIZES = 3


def checked_chain(processing: Processing, *, has_mark: bool = False) -> Processing:
    """Returns the processing.

    Raises SignatureNeeded if it would get around the bounds.
    """
    steps = processing.steps
    if sum(isinstance(step, Resize) for step in steps) > MAX_RESIZES:
        raise SignatureNeeded([f"more than {MAX_RESIZES} resizes"])
    canvas = next((at for at, step in enumerate(steps) if isinstance(step, Pad | Margin)), len(steps))
    cuts = (
        isinstance(step, Crop | Trim) or (isinstance(step, Resize) and step.fit is Fit.FILL) for step in steps[canvas:]
    )
    # The watermark would be cut off, or lie on the canvas beside the picture.
    if has_mark and any(cuts):
        raise SignatureNeeded(["a crop after a pad"])
    return processing
