"""Runs the model that tells a picture's subject from its background."""

from functools import lru_cache
from pathlib import Path

import numpy as np
import onnxruntime
from PIL import Image

CACHED_MASKS = 4  # each takes 4 MiB, with its input
# The model leaves a haze on the background, which stops `trim`, and is unsure of metal. Only opacities between these
# stay soft.
CLEAR_UP_TO = 40 / 255
SOLID_FROM = 150 / 255


class Segmenter:
    """Finds a picture's subject with an ONNX model.

    The model takes RGB from 0 to 1 in a fixed shape (1, 3, height, width), and returns each pixel's opacity from 0 to
    1.
    """

    def __init__(self, model: Path) -> None:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1  # `load` must start no thread
        # otherwise each render process keeps a gigabyte
        options.enable_cpu_mem_arena = options.enable_mem_pattern = False
        self._session = onnxruntime.InferenceSession(model, options, providers=["CPUExecutionProvider"])
        self._input = self._session.get_inputs()[0]
        self._height, self._width = self._input.shape[2:]
        # Several widths of a photo share one run. A render process serves only one account, and so does its cache.
        self._infer_cached = lru_cache(CACHED_MASKS)(self._infer)

    def mask(self, image: Image.Image) -> Image.Image:
        """Returns a mask of the RGB picture's size, in which the subject is white."""
        pixels = image.resize((self._width, self._height), Image.Resampling.BILINEAR).tobytes()
        return self._infer_cached(pixels).resize(image.size, Image.Resampling.BILINEAR)

    def _infer(self, pixels: bytes) -> Image.Image:
        channels = np.frombuffer(pixels, np.uint8).reshape(1, self._height, self._width, 3).transpose(0, 3, 1, 2)
        opacity = self._session.run(None, {self._input.name: channels.astype(np.float32, order="C") / 255})[0][0, 0]
        opacity = (opacity - CLEAR_UP_TO) / (SOLID_FROM - CLEAR_UP_TO)
        return Image.fromarray(np.rint(opacity.clip(0, 1) * 255).astype(np.uint8))
