"""Decoding a JPEG in a process with a memory limit."""

import subprocess
import sys

import pytest
from PIL import Image

from tests.support.files.pictures import jpeg


@pytest.mark.slow
def test_running_out_of_memory_is_no_damage() -> None:
    """libjpeg keeps all coefficients of a progressive picture, and says "broken" where it cannot."""
    # given a picture that takes 150 MB so, and a process that may take 100 MB more than it has
    picture = jpeg(Image.new("RGB", (7000, 7000)), progressive=True)
    program = """
import resource, sys
from worker.pool import fork_server
from worker.imaging.decoding import damage_is_refused, decode
from common.formats import Limits
from common.domain.processings.processing import parse
fork_server._load_decoders()
data = sys.stdin.buffer.read()
pages = int(open("/proc/self/statm").read().split()[0])
limit = pages * resource.getpagesize() + (100 << 20)
resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
try:
    with damage_is_refused():
        decode(data, parse("resize:800|grayscale"), Limits())
except MemoryError:
    print("out of memory")
"""

    # when
    ended = subprocess.run([sys.executable, "-c", program], input=picture, capture_output=True, check=False)

    # then
    assert ended.stdout == b"out of memory\n", ended.stderr
