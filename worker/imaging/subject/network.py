"""A small convolutional network that says where a picture has heads, people and other things.

bench/peers/fit_subjects.py fits its weights on photos of PASCAL VOC 2007, and writes weights.bin: for each layer its
kernel (row, column, input, output) and then its bias, as little-endian 16-bit floats.
"""

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

if TYPE_CHECKING:
    from numpy.typing import NDArray

type Array = NDArray[Any]


class Convolution(NamedTuple):
    """A convolution of 3 × 3.

    It is followed by ReLU, unless it is the last one.
    """

    inputs: int
    outputs: int
    stride: int = 1
    dilation: int = 1

    @property
    def is_residual(self) -> bool:
        """Whether its result is added to its input."""
        return self.inputs == self.outputs and self.stride == 1


LAYERS = (
    Convolution(3, 16, stride=2),
    Convolution(16, 16, stride=2),
    Convolution(16, 32, stride=2),
    Convolution(32, 32),
    Convolution(32, 48, stride=2),
    Convolution(48, 48),
    Convolution(48, 48, dilation=2),
    Convolution(48, 48),
    Convolution(48, 3),
)
# The network gives one output for each square with so many pixels a side.
CELL = 16
# It is fitted for pictures with about so many pixels.
PIXELS = 160 * 112
WEIGHTS = Path(__file__).with_name("weights.bin")


@cache
def load_weights() -> bytes:
    """The fork server calls this, because a render can't open files."""
    return WEIGHTS.read_bytes()


def likelihoods(pixels: Array) -> Array:
    """Takes rows of RGB pixels from 0 to 1.

    Returns rows of cells with how likely it shows a head, a person, and any thing.
    """
    *hidden, last = _fitted_layers()
    values = pixels - 0.5
    for layer, weights in hidden:
        found = np.maximum(_convolved(values, layer, weights), 0)
        values = values + found if layer.is_residual else found
    logistic: Array = (1 + np.tanh(_convolved(values, *last) / 2)) / 2
    return logistic


@cache
def _fitted_layers() -> list[tuple[Convolution, Array]]:
    """Returns each layer with its weights: a column for each output, with the bias in the last row."""
    ends = np.cumsum([(9 * layer.inputs + 1) * layer.outputs for layer in LAYERS])
    parts = np.split(np.frombuffer(load_weights(), "<f2").astype(np.float32), ends[:-1])
    return [(layer, part.reshape(-1, layer.outputs)) for layer, part in zip(LAYERS, parts, strict=True)]


def _convolved(values: Array, layer: Convolution, weights: Array) -> Array:
    reach = layer.dilation
    stride = layer.stride
    padded = np.zeros((values.shape[0] + 2 * reach, values.shape[1] + 2 * reach, layer.inputs), np.float32)
    padded[reach:-reach, reach:-reach] = values
    windows = np.lib.stride_tricks.sliding_window_view(padded, (2 * reach + 1, 2 * reach + 1, layer.inputs))
    patches = windows[::stride, ::stride, 0, ::reach, ::reach]
    sums: Array = patches.reshape(-1, 9 * layer.inputs) @ weights[:-1] + weights[-1]
    return sums.reshape(*patches.shape[:2], layer.outputs)
