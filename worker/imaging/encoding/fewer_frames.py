"""Leaves out frames of an animation, and keeps its duration."""

from collections.abc import Iterator
from dataclasses import replace

from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.frame_differences import shown_ms


def thin_out(frames: Iterator[Frame], count: int, stride: int) -> Iterator[Frame]:
    """Yields the last frame of each run of `stride`, for as long as a browser shows the whole run.

    `count` is the number of frames. Keeping a run's first frame would hold it in memory while the others are decoded.
    """
    number = 0
    duration_ms = 0
    for frame in frames:
        number += 1  # noqa: SIM113 - `enumerate` would keep the frame in memory
        duration_ms += shown_ms(frame.duration_ms)
        if number % stride == 0 or number == count:
            yield replace(frame, duration_ms=duration_ms)
            duration_ms = 0
        del frame  # Frees its pixels before the next frame is decoded.
