"""The steps of a processing.

A step's class says how it is written and described, what it does to a picture, and what it costs.

To add a step, write its class and name it in STEPS. A function of its name in worker/imaging/steps/drawing.py draws it.
"""

from common.domain.steps.canvas import Corners as Corners
from common.domain.steps.canvas import Margin as Margin
from common.domain.steps.canvas import Pad as Pad
from common.domain.steps.filters import Blur as Blur
from common.domain.steps.filters import Brightness as Brightness
from common.domain.steps.filters import Contrast as Contrast
from common.domain.steps.filters import Grayscale as Grayscale
from common.domain.steps.filters import Pixelate as Pixelate
from common.domain.steps.filters import Saturation as Saturation
from common.domain.steps.filters import Sharpen as Sharpen
from common.domain.steps.geometry import Crop as Crop
from common.domain.steps.geometry import Fit as Fit
from common.domain.steps.geometry import Flip as Flip
from common.domain.steps.geometry import Mirror as Mirror
from common.domain.steps.geometry import Resize as Resize
from common.domain.steps.geometry import Rotate as Rotate
from common.domain.steps.geometry import Trim as Trim
from common.domain.steps.overlay import Overlay as Overlay
from common.domain.steps.paper import Dpi as Dpi
from common.domain.steps.paper import Whiten as Whiten
from common.domain.steps.recolor import Recolor as Recolor
from common.domain.steps.redact import Redact as Redact
from common.domain.steps.step import Cost as Cost
from common.domain.steps.step import Filter as Filter
from common.domain.steps.step import Hidden as Hidden
from common.domain.steps.step import Step as Step
from common.domain.steps.text import Text as Text
from common.domain.steps.watermark import Watermark as Watermark

STEPS: dict[str, type[Step]] = {
    step.name: step
    for step in (
        Resize,
        Grayscale,
        Rotate,
        Flip,
        Mirror,
        Blur,
        Sharpen,
        Crop,
        Pad,
        Trim,
        Watermark,
        Margin,
        Corners,
        Brightness,
        Contrast,
        Saturation,
        Pixelate,
        Text,
        Recolor,
        Redact,
        Overlay,
        Dpi,
        Whiten,
    )
}
