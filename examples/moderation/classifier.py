"""Runs the ONNX model in the folder MODERATION_MODEL.

The README describes its model.json.
"""

import json
import os
from pathlib import Path

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # onnxruntime reads this when it is imported

import numpy as np
import onnxruntime
from PIL import Image

FOLDER = Path(os.environ.get("MODERATION_MODEL", "model"))
if not all((FOLDER / name).is_file() for name in ("model.onnx", "model.json")):
    raise SystemExit(
        f"{FOLDER.absolute()} lacks model.onnx or model.json. Run fetch_model.py, or set MODERATION_MODEL."
    )
MODEL = json.loads((FOLDER / "model.json").read_text())
OPTIONS = onnxruntime.SessionOptions()
OPTIONS.intra_op_num_threads = 1  # leaves the other cores to the service
SESSION = onnxruntime.InferenceSession(FOLDER / "model.onnx", OPTIONS, providers=["CPUExecutionProvider"])


def classify(picture: Image.Image) -> dict[str, float]:
    """Returns the probability of each unwanted label."""
    pixels = (np.asarray(picture.resize((MODEL["side"], MODEL["side"]))) / 255 - MODEL["mean"]) / MODEL["std"]
    batch = pixels.transpose(2, 0, 1)[None].astype(np.float32)
    logits = SESSION.run(None, {SESSION.get_inputs()[0].name: batch})[0].ravel()
    odds = np.exp(logits - logits.max())
    return {
        label: float(np.clip(odds[classes].sum() / odds.sum(), 0, 1)) for label, classes in MODEL["unwanted"].items()
    }
