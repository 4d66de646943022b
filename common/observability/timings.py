"""Where the time of one request by path went, for its response's headers, its log line and its source's metrics."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field


@dataclass(slots=True)
class Timings:
    """What a request by path took, and what it sent.

    `milliseconds`: by stage, for those that ran. `format`: of a picture, or the extension of a file; empty for an
    error.

    `is_public`: scripts of every origin may read the timings.
    """

    source: str = ""
    format: str = ""
    is_file: bool = False
    is_public: bool = False
    sent_bytes: int = 0
    milliseconds: dict[str, float] = field(default_factory=dict)

    def add(self, stage: str, seconds: float) -> None:
        self.milliseconds[stage] = round(self.milliseconds.get(stage, 0) + seconds * 1000, 1)

    @contextmanager
    def measure(self, stage: str) -> Iterator[None]:
        began = time.perf_counter()
        try:
            yield
        finally:
            self.add(stage, time.perf_counter() - began)

    def headers(self, total_seconds: float) -> list[tuple[bytes, bytes]]:
        """Returns Server-Timing, and Cache-Status (RFC 9211) unless the response is an error of this service."""
        timing = b"total;dur=%.1f" % (total_seconds * 1000)
        if self.milliseconds:
            timing = "".join(f"{stage};dur={each}, " for stage, each in self.milliseconds.items()).encode() + timing
        headers = [(b"server-timing", timing)]
        if self.is_public:
            headers.append((b"timing-allow-origin", b"*"))
        if not self.format:
            return headers
        if_stored = b"fwd=stale" if "fetch" in self.milliseconds else b"hit"
        status = b"fwd=bypass" if self.is_file else b"fwd=miss" if "render" in self.milliseconds else if_stored
        return [*headers, (b"cache-status", b"image-processor; " + status)]
