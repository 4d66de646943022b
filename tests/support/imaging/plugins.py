"""Plugins for tests, and a way to install them for a while.

Fork servers find them too.
"""

import sys
import tempfile
from contextlib import contextmanager
from importlib import invalidate_caches
from pathlib import Path
from unittest.mock import patch

from PIL import Image, ImageOps

from common.domain.processings.processing import parse
from common.domain.steps import STEPS
from common.runtime.plugins import load_plugins
from gateway.links.check_link import verify_link
from image_processor_plugin import Choice, Color, Integer, Number, Refused, Step


class Border(Step):
    name = "border"
    description = "Draws a border."
    examples = ("border:2",)
    arguments = (
        Integer("width", 0, 5000),
        Color("color", default="FF0000"),
        Number("gloss", -1, 1, default=0.5),
        Choice("look", ("flat", "centre"), default="flat"),
    )
    milliseconds_per_megapixel = 1000

    def size(self, size, width, **others):
        if size[0] < 4:
            raise Refused("needs a width of 4 pixels.")
        return size[0] + 2 * width, size[1] + 2 * width

    def draw(self, image, width, color, gloss, look):
        return ImageOps.expand(image, width, color)


class Ghost(Step):
    name = "ghost"
    description = "Makes the picture half transparent."
    examples = ("ghost",)
    adds_alpha = True

    def load(self):
        self.alpha = len(Path(__file__).read_bytes()[:128])  # the sandbox wouldn't allow this

    def draw(self, image):
        image.putalpha(self.alpha)
        return image


class Dot(Step):
    name = "dot"
    description = "Makes the first pixel red."
    examples = ("dot",)

    def draw(self, image):
        image.load()[0, 0] = (255, 0, 0)
        return image


class Cutter(Step):
    name = "cutter"
    description = "Takes the left half for the background."
    examples = ("cutter",)
    arguments = (Integer("alpha", 0, 255, default=0),)
    removes_background = True
    milliseconds_per_picture = 2000

    def draw(self, image, alpha):
        image = image.convert("RGBA")
        image.paste((0, 0, 0, alpha), (0, 0, image.width // 2, image.height))
        return image


class Moody(Step):
    name = "moody"
    description = "Does what it is told, right or wrong."
    examples = ("moody:gray",)
    arguments = (Choice("mood", ("gray", "opaque", "raise", "exit", "size", "mode", "alpha", "nothing", "read")),)

    def draw(self, image, mood):
        return {
            "gray": lambda: image.convert("L"),
            "opaque": lambda: image.convert("RGBA"),
            "raise": lambda: Image.open(sys.modules["io"].BytesIO(b"no picture")),
            "exit": sys.exit,
            "size": lambda: image.resize((1, 1)),
            "mode": lambda: image.convert("CMYK"),
            "alpha": lambda: Image.new("RGBA", image.size),
            "nothing": lambda: None,
            "read": lambda: Path(__file__).read_bytes() and image,
        }[mood]()


class Unloadable(Ghost):
    def load(self):
        raise FileNotFoundError("no\nmodel")


def _forget():
    for cached in (load_plugins, parse, verify_link):
        cached.cache_clear()


@contextmanager
def installed(*names):
    """Installs classes of this module, or what an entry point's value names, as the package `tricks`."""
    values = [name if ":" in name else f"{__name__}:{name}" for name in names]
    with tempfile.TemporaryDirectory() as folder, patch.dict(STEPS), patch.object(sys, "path", [folder, *sys.path]):
        record = Path(folder, "tricks-1.0.dist-info")
        record.mkdir()
        (record / "METADATA").write_text("Name: tricks\nVersion: 1.0\n")
        lines = ["[image_processor.steps]", *(f"step{number} = {value}" for number, value in enumerate(values))]
        (record / "entry_points.txt").write_text("\n".join(lines))
        invalidate_caches()
        _forget()
        try:
            load_plugins()
            yield
        finally:
            _forget()
