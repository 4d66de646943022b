"""Runs the few TensorFlow Lite operators that MediaPipe's two face detectors use, with numpy alone.

Once a model is built, it opens no file and imports nothing. It trusts the file, so check its hash first.
Source: TensorFlow Lite's schema.fbs, for the numbers of fields and operators.
"""

import struct
from typing import Any

import numpy as np
from numpy.lib.stride_tricks import as_strided
from numpy.typing import NDArray

Array = NDArray[Any]

ADD = 0
CONCATENATE = 2
CONVOLVE = 3
DEPTHWISE = 4
DEPTH_TO_SPACE = 5
DEQUANTIZE = 6
MAX_POOL = 17
RELU = 19
RESHAPE = 22
RESIZE = 23
PAD = 34
DENSIFY = 124
_TYPES = {0: "<f4", 1: "<f2", 2: "<i4"}
_INDEX_TYPES = {1: "<i4", 2: "<u2", 3: "u1"}
# The field of an operator's options that says whether ReLU follows.
_ACTIVATION = {ADD: 0, CONVOLVE: 3, DEPTHWISE: 4}


class _Table:
    """A table of a FlatBuffer.

    `at` is the position of the offset that points to it.
    """

    def __init__(self, data: bytes, at: int) -> None:
        self._data = data
        self._at = at + self._read("<I", at)

    def _read(self, kind: str, at: int) -> int:
        return int(struct.unpack_from(kind, self._data, at)[0])

    def _place(self, field: int) -> int:
        fields = self._at - self._read("<i", self._at)
        offset = self._read("<H", fields + 4 + 2 * field) if 4 + 2 * field < self._read("<H", fields) else 0
        return offset and self._at + offset

    def _vector(self, field: int) -> tuple[int, int]:
        if not (at := self._place(field)):
            return 0, 0
        at += self._read("<I", at)
        return at + 4, self._read("<I", at)

    def number(self, field: int, kind: str = "<i") -> int:
        return self._read(kind, at) if (at := self._place(field)) else 0

    def table(self, field: int) -> _Table:
        return _Table(self._data, self._place(field))

    def tables(self, field: int) -> list[_Table]:
        start, count = self._vector(field)
        return [_Table(self._data, start + 4 * each) for each in range(count)]

    def array(self, field: int, kind: str = "<i4") -> Array:
        start, count = self._vector(field)
        return np.frombuffer(self._data, kind, count, start)


class Model:
    """A network that takes a square picture with `side` pixels a side."""

    def __init__(self, data: bytes) -> None:
        root = _Table(data, 0)
        graph = root.tables(2)[0]
        buffers = root.tables(4)
        codes = [max(each.number(0, "b"), each.number(3)) for each in root.tables(1)]
        tensors = graph.tables(0)
        self._input = int(graph.array(1)[0])
        self._outputs = graph.array(2).tolist()
        self.side = int(tensors[self._input].array(0)[1])
        self._constants: dict[int, Array] = {}
        self._steps: list[tuple[int, list[int], int, list[int], int, bool]] = []
        for number, tensor in enumerate(tensors):
            if (raw := buffers[tensor.number(2)].array(0, "u1")).size:
                self._constants[number] = raw.view(_TYPES[tensor.number(1, "b")])
        for operator in graph.tables(3):
            code = codes[operator.number(0)]
            inputs = operator.array(1).tolist()
            output = int(operator.array(2)[0])
            shape = tensors[output].array(0).tolist()
            if code == DENSIFY:
                self._constants[output] = _dense(self._constants[inputs[0]], tensors[inputs[0]].table(6), shape)
            elif code == DEQUANTIZE:
                self._constants[output] = self._constants[inputs[0]].astype(np.float32).reshape(shape)
            else:
                has_relu = code == RELU or (
                    code in _ACTIVATION and operator.table(4).number(_ACTIVATION[code], "b") == 1
                )
                stride = operator.table(4).number(1) if code in {CONVOLVE, DEPTHWISE} else 1
                self._steps.append((code, inputs, output, shape[1:], stride, has_relu))
        self._last_use = {
            each: number for number, step in enumerate(self._steps) for each in step[1] if each not in self._outputs
        }

    def __call__(self, pixels: Array) -> list[Array]:
        """Returns the network's outputs for rows of RGB pixels from -1 to 1."""
        values = {**self._constants, self._input: pixels}
        for number, (code, inputs, output, shape, stride, has_relu) in enumerate(self._steps):
            result = _operate(code, [values[each] for each in inputs], shape, stride)
            values[output] = np.maximum(result, 0) if has_relu else result
            for each in inputs:
                if self._last_use.get(each) == number:
                    values.pop(each, None)
        return [values[each] for each in self._outputs]


