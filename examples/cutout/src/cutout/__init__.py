"""The step `cutout`.

Gateways import this module too, so it leaves the model's libraries to `load`.
"""

import os
from pathlib import Path

from PIL import Image, ImageChops

from image_processor_plugin import Step

# `load` gets no settings from the environment, so the model has a fixed place.
MODEL = Path(__file__).with_name("model") / "ormbg.onnx"


class Cutout(Step):
    name = "cutout"
    description = "Makes the background transparent."
    examples = ("cutout",)
    adds_alpha = True
    removes_background = True
    milliseconds_per_picture = 5000

    def load(self) -> None:
        if not MODEL.is_file():
            raise FileNotFoundError(f"{MODEL} is missing. Run cutout-fetch-model")
        os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # otherwise the import starts a thread that reports to Microsoft
        from cutout.segmenter import Segmenter

        self.segmenter = Segmenter(MODEL)

    def draw(self, image: Image.Image) -> Image.Image:
        if image.mode == "RGB":
            image.putalpha(self.segmenter.mask(image))
            return image
        # Transparent pixels stay transparent, and the model must not see their hidden colours.
        on_white = Image.new("RGB", image.size, "white")
        on_white.paste(image, mask=image)
        image.putalpha(ImageChops.darker(image.getchannel("A"), self.segmenter.mask(on_white)))
        return image
