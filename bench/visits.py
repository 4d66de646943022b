"""Asks servers for pictures, checks what they return, and counts the CPU time that it takes them."""

import io
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import cache
from http.client import HTTPConnection
from urllib.parse import urlsplit

from PIL import Image, ImageChops, ImageCms, ImageStat

from bench import processes

# This service stores pictures and writes its bookkeeping within this time after a response.
BEHIND_SECONDS = 1.5
IDLE_SECONDS = 2
# Pictures are compared at this size, where they may differ by so many levels of 255 on average.
COMPARED_SIZE = (16, 16)
MOST_DIFFERENCE = 2


@dataclass(frozen=True)
class Cpu:
    """Milliseconds of the programs' main processes, and of the processes that they started."""

    main: float
    children: float

    @property
    def total(self) -> float:
        return self.main + self.children


class Meter:
    """Counts the CPU time of some programs since `start`, without what they use when they are idle."""

    def __init__(self, *pids: int) -> None:
        self._pids = pids
        self._idle = Cpu(0, 0)
        self.start()

    def start(self) -> None:
        self._began, self._before = time.monotonic(), self._so_far()

    def read(self) -> Cpu:
        now = self._so_far()
        seconds = time.monotonic() - self._began
        return Cpu(
            now.main - self._before.main - seconds * self._idle.main,
            now.children - self._before.children - seconds * self._idle.children,
        )

    def take_as_idle(self) -> None:
        """Takes the time since `start` as an example of being idle."""
        now = self._so_far()
        seconds = time.monotonic() - self._began
        self._idle = Cpu((now.main - self._before.main) / seconds, (now.children - self._before.children) / seconds)

    def _so_far(self) -> Cpu:
        main = sum(processes.own_cpu_seconds(pid) for pid in self._pids)
        return Cpu(1000 * main, 1000 * (processes.cpu_seconds(*self._pids) - main))


def measure_idle(meters: Sequence[Meter]) -> None:
    """Waits for the work behind earlier responses, and then lets each meter learn its programs' idle use."""
    time.sleep(BEHIND_SECONDS)
    for meter in meters:
        meter.start()
    time.sleep(IDLE_SECONDS)
    for meter in meters:
        meter.take_as_idle()


def ask(urls: list[str], paths: list[str], connections: int, accept: str | None = None) -> tuple[float, list[bytes]]:
    """Returns the milliseconds until the last byte, and the bodies in the order of `paths`.

    The connections are new, and are spread evenly over `urls`.
    """

    def in_turn(first: int) -> list[bytes]:
        # httpx would take more of the cores that the servers need.
        with closing(HTTPConnection(urlsplit(urls[first % len(urls)]).netloc, timeout=60)) as connection:
            return [_get(connection, path, accept) for path in paths[first::connections]]

    began = time.perf_counter()
    with ThreadPoolExecutor(connections) as threads:
        shares = list(threads.map(in_turn, range(connections)))
    milliseconds = 1000 * (time.perf_counter() - began)
    return milliseconds, [shares[number % connections][number // connections] for number in range(len(paths))]


def _get(connection: HTTPConnection, path: str, accept: str | None) -> bytes:
    connection.request("GET", path, headers={"Accept": accept} if accept else {})
    response = connection.getresponse()
    body = response.read()
    if response.status != 200:
        raise RuntimeError(f"{path} got {response.status} from port {connection.port}: {body[:300]!r}")
    return body


def check(server: str, picture: bytes, original: bytes, width: int, kind: str = "JPEG") -> None:
    """Checks that the picture has the format and the width, and the original's shape and colours.

    Raises RuntimeError.
    """
    (_, source_size, wanted), (found_kind, size, found) = _look(original), _look(picture)
    height = source_size[1] * width / source_size[0]
    if found_kind != kind or size[0] != width or abs(size[1] - height) >= 1:
        raise RuntimeError(f"{server} returned a {found_kind} of {size} for a {kind} of {width} × {height:.0f}")
    difference = max(ImageStat.Stat(ImageChops.difference(wanted, found)).mean)
    if difference > MOST_DIFFERENCE:
        raise RuntimeError(
            f"{server} returned a {kind} whose colours differ from the original's by {difference:.1f} levels"
        )


def check_alike(server: str, picture: bytes, other: bytes, width: int, kind: str, *, colours: bool) -> None:
    """Checks that the picture has the format and the width, and the other one's height, frames and colours.

    Raises RuntimeError.
    """
    with Image.open(io.BytesIO(picture)) as own, Image.open(io.BytesIO(other)) as wanted:
        frames, wanted_frames = (getattr(each, "n_frames", 1) for each in (own, wanted))
        if (own.format, own.width, frames) != (kind, width, wanted_frames) or own.height != wanted.height:
            found = f"{frames} × {own.format} of {own.size}"
            raise RuntimeError(f"{server} returned {found} for {wanted_frames} × {kind} of {(width, wanted.height)}")
    if colours:
        check(server, picture, other, width, kind)


@cache
def _look(file: bytes) -> tuple[str | None, tuple[int, int], Image.Image]:
    """Returns the format, the size, and a tiny copy in sRGB."""
    with Image.open(io.BytesIO(file)) as picture:
        on_white = Image.alpha_composite(Image.new("RGBA", picture.size, "white"), picture.convert("RGBA"))
        tiny = on_white.convert("RGB").resize(COMPARED_SIZE, Image.Resampling.BILINEAR)
        if profile := picture.info.get("icc_profile"):
            ImageCms.profileToProfile(tiny, io.BytesIO(profile), ImageCms.createProfile("sRGB"), inPlace=True)
        return picture.format, picture.size, tiny
