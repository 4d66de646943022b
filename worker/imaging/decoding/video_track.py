"""Finds and decodes the frames of a video's track, on one thread and with a bounded amount of work."""

from collections.abc import Iterator
from fractions import Fraction
from itertools import islice
from typing import TYPE_CHECKING, cast

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.formats import Limits, Size
from common.formats.header import upright
from worker.imaging.decoding.video_container import damaged
from worker.imaging.decoding.video_pixels import orientation_of, square_size

if TYPE_CHECKING:
    from av import VideoCodecContext, VideoFrame, VideoStream
    from av.container import InputContainer

_DECODERS = ("h264", "hevc", "vp8", "vp9", "libdav1d", "prores", "mpeg4", "mpeg2video", "h263", "mjpeg")
# FFmpeg's own decoders ignore the transparency that WebM stores beside each frame.
_ALPHA_DECODERS = {"vp8": "libvpx", "vp9": "libvpx-vp9"}
# One picture may cost this many decoded pixels: 1,200 frames of 1080p, or 300 of 4K. A small frame counts as 640 × 360.
_MAX_DECODED_PIXELS = 2_500_000_000
_LEAST_FRAME_PIXELS = 640 * 360
# Decoders round a frame's sides up before they compare it with `max_pixels`.
_ALIGNMENT = 128
# A seek can land on a key frame that is shown too late, or whose neighbours need earlier frames. Then the next one
# starts earlier.
_SECONDS_BEFORE = (0, 2, 12)
# Later than the end of any video.
_END_SECOND = 10_000_000
_MAX_TIMED_PACKETS = 100_000


