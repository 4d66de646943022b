"""Takes one frame of a video as a picture, with PyAV.

The library is an extra, so only `load` and the functions import it.

A MOV's clean aperture (`clap`) is ignored, so edges that players hide may show.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import TYPE_CHECKING

from common.domain.processings.reduced_decoding import reduced_size
from common.domain.steps import Resize
from common.errors import PictureRefused
from common.formats import Limits, Size
from worker.imaging.decoding.picture import Taken, reduction_before
from worker.imaging.decoding.video_container import damaged, open_container
from worker.imaging.decoding.video_pixels import contrast, square_size, to_picture
from worker.imaging.decoding.video_track import Track

if TYPE_CHECKING:
    from av import VideoFrame

# The default frame is the first of these that isn't blank.
_DEFAULT_SECONDS = (1, 2, 3, 5, 10, 20)
# In levels of 255. A frame with less is black, of one colour, or early in a fade.
_LEAST_CONTRAST = 48


def load() -> None:
    """Imports PyAV, and the modules that it would import on first use.

    Does nothing without the extra.
    """
    with suppress(ImportError):
        for name in ("av", "av.sidedata.sidedata", "av.subtitles.codeccontext", "av.subtitles.stream"):
            import_module(name)


def measure(data: bytes, limits: Limits) -> tuple[Size, float | None]:
    """Returns the upright size with square pixels, and the duration in seconds.

    Decodes the first frame. Raises PictureRefused.
    """
    with _open_track(data, limits) as track:
        return track.upright_size, track.duration()


def picture(data: bytes, limits: Limits, second: float | None = None, resize: Resize | None = None) -> Taken:
    """Returns the frame that is shown at `second`, or the last one, in sRGB.

    Without `second`, it is the frame at 1 second, or a later one if that is blank. Raises PictureRefused.
    """
    with _open_track(data, limits) as track:
        frame = _default_frame(track) if second is None else track.frame_at(second)
        size = reduced_size(track.size, reduction_before(resize, track.upright_size))
        # A reduced size is rounded, which must not give a frame of the video's own shape a bar.
        has_bars = square_size(frame, track.pixel_aspect) != track.size
        image = to_picture(frame, track.pixel_aspect, size, track.orientation, has_bars=has_bars)
        return Taken(track.upright_size, image)


def _default_frame(track: Track) -> VideoFrame:
    """Returns the frame with the most contrast if all candidates are blank."""
    best = latest = track.frame_at(_DEFAULT_SECONDS[0])
    for second in _DEFAULT_SECONDS[1:]:
        if latest is track.last_frame or contrast(best) >= _LEAST_CONTRAST:
            break
        try:
            latest = track.frame_at(second)
        except PictureRefused:
            break  # a dull picture is better than none
        best = max(best, latest, key=contrast)
    return best


@contextmanager
def _open_track(data: bytes, limits: Limits) -> Iterator[Track]:
    import av

    try:
        with open_container(data) as container:
            yield Track(container, limits)
    except MemoryError:  # PyAV's is an FFmpegError too
        raise
    except av.FFmpegError as error:
        raise damaged() from error
