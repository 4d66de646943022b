"""Downloads the model into the plugin's folder, and checks its hash."""

import argparse
import hashlib
import sys
import tempfile
from http.client import HTTPException
from pathlib import Path
from urllib.request import urlopen

from cutout import MODEL

REVISION = "034e2d884afbab897e10e78fc5bb566b29533fd6"
URL = f"https://huggingface.co/onnx-community/ormbg-ONNX/resolve/{REVISION}/onnx/model.onnx"
SHA256 = "2830b6f461809cdc7e2f15d19fc1a898b14ad53504640d4147b525d53ebb09c9"
SIZE_BYTES = 176_116_019


def is_model(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest() == SHA256


def download(url: str) -> None:
    """Replaces the model only with a file that has the right hash.

    Raises ValueError for any other.
    """
    MODEL.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=MODEL.parent) as folder:
        partial = Path(folder, MODEL.name)
        # the operator may name a file
        with urlopen(url, timeout=300) as response, partial.open("wb") as file:  # noqa: S310
            while file.tell() <= SIZE_BYTES and (chunk := response.read(2**20)):
                file.write(chunk)
        if not is_model(partial):
            raise ValueError(f"the file's SHA-256 isn't {SHA256}")
        partial.replace(MODEL)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--url", default=URL, help="a copy of the model, as https://… or file:///…; default: %(default)s"
    )
    url = parser.parse_args().url
    try:
        if not is_model(MODEL):
            download(url)
    except PermissionError as error:
        sys.exit(f"{error}. Run this command as the user who installed the plugin.")
    except (OSError, HTTPException, ValueError) as error:
        sys.exit(f"Can't install {url}: {error}. Try again, or name a copy of the model with --url.")
    sys.stdout.write(f"The model is at {MODEL}.\n")