class Track:
    """A file's main video track.

    Its first frame sets `size` (square pixels, not yet upright) and `orientation`, and is at 0 s.

    Raises PictureRefused or FFmpegError, and so do its methods.
    """

    def __init__(self, container: InputContainer, limits: Limits) -> None:
        self._container = container
        self._limits = limits
        self._stream = _main_stream(container)
        self._time_base = self._stream.time_base or Fraction(1, 1000)
        self._pixels_left = _MAX_DECODED_PIXELS
        self._first_key_time: int | None = None
        self.last_frame: VideoFrame | None = None
        """Set once a search has reached the end."""
        self._decoder = decoder = self._stream.codec_context
        self._check_size((decoder.width, decoder.height))
        decoder.thread_count = 1
        max_pixels = str(min(limits.pixels + _ALIGNMENT * (decoder.width + decoder.height), 2**31 - 1))
        decoder.options = {"max_pixels": max_pixels}
        if decoder.name == "hevc":  # it doesn't mark a damaged frame
            decoder.options["err_detect"] = "explode"
        first = next(self._frames(), None)
        if first is None:
            raise damaged()
        self._start = first.pts or 0
        self.pixel_aspect = self._stream.sample_aspect_ratio or decoder.sample_aspect_ratio or Fraction(1)
        self.size = square_size(first, self.pixel_aspect)
        self.orientation = orientation_of(first)
        self._check_size(self.size)
        self._decoder = _alpha_decoder(self._stream, max_pixels) or decoder

    @property
    def upright_size(self) -> Size:
        return upright(self.size, self.orientation)

    def duration(self) -> float:
        """Returns seconds.

        A browser's recording doesn't state them, so its last frame does.
        """
        if ticks := self._stream.duration:
            return max(0.0, float(ticks * self._time_base))
        if microseconds := self._container.duration:
            return max(0.0, float(microseconds) / 1e6 - float(self._start * self._time_base))
        self._container.seek(self._timestamp(_END_SECOND), stream=self._stream)
        packets = islice(self._container.demux(self._stream), _MAX_TIMED_PACKETS)
        end = max(
            (packet.pts + (packet.duration or 0) for packet in packets if packet.pts is not None), default=self._start
        )
        return max(0.0, float((end - self._start) * self._time_base))

    def frame_at(self, second: float) -> VideoFrame:
        """Returns the frame that is shown at that time, and beyond the end the last one."""
        import av

        wanted = self._timestamp(second)
        if self._stream.duration:
            second = min(second, self.duration())
        for before in _SECONDS_BEFORE:
            if second <= before:
                break
            try:
                if frame := self._search(self._timestamp(second - before), wanted):
                    return frame
            except av.error.InvalidDataError, av.error.PermissionError:  # the latter is how a seek fails
                continue
        if frame := self._search(self._start, wanted):
            return frame
        # With intra-refresh, a picture builds up over many frames. So the first whole one may come after further key
        # frames.
        if self._first_key_time is not None and (frame := self._search(self._first_key_time, wanted)):
            return frame
        raise damaged()

    def _search(self, start: int, wanted: int) -> VideoFrame | None:
        """Decodes from the key frame before `start`.

        Returns None if that leads to no whole frame.
        """
        self._container.seek(start, stream=self._stream)
        self._decoder.flush_buffers()  # a seek flushes only the stream's own decoder
        shown = None
        for frame in self._frames():
            if (frame.pts or 0) > wanted:
                return shown
            if frame.is_corrupt:
                return None
            if frame.pts == wanted:
                return frame
            shown = frame
        self.last_frame = shown
        return shown

    def _frames(self) -> Iterator[VideoFrame]:
        """Yields frames from the current place on.

        If those before the first key frame can't be decoded, it skips them.
        """
        import av

        has_key_frame = has_failed = False
        for packet in self._container.demux(self._stream):
            self._pixels_left -= max(_LEAST_FRAME_PIXELS, self._decoder.width * self._decoder.height)
            if self._pixels_left < 0:
                detail = (
                    "That frame is too far from a key frame. Choose an earlier second, or export with more key frames."
                )
                raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
            if not packet.size and packet.pts is not None:
                continue  # it repeats a frame, but would tell the decoder that the video has ended
            if packet.is_keyframe and self._first_key_time is None:
                self._first_key_time = packet.pts
            has_key_frame |= packet.is_keyframe
            if has_failed and not has_key_frame:
                continue
            try:
                frames = self._decoder.decode(packet)
            except av.error.InvalidDataError:
                if has_key_frame:
                    raise
                # or HEVC would try frames that follow the key frame but need earlier ones
                self._decoder.flush_buffers()
                frames = []
                has_failed = True
            finally:  # if the size is why the decoder failed, say so
                self._check_size((self._decoder.width, self._decoder.height))
            yield from frames

    def _timestamp(self, second: float) -> int:
        """Rounds to the nearest tick, as the file's own times were."""
        return min(self._start + round(min(second, _END_SECOND) / self._time_base), 2**62)

    def _check_size(self, size: Size) -> None:
        if size[0] * size[1] > self._limits.pixels:
            detail = (
                f"The video has {size[0]} × {size[1]} pixels; {self._limits.pixels} in all are allowed. "
                "Make it smaller."
            )
            raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)


def _alpha_decoder(stream: VideoStream, max_pixels: str) -> VideoCodecContext | None:
    """Returns another decoder if the track's transparency needs one."""
    import av

    name = _ALPHA_DECODERS.get(stream.codec_context.name, "")
    if name not in av.codecs_available or not any(key.lower() == "alpha_mode" for key in stream.metadata):
        return None
    decoder = cast("VideoCodecContext", av.CodecContext.create(name, "r"))
    decoder.options = {"max_pixels": max_pixels}
    for setting in ("thread_count", "colorspace", "color_range", "color_primaries", "color_trc"):
        setattr(decoder, setting, getattr(stream.codec_context, setting))
    return decoder


def _main_stream(container: InputContainer) -> VideoStream:
    """Returns the first video track, preferring one that is marked as the default.

    FFmpeg then skips all other tracks.
    """
    from av.stream import Discard, Disposition

    videos = [stream for stream in container.streams.video if not stream.disposition & Disposition.attached_pic]
    if not videos:
        raise PictureRefused(
            FailureCode.CORRUPT_IMAGE, "The file has no video track. Send a video, or its cover as a picture."
        )
    main = max(videos, key=lambda stream: bool(stream.disposition & Disposition.default))
    if main.codec_context is None or main.codec_context.name not in _DECODERS:
        raise PictureRefused(
            FailureCode.CORRUPT_IMAGE, "The video's codec isn't supported. Export it as H.264, HEVC, VP9 or AV1."
        )
    for stream in container.streams:
        if stream.index != main.index:
            stream.discard = Discard.all
    return main
