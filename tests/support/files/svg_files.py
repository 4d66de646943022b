"""Builds and draws SVG files."""

import base64
import io

import pytest
from PIL import Image

from bench.rendering import render_file
from common.formats import Limits

RED = (255, 0, 0, 255)
BLUE = (0, 0, 255, 255)


def svg(body, root='xmlns="http://www.w3.org/2000/svg" width="20" height="10"'):
    return f"<svg {root}>{body}</svg>".encode()


def inline(content, kind="image/png"):
    return f'<image width="20" height="10" href="data:{kind};base64,{base64.b64encode(content).decode()}"/>'


@pytest.fixture
def rendered(tmp_path):
    def rendered(content, steps, mark=b""):
        (tmp_path / "in").write_bytes(content)
        (tmp_path / "mark").write_bytes(mark)
        render_file(tmp_path / "in", tmp_path / "out", steps, Limits(), [tmp_path / "mark"] if mark else [])
        return (tmp_path / "out").read_bytes()

    return rendered


@pytest.fixture
def drawn(rendered):
    return lambda *arguments: Image.open(io.BytesIO(rendered(*arguments))).convert("RGBA")


def colours(image):
    return {colour for _, colour in image.getcolors(1 << 20)}