def _dense(values: Array, sparsity: _Table, shape: list[int]) -> Array:
    """Returns a sparse tensor with its zeros.

    Only its last dimension is sparse.
    """
    last = sparsity.tables(2)[-1]
    ends, columns = (
        last.table(field + 1).array(0, _INDEX_TYPES[last.number(field, "B")]).astype(int) for field in (2, 4)
    )
    dense = np.zeros((len(ends) - 1, shape[-1]), values.dtype)
    dense[np.repeat(np.arange(len(dense)), np.diff(ends)), columns] = values
    return dense


def _operate(code: int, inputs: list[Array], shape: list[int], stride: int) -> Array:
    first, *others = inputs
    if code in (CONVOLVE, DEPTHWISE):
        return _convolved(first, others[0], others[1], shape, stride, is_depthwise=code == DEPTHWISE)
    result: Array
    if code == ADD:
        result = first + others[0]
    elif code == PAD:
        result = _padded(first, others[0][2::2].tolist(), shape)
    elif code == MAX_POOL:
        result = np.maximum(
            np.maximum(first[::2, ::2], first[::2, 1::2]), np.maximum(first[1::2, ::2], first[1::2, 1::2])
        )
    elif code == RESIZE:
        result = _doubled(_doubled(first).swapaxes(0, 1)).swapaxes(0, 1)
    elif code == DEPTH_TO_SPACE:
        block = shape[0] // len(first)
        result = first.reshape(*first.shape[:2], block, block, -1).swapaxes(1, 2)
    elif code == CONCATENATE:
        result = np.concatenate(inputs)
    elif code in (RELU, RESHAPE):
        result = first
    else:
        raise ValueError(f"Operator {code} isn't supported.")
    return result.reshape(shape)


def _convolved(
    values: Array, kernel: Array, bias: Array, shape: list[int], stride: int, *, is_depthwise: bool
) -> Array:
    windows = _windows(values, kernel.shape[1], stride, shape)
    sums: Array
    if is_depthwise:
        # Whole rows make numpy's inner loop long.
        rows = windows.transpose(0, 2, 3, 1, 4).reshape(shape[0], 3, 3, -1)
        sums = np.einsum("hijx,ijx->hx", rows, np.tile(kernel[0], shape[1])).reshape(shape)
    else:
        sums = (windows.reshape(shape[0] * shape[1], -1) @ kernel.reshape(len(kernel), -1).T).reshape(shape)
    sums += bias
    return sums


def _padded(values: Array, before: list[int], shape: list[int]) -> Array:
    padded = np.zeros(shape, np.float32)
    padded[tuple(slice(start, start + length) for start, length in zip(before, values.shape, strict=True))] = values
    return padded


def _windows(values: Array, side: int, stride: int, shape: list[int]) -> Array:
    """Returns the square of inputs for each output.

    It pads as far as the output's shape needs.
    """
    if (lack := (shape[0] - 1) * stride + side - len(values)) > 0:
        values = _padded(values, [lack // 2, lack // 2, 0], [len(values) + lack, len(values) + lack, values.shape[2]])
    down, across, deep = values.strides
    return as_strided(
        values, (*shape[:2], side, side, values.shape[2]), (down * stride, across * stride, down, across, deep)
    )


def _doubled(values: Array) -> Array:
    """Doubles the first axis, by linear interpolation."""
    edged = np.concatenate([values[:1], values, values[-1:]]) / 4
    return np.stack([3 * edged[1:-1] + edged[:-2], 3 * edged[1:-1] + edged[2:]], 1).reshape(-1, *values.shape[1:])
