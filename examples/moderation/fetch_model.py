# ruff: noqa: T201 - a command prints
"""Fetches ResNet-18 (Apache 2.0) into the folder MODERATION_MODEL, and converts it to ONNX without PyTorch."""

import hashlib
import json
import os
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import onnx
from onnx import TensorProto, helper

URL = "https://huggingface.co/timm/resnet18.a1_in1k/resolve/491b427b45c94c7fb0e78b5474cc919aff584bbf/model.safetensors"
SHA256 = "80c49dee3da4822c009c5a7fe591e9223c5a2cfcf95a4067ca4dfb5a7b89c612"
# The numbers are ImageNet's classes for an assault rifle, a revolver and a rifle.
MODEL = {
    "side": 224,
    "mean": [0.485, 0.456, 0.406],
    "std": [0.229, 0.224, 0.225],
    "unwanted": {"firearm": [413, 763, 764]},
}


def read_weights(content: bytes) -> list[TensorProto]:
    """A safetensors file holds the length of its index, the index as JSON, and the numbers."""
    start = 8 + int.from_bytes(content[:8], "little")
    index = json.loads(content[8:start])
    numbers = content[start:]
    return [
        helper.make_tensor(name, TensorProto.FLOAT, entry["shape"], numbers[slice(*entry["data_offsets"])], raw=True)
        for name, entry in index.items()
        if entry.get("dtype") == "F32"
    ]


def resnet18(weights: list[TensorProto]) -> onnx.ModelProto:
    nodes: list[onnx.NodeProto] = []

    def add(operator: str, *inputs: str, **attributes: Any) -> str:
        output = f"value{len(nodes)}"
        nodes.append(helper.make_node(operator, inputs, [output], **attributes))
        return output

    def convolve(x: str, kernel: str, norm: str, stride: int, pad: int) -> str:
        x = add("Conv", x, f"{kernel}.weight", strides=[stride] * 2, pads=[pad] * 4)
        return add(
            "BatchNormalization", x, *(f"{norm}.{part}" for part in ("weight", "bias", "running_mean", "running_var"))
        )

    x = add("Relu", convolve("pixels", "conv1", "bn1", 2, 3))
    x = add("MaxPool", x, kernel_shape=[3, 3], strides=[2, 2], pads=[1] * 4)
    for layer in (1, 2, 3, 4):
        for block, stride in ((f"layer{layer}.0", 1 if layer == 1 else 2), (f"layer{layer}.1", 1)):
            shortcut = x if stride == 1 else convolve(x, f"{block}.downsample.0", f"{block}.downsample.1", stride, 0)
            x = add("Relu", convolve(x, f"{block}.conv1", f"{block}.bn1", stride, 1))
            x = add("Relu", add("Add", shortcut, convolve(x, f"{block}.conv2", f"{block}.bn2", 1, 1)))
    x = add("Gemm", add("Flatten", add("GlobalAveragePool", x)), "fc.weight", "fc.bias", transB=1)
    pixels = helper.make_tensor_value_info("pixels", TensorProto.FLOAT, [1, 3, 224, 224])
    logits = helper.make_tensor_value_info(x, TensorProto.FLOAT, [1, 1000])
    graph = helper.make_graph(nodes, "resnet18", [pixels], [logits], weights)
    return helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)])


def main() -> None:
    try:
        with urlopen(URL, timeout=120) as response:
            content = response.read()
    except OSError as error:
        raise SystemExit(f"{URL} can't be fetched: {error}") from None
    if hashlib.sha256(content).hexdigest() != SHA256:
        raise SystemExit("The download has the wrong SHA-256, so nothing was saved. Try again.")
    folder = Path(os.environ.get("MODERATION_MODEL", "model"))
    folder.mkdir(parents=True, exist_ok=True)
    onnx.save(resnet18(read_weights(content)), folder / "model.onnx")
    (folder / "model.json").write_text(json.dumps(MODEL))
    print(
        f"The model is in {folder.absolute()}. "
        "It is a demonstration that looks only for firearms, so it accepts nudity."
    )
    print("To try it, set MODERATION_MODEL to that folder.")


if __name__ == "__main__":
    main()
