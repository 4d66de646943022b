"""A worker whose libraries render wrongly finds out before it touches anybody's picture."""

from collections.abc import Iterator
from io import BytesIO

import pytest
from PIL import Image, ImageChops

from common.domain.images.rendition import Rendered
from common.domain.processings.processing import Processing
from common.domain.steps import Grayscale
from common.errors import WrongConfiguration
from common.formats import Format, Limits, Size
from common.ports.renderer import ResultBuffer
from worker.imaging.decoding import DECODERS
from worker.imaging.decoding.picture import Frame
from worker.imaging.rendering import render
from worker.imaging.steps.drawing import FUNCTIONS
from worker.pool.files import Files
from worker.selftest import check_rendering


class RendererInThisProcess:
    async def render(self, source: bytes, target: ResultBuffer, processing: Processing, owner: str) -> Rendered:
        written = BytesIO()
        rendered = render(Files(BytesIO(source), written), processing.canonical, Limits())
        target.content = written.getvalue()
        return rendered


async def test_this_installation_renders_every_format() -> None:
    await check_rendering(RendererInThisProcess())


async def test_a_decoder_that_a_library_has_changed_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def decode_webp(data: bytes, processing: Processing, limits: Limits) -> Iterator[Frame]:
        raise RuntimeError("in a render process:\nTypeError: function takes exactly 2 arguments (1 given)\n")

    monkeypatch.setitem(DECODERS, Format.WEBP, decode_webp)

    with pytest.raises(
        WrongConfiguration, match="WEBP pictures come out wrong here: TypeError: function takes exactly 2"
    ):
        await check_rendering(RendererInThisProcess())


async def test_wrong_pixels_are_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    def inverted(image: Image.Image, step: Grayscale, size: Size) -> Image.Image:
        return ImageChops.invert(image.convert("L"))

    monkeypatch.setitem(FUNCTIONS, "grayscale", inverted)

    with pytest.raises(WrongConfiguration, match=r"levels \(179, 105, 226, 0\), not \(76, 150, 29, 255\)"):
        await check_rendering(RendererInThisProcess())
