"""Anybody can send a URL, and the event loop reads it.

So the work may only grow in step with its length.
"""

import re
import time
from contextlib import suppress

import pytest

from common.domain.sources.source import Source
from common.errors import ImageProcessorError
from gateway.dialects import imgproxy, thumbor
from gateway.dialects.url_parser import UrlParser

# Far over the limits, so that a linear parser takes some milliseconds and a quadratic one many seconds.
LENGTH = 50_000
PARSER = UrlParser(
    sources={
        "p": Source(name="p", owner="alice", key_prefix="p/", origin="http://localhost/", public=True, defaults="q=70")
    },
    presets={},
    presets_only=False,
    link_keys=(b"key",),
    imgproxy=imgproxy.Config(keys=((b"key", b"salt"),), presets=("a=w:1",)),
    thumbor=thumbor.Config(b"key"),
    imgproxy_host=None,
    thumbor_host=None,
)
# A run of one filler takes the place of {}. A character that no pattern expects follows it.
FILLERS = ("+", "%20", "0", "0.", "a", "-", ":", "=", "%29", "a:")
PARAMETERS = ("ar", "w", "rect", "frame", "expires", "bg", "fit", "corner-radius", "preset", "steps", "w64", "s")
PARAMETERS += ("crop", "trim", "trim=color&trim-tol", "pad", "max-w", "s=1&w")
MARK_PARAMETERS = ("mark", "mark64", "mark-align", "mark-w", "mark-x", "mark-pad")
OPTIONS = ("w", "dpr", "bg", "wm", "pr", "fq", "g")
FILTERS = ("blur", "sharpen", "fill", "focal", "format", "round_corner", "proportion", "watermark")
URLS = [
    *(f"/s/p/a.jpg?mark=m.png&{name}=1{{}}!" for name in MARK_PARAMETERS),
    *(f"/imgproxy/_/wm:1:{before}0{{}}!/plain/a.jpg" for before in ("", "ce:", "ce:0:0:")),
    *(f"/thumbor/unsafe/filters:watermark({before}1{{}}!)/a.jpg" for before in ("'", "m,", "m,0,0,", "m,0,0,0,")),
    *(f"/s/p/a.jpg?{name}=1{{}}!" for name in PARAMETERS),
    *(f"/imgproxy/_/{name}:0{{}}!/plain/a.jpg" for name in OPTIONS),
    *(f"/thumbor/unsafe/filters:{name}(1{{}}!)/a.jpg" for name in FILTERS),
    *("/s/p/{}!", "/s/p/a.jpg?mark-{}!=1", "/s/p/a.jpg?s=1&utm_{}!"),
    *(
        "/s/p/http%3A%2F%2F{}!",
        "/s/p/http%3A%2F%2Flocalhost%2Fa.jpg%3F{}!",
        "/s/p/http://localhost/{}!",
        "/s/p/a.jpg?{}!&s=1&w=1",
    ),
    *("/imgproxy/_/{}!", "/imgproxy/_/plain/{}!", "/imgproxy/_/plain/http://{}!", "/imgproxy/signed/plain/{}!"),
    *("/thumbor/unsafe/{}!", "/thumbor/unsafe/trim:{}!", "/thumbor/unsafe/filters:{}!", "/thumbor/signed/{}!"),
    *(
        "/imgproxy/_/a/{}!",
        "/imgproxy/_/a:{}!/plain/a",
        "/imgproxy/_/fit/1{}/1/ce/0/YQ",
        "/imgproxy/_/fit/1/1/{}!/0/YQ",
    ),
    *("/thumbor/unsafe/filters%3A{}!", "/thumbor/signed/filters%3A{}%29/a", "/thumbor/unsafe/1x1%3A{}!"),
    *("/thumbor/unsafe/trim%3Atop-{}!", "/thumbor/unsafe/filters:rgb({}!)/a"),
]


@pytest.fixture(scope="module")
def allowed_seconds():
    """A fortieth of what a quadratic pattern takes on this machine.

    On a twentieth of the length, it takes a 400th.
    """
    started = time.thread_time()
    re.search(r"\d+x", "0" * (LENGTH // 20))
    return 10 * (time.thread_time() - started)


def cpu_seconds(url):
    path, _, query = url.partition("?")
    started = time.thread_time()
    with suppress(ImageProcessorError):
        PARSER.parse(path, query)
    return time.thread_time() - started


@pytest.mark.parametrize("template", URLS)
def test_no_part_of_a_url_takes_quadratic_work(template, allowed_seconds, monkeypatch):
    for limit in ("imgix.query.MAX_QUERY", "imgix.url.MAX_QUERY", "imgproxy.MAX_PATH", "thumbor.LONGEST_PATH"):
        monkeypatch.setattr(f"gateway.dialects.{limit}", 2 * LENGTH)

    for filler in FILLERS:
        url = template.format(filler * (LENGTH // len(filler)))
        # The garbage collector may run during one attempt.
        assert any(cpu_seconds(url) < allowed_seconds for _ in range(2)), filler
