"""Turns processed frames into a file.

The file has the processing's quality, stays within its `max-bytes`, and has the credit and the gamut.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from common.domain.processings.processing import Processing
from common.domain.processings.quality import fitted, max_retries
from common.domain.processings.resolution import Resolution
from common.formats import Format, Size
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode
from worker.imaging.encoding.profile_tag import with_p3_profile
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.write_credit import avif_metadata, with_credit


@dataclass(frozen=True, slots=True)
class Output:
    """All that a result's file needs besides its frames and its format.

    `count` is the number of frames. `loops`, `is_quick` and `resolution`: as in `EncoderOptions`.
    """

    steps: Processing
    size: Size
    count: int
    loops: int
    is_quick: bool
    credit: Credit
    resolution: Resolution | None = None

    def write(self, kind: Format, frames: Iterator[Frame], anew: Callable[[], Iterator[Frame]]) -> bytes:
        """Returns the file.

        `anew` makes the frames again, if an animation has to be encoded more than once.
        """
        quality = self.steps.output_quality(kind)
        if not (self.steps.max_bytes and self.steps.is_lossy_in(kind)):
            return self._encode(kind, frames, quality, 1)
        passes = _passes(frames, self.count, anew)
        return fitted(
            lambda lower: self._encode(kind, next(passes), lower, 1 + max_retries(quality)),
            quality,
            self.steps.max_bytes,
        )

    def finish(self, content: bytes, kind: Format) -> bytes:
        """Adds the gamut and the credit to an encoded file."""
        tagged = with_p3_profile(content, kind, self.size) if self.steps.keeps_gamut else content
        return with_credit(tagged, kind, self.size, self.credit)

    def _encode(self, kind: Format, frames: Iterator[Frame], quality: int, passes: int) -> bytes:
        options = EncoderOptions(
            quality=quality,
            frame_count=self.count,
            loops=self.loops,
            background=self.steps.background,
            effort=self.steps.effort,
            is_quick=self.is_quick,
            is_lossless=self.steps.lossless,
            is_p3=self.steps.keeps_gamut,
            is_gray=self.steps.makes_gray,
            resolution=self.resolution,
            passes=passes,
            avif_metadata=avif_metadata(self.credit),
        )
        return self.finish(encode(frames, kind, options), kind)


def _passes(first: Iterator[Frame], count: int, anew: Callable[[], Iterator[Frame]]) -> Iterator[Iterator[Frame]]:
    """Yields the processed frames again and again.

    A still picture is kept; an animation may not fit into memory.
    """
    still = [next(first)] if count == 1 else []
    yield iter(still) if still else first
    while True:
        yield iter(still) if still else anew()
