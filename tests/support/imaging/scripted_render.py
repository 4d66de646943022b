"""A render function for the pool's tests.

Each test's fork server imports this module, so it imports little.
"""

import ctypes
import os
import resource
import time
from contextlib import suppress

import numpy

from common.domain.images.rendition import Rendered
from common.domain.processings.render_options import RenderOptions
from common.formats import Limits
from worker.pool.files import Files
from worker.pool.render_process import memory_bytes

RENDERED = Rendered(content_type="image/png", size_bytes=1, sha256="0" * 64, width=1, height=1)


def obey(files: Files, text: str, limits: Limits, options: RenderOptions) -> Rendered:
    """The source's first word says what to do.

    The target tells the test which process did it.
    """
    _tell(files, os.getpid())
    match files.read_source().decode().partition(":")[0]:
        case "hang" | "wait":
            _wait_for_go(files)
        case "compute":
            sum(range(10**12))
        case "pause":
            time.sleep(1)
        case "large":
            bytearray(160 << 20)
        case "hog":
            _ = [bytearray(1 << 24) for _ in range(1 << 6)]
        case "reuse":
            _tell(files, _page_faults_of_reuse())
        case "look":
            _tell(files, _marks_in_new_memory())
        case "grow":
            _kept.append(bytearray(b"\1") * (160 << 20))
        case "hold":
            _kept.append(bytearray(b"\1") * (40 << 20))
        case "scatter":
            _kept.append([bytearray(b"\1") * (8 << 20) for _ in range(20)][-1])
        case "climb":
            _tell(files, _take_all_and_keep_the_top())
        case "weigh":
            _tell(files, memory_bytes()[1])
        case "keep":
            _kept.append(bytearray(files.read_source()))
        case "exit":
            os._exit(3)
        case "bug":
            raise ValueError("one")
    return RENDERED


def _tell(files: Files, number: int) -> None:
    files.target.seek(0)
    files.target.write(b"%20d" % number)
    files.target.flush()


_kept: list[bytearray] = []


def _take_all_and_keep_the_top() -> int:
    """Returns how many bytes there were.

    The last block stays, so the addresses below it can't be released.
    """
    blocks = []
    with suppress(MemoryError):
        while True:
            blocks.append(bytearray(8 << 20))
    _kept.append(blocks[-1])
    return len(blocks) * (8 << 20)


def _page_faults_of_reuse() -> int:
    """Of taking 48 MiB, as much as a large picture, for the second time."""
    for _ in range(2):
        before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
        bytearray(b"\1") * (48 << 20)
    return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before


def _marks_in_new_memory() -> int:
    """After as much was filled with them, and freed: a large block, and small ones."""
    bytearray(b"\xa5") * (1 << 20)
    marks = int((numpy.empty(1 << 20, numpy.uint8) == 0xA5).sum())
    glibc = ctypes.CDLL(None)
    glibc.malloc.restype, glibc.free.argtypes = ctypes.c_void_p, [ctypes.c_void_p]
    for size in range(100, 1000, 100):
        block = glibc.malloc(size)
        ctypes.memset(block, 0xA5, size)
        glibc.free(block)
        block = glibc.malloc(size)
        marks += ctypes.string_at(block, size).count(b"\xa5")
        glibc.free(block)
    return marks


def _wait_for_go(files: Files) -> None:
    deadline = time.monotonic() + 60
    while os.pread(files.source.fileno(), 9, 0) != b"go" and time.monotonic() < deadline:
        time.sleep(0.01)
