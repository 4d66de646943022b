"""A render frees pixels as soon as it has no more use for them, and takes no frame that it doesn't need."""

import io
import weakref

from PIL import Image

from common.formats import Format, Limits
from tests.support.files.pictures import photo_jpeg
from worker.imaging import rendering
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode
from worker.imaging.output import Output
from worker.pool.files import Files
from worker.pool.last_picture import LastPicture


def _pictures():
    return [Image.new("RGB", (8, 8), colour) for colour in ("red", "green", "blue")]


def test_a_frame_is_freed_once_the_encoder_has_let_go_of_it(monkeypatch):
    first, *others = _pictures()
    source = io.BytesIO()
    first.save(source, "GIF", save_all=True, append_images=others, duration=50)
    is_freed = []

    def write(_output, _kind, frames, _anew):
        for _ in range(3):
            reference = weakref.ref(next(frames).image)
            is_freed.append(reference() is None)
        return b"file"

    monkeypatch.setattr(Output, "write", write)

    rendering.render(Files(source, io.BytesIO()), "flip", Limits())

    assert is_freed == [True, True, True]


def test_the_last_picture_is_freed_by_a_render_that_keeps_none():
    last = LastPicture()
    reference = weakref.ref(last.decoded(b"another file", lambda: Image.new("RGB", (8, 8)), is_p3=False))
    assert reference() is not None

    rendering.render(Files(io.BytesIO(photo_jpeg(16, 16)), io.BytesIO(), last=last), "flip", Limits())

    assert reference() is None


def test_the_encoder_takes_only_the_frames_that_are_asked_for():
    frames = iter([Frame(image=picture, duration_ms=50) for picture in _pictures()])

    encode(frames, Format.GIF, EncoderOptions(quality=85, frame_count=2))

    assert len(list(frames)) == 1
