"""Writes tiny videos with PyAV."""

import io
from fractions import Fraction

import numpy as np
from PIL import Image

RED = (200, 40, 40)
GREEN = (40, 180, 60)
BLUE = (40, 60, 200)
WHITE = (235, 235, 235)
_OPTIONS = {
    "libx264": {"preset": "veryfast", "crf": "10"},
    "libx265": {"preset": "ultrafast", "crf": "10", "x265-params": "log-level=none:pools=none:frame-threads=1"},
    "libvpx": {"deadline": "realtime", "crf": "4", "b": "1M"},
    "libvpx-vp9": {"deadline": "realtime", "crf": "10", "b": "0"},
    "libsvtav1": {"preset": "12", "crf": "10", "svtav1-params": "lp=1"},
}


def quarters(size=(96, 64)):
    """Red and green above blue and white."""
    return Image.fromarray(np.array([[RED, GREEN], [BLUE, WHITE]], np.uint8)).resize(size, Image.Resampling.NEAREST)


def numbered_frame(number, size=(96, 64)):
    """Shows a number up to 255 as eight stripes, above a black and a white half."""
    rows = [[255 * (number >> bit & 1) for bit in range(8)], [0] * 4 + [255] * 4]
    return Image.fromarray(np.array(rows, np.uint8)).resize(size, Image.Resampling.NEAREST).convert("RGB")


def number_in(image):
    gray = image.convert("L")
    return sum((gray.getpixel((image.width * (2 * bit + 1) // 16, image.height // 4)) > 127) << bit for bit in range(8))


def video(
    container="mp4",
    *,
    size=(96, 64),
    seconds=2,
    rate=10,
    frames=None,
    times=None,
    codec=None,
    pixel_format="yuv420p",
    matrix="ITU601",
    is_full_range=False,
    marks=None,
    rotation=0,
    is_mirrored=False,
    pixel_aspect=None,
    has_sound=False,
    codec_options=None,
    options=None,
    lost_packets=0,
) -> bytes:
    """Returns an "mp4", "mov", "webm" or "matroska" file of `frames`, by default of `quarters`.

    `times` are the frames' in units of 1 / `rate` seconds. `matrix` converts the pixels, and `marks` say what the file
    claims, such as `{"colorspace": 1}`. A player turns the frames counterclockwise by `rotation`, and then mirrors
    them.
    The first `lost_packets` are left out.
    Give libx265 at least four frames: with fewer, writing sometimes fails.
    """
    import av

    frames = frames or [quarters(size)] * round(seconds * rate)
    codec = codec or ("libvpx-vp9" if container == "webm" else "libx264")
    file = io.BytesIO()
    with av.open(file, "w", format=container, container_options=options or {}) as output:
        stream = output.add_stream(codec, rate=rate, options=_OPTIONS.get(codec, {}) | (codec_options or {}))
        encoder = stream.codec_context
        (encoder.width, encoder.height), encoder.pix_fmt, encoder.thread_count = frames[0].size, pixel_format, 1
        marks = {"colorspace": 2, "color_range": 2 if is_full_range else 0} | (marks or {})
        for name, value in marks.items():
            setattr(encoder, name, value)
        if pixel_aspect:
            encoder.sample_aspect_ratio = pixel_aspect
        if rotation or is_mirrored:
            stream.set_display_rotation(rotation, hflip=is_mirrored)
        if has_sound:
            output.mux(_silence(output, "libopus" if container == "webm" else "aac"))
        packets = []
        for time, image in zip(times or range(len(frames)), frames, strict=True):
            frame = (
                av.VideoFrame.from_ndarray(np.asarray(image), "rgba")
                if image.mode == "RGBA"
                else av.VideoFrame.from_image(image)
            )
            frame = frame.reformat(
                format=pixel_format,
                dst_colorspace=matrix,
                dst_color_range="JPEG" if is_full_range else "MPEG",
                threads=1,
            )
            frame.pts, frame.time_base = time, Fraction(1, rate)
            for name, value in marks.items():
                setattr(frame, name, value)
            packets += stream.encode(frame)
        output.mux((packets + stream.encode())[lost_packets:])
    return file.getvalue()


def joined(*videos):
    """Returns a WebM that plays WebMs of the same codec, each of 10 frames a second, one after the other."""
    import av

    file = io.BytesIO()
    stream = None
    count = 0
    with av.open(file, "w", format="webm") as output:
        for data in videos:
            with av.open(io.BytesIO(data)) as part:
                stream = stream or output.add_stream_from_template(part.streams.video[0])
                for packet in part.demux(video=0):
                    if packet.size:
                        packet.stream, packet.pts, packet.dts, count = stream, 100 * count, 100 * count, count + 1
                        output.mux(packet)
    return file.getvalue()


def sound(*, has_cover=False):
    """Returns an MP4 without a video track."""
    import av

    file = io.BytesIO()
    with av.open(file, "w", format="mp4") as output:
        packets = _silence(output, "aac")
        if has_cover:
            cover = output.add_stream("mjpeg")
            encoder = cover.codec_context
            encoder.width, encoder.height = 96, 64
            encoder.pix_fmt = "yuvj420p"
            cover.disposition = av.stream.Disposition.attached_pic
            packets += cover.encode(av.VideoFrame.from_image(quarters())) + cover.encode()
        output.mux(packets)
    return file.getvalue()


def _silence(output, codec):
    import av

    stream = output.add_stream(codec, rate=48_000, layout="mono")
    frame = av.AudioFrame.from_ndarray(np.zeros((1, 24_000), np.float32), format="fltp", layout="mono")
    frame.sample_rate = 48_000
    frame.pts = 0
    return stream.encode(frame) + stream.encode()
