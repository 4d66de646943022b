"""Bounds a chain of Cloudinary's transformations or of imgproxy's pipelines, in a URL without a signature."""

from itertools import dropwhile

from common.domain.processings.processing import Processing
from common.domain.steps import Margin, Pad, Resize
from common.errors import SignatureNeeded
from gateway.dialects.visible_watermark import may_cut

# Each resize may cost as much as a whole URL without a chain.
MAX_RESIZES = 3


def checked_chain(processing: Processing, *, refuses_crop_after_pad: bool = False) -> Processing:
    """Returns the processing unchanged, or raises SignatureNeeded if it would get around the bounds."""
    resizes = [step for step in processing.steps if isinstance(step, Resize)]
    if len(resizes) > MAX_RESIZES:
        raise SignatureNeeded([f"more than {MAX_RESIZES} resizes"])
    # Such a crop could cut off a watermark, or leave it on the padding beside the picture.
    from_first_pad = dropwhile(lambda step: not isinstance(step, Pad | Margin), processing.steps)
    if refuses_crop_after_pad and any(map(may_cut, from_first_pad)):
        raise SignatureNeeded(["a crop after a pad"])
    return processing
