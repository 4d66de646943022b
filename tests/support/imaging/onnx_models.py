"""onnxruntime and tiny models for the tests of examples.

The service's own environment has neither.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

# Their other dependencies, such as NumPy, are the service's, which this folder must not hide.
PACKAGES = ("onnxruntime==1.32.0", "onnx==1.24.0", "flatbuffers==26.12.11", "ml-dtypes==0.7.0")
NO_TELEMETRY = {"ORT_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_TELEMETRY": "1"}
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "image-processor-tests"

_SAVE = "import sys, onnx; model = onnx.parser.parse_model(sys.stdin.read()); onnx.save(model, sys.argv[1])"


def install_into(folder, *packages):
    """Installs packages without their dependencies."""
    uv = Path(sys.executable).with_name("uv")
    subprocess.run(
        [uv, "pip", "install", "-q", "--no-deps", "--python", sys.executable, "--target", folder, *packages], check=True
    )


@cache
def onnx_packages() -> Path:
    """Returns a folder for PYTHONPATH with onnxruntime and onnx.

    The first caller on a machine installs them.
    """
    folder = CACHE / f"onnx-{sys.implementation.cache_tag}-{hashlib.sha256(repr(PACKAGES).encode()).hexdigest()[:8]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            partial = folder.with_suffix(".partial")
            shutil.rmtree(partial, ignore_errors=True)
            install_into(partial, *PACKAGES)
            partial.rename(folder)
    return folder


def onnx_environment(*folders) -> dict[str, str]:
    """Returns the variables with which a program imports onnxruntime, and the packages in `folders`."""
    return NO_TELEMETRY | {"PYTHONPATH": os.pathsep.join(map(str, (*folders, onnx_packages())))}


def make_model(path: Path, graph: str) -> Path:
    """Saves a model that is written in ONNX's text format, with operator set 17.

    This one returns the mean of each channel:

    means (float[1, 3, H, W] pixels) => (float[1, 3] scores) { scores = ReduceMean <axes = [2, 3], keepdims = 0>
    (pixels) }
    """
    text = f'<ir_version: 8, opset_import: ["" : 17]>\n{graph}'
    subprocess.run(
        [sys.executable, "-c", _SAVE, path], input=text, text=True, env=os.environ | onnx_environment(), check=True
    )
    return path
