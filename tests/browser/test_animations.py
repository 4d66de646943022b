"""Chromium's decoders show our animations as they are meant."""

import numpy as np
import pytest
from PIL import Image

from common.formats import Format
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode

DECODE = """async ([type, bytes]) => {
  const decoder = new ImageDecoder({type, data: new Uint8Array(bytes)}), frames = [];
  await decoder.tracks.ready;
  const track = decoder.tracks.selectedTrack;
  for (let frameIndex = 0; frameIndex < track.frameCount; frameIndex++) {
    const {image} = await decoder.decode({frameIndex}), canvas = new OffscreenCanvas(64, 32).getContext("2d");
    canvas.drawImage(image, 0, 0);
    frames.push([image.duration / 1000, canvas.getImageData(0, 0, 64, 32).data.join()]);
  }
  return [track.repetitionCount + 1, frames];
}"""


def _pictures(mode):
    """A bar that stands still, a square that moves, and one that changes its colour."""
    for number in range(4):
        picture = Image.new("RGBA", (64, 32))
        picture.paste("white", (0, 12, 64, 20))
        picture.paste("gray", (number // 2 * 10, 0, number // 2 * 10 + 8, 8))
        picture.paste((60 * number, 90, 90, 255), (56, 24, 64, 32))
        yield picture.convert(mode)


@pytest.mark.parametrize("kind", [Format.GIF, Format.PNG, Format.WEBP, Format.AVIF])
def test_frames_durations_and_loops(browser, kind, tmp_path):
    (tmp_path / "empty.html").touch()  # ImageDecoder needs a secure context, which a file is
    with browser.new_page() as page:
        page.goto((tmp_path / "empty.html").as_uri())
        for mode in ("L", "LA", "RGB", "RGBA"):
            content = encode(
                (Frame(image=one, duration_ms=70) for one in _pictures(mode)),
                kind,
                EncoderOptions(quality=90, frame_count=4, loops=3),
            )

            loops, frames = page.evaluate(DECODE, [kind.value, list(content)])

            assert loops == 3
            for (duration_ms, pixels), given in zip(frames, _pictures(mode), strict=True):
                errors = abs(np.array(pixels.split(","), int) - np.asarray(given.convert("RGBA")).ravel())
                assert duration_ms == 70
                assert errors.mean() <= (0 if kind in (Format.GIF, Format.PNG) else 1), mode
