"""Small files in place of the face models, and a wheel that has them."""

import hashlib
import zipfile

from common.runtime import face_models

INFO = "mediapipe-0.10.21.dist-info"
CONTENTS = {f"{INFO}/LICENSE": b"licence", "mediapipe/face.tflite": b"weights"}


def use_small_models(monkeypatch):
    files = [
        face_models.ModelFile(member, len(each), hashlib.sha256(each).hexdigest()) for member, each in CONTENTS.items()
    ]
    monkeypatch.setattr(face_models, "FILES", files)


def wheel_with(folder, contents):
    path = folder / "mediapipe-0.10.21-cp312-cp312-manylinux_2_28_x86_64.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        wheel.writestr(
            f"{INFO}/METADATA", "Metadata-Version: 2.1\nName: mediapipe\nVersion: 0.10.21\nRequires-Dist: jax\n"
        )
        wheel.writestr(
            f"{INFO}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: cp312-cp312-manylinux_2_28_x86_64\n"
        )
        wheel.writestr(f"{INFO}/RECORD", "")
        for member, content in contents.items():
            wheel.writestr(member, content)
    return path


def put_models(folder):
    for member, content in CONTENTS.items():
        (folder / member.rpartition("/")[2]).write_bytes(content)
