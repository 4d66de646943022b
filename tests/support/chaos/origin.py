"""The origin of a chaos run's source: a web server on loopback whose files change, and which fails in several ways.

Each picture has one colour, which names its path and its version. So any size of it shows where it came from.
"""

import io
import random
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from PIL import Image

from tests.support.files.pictures import raw_png

PATHS = 24
SIZE = (120, 60)
READABLE = "new bytes"
DAMAGED = "damaged bytes"
NO_PICTURE = "no picture"
DELETED = "deleted"
CHANGES = {READABLE: 14, DAMAGED: 3, NO_PICTURE: 1, DELETED: 2}
BRIEF_404 = "brief 404s"
HALF_FILE = "half files"
FORBIDDEN = "403s"
STILL_UNREADABLE = "a second unreadable file in a row"
FAILURES = ("errors", "hangs", "cut bodies", "closed connections", BRIEF_404, HALF_FILE)
# How long a gateway remembers that a path has no picture, with the run's `max_age`.
REMEMBERED_SECONDS = 5
HANG_SECONDS = 20


class Version(NamedTuple):
    kind: str
    since: float


class Origin(ThreadingHTTPServer):
    """An unreliable web origin whose files change.

    `versions`: of each path, by its number.

    `failure`: one of FAILURES, or None. `done`: the changes and failed responses.

    `lapses`: when a path last got a BRIEF_404, a HALF_FILE, a FORBIDDEN or a STILL_UNREADABLE, by path and kind.
    """

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.versions = [[Version(READABLE, time.monotonic())] for _ in range(PATHS)]
        self.failure = None
        self.done = Counter()
        self.lapses = {}
        self.closing = threading.Event()
        self._unreadable_paths = set()

    def note_sent_file(self, path: int, *, is_readable: bool) -> None:
        if is_readable:
            self._unreadable_paths.discard(path)
        elif path in self._unreadable_paths:
            self.lapses[path, STILL_UNREADABLE] = time.monotonic()
        else:
            self._unreadable_paths.add(path)

    def change(self, dice: random.Random, seconds_left: float) -> None:
        """A path that has no picture gets one only if gateways will have forgotten that by the run's end."""
        versions = dice.choice(self.versions)
        (kind,) = dice.choices(list(CHANGES), list(CHANGES.values()))
        if versions[-1].kind not in (DELETED, NO_PICTURE) or seconds_left > REMEMBERED_SECONDS:
            versions.append(Version(kind, time.monotonic()))
            self.done[kind] += 1


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        origin = self.server
        failure = self.server.failure
        path = int(self.path.strip("/").removesuffix(".png"))
        if failure:
            origin.done[failure] += 1
        status = (500, 503, 403, 429)[origin.done[failure] % 4] if failure == "errors" else None
        if failure in (BRIEF_404, HALF_FILE) or status == 403:
            origin.lapses[path, FORBIDDEN if status else failure] = time.monotonic()
        with suppress(OSError):
            if failure == "hangs":
                origin.closing.wait(HANG_SECONDS)
            elif failure in ("errors", BRIEF_404):
                self.send_error(status or 404)
            elif failure != "closed connections":
                self._send(path, is_cut=failure == "cut bodies", is_half=failure == HALF_FILE)

    def _send(self, path, is_cut, is_half):
        """A half file is a whole response, and has the ETag of the whole file."""
        number = len(self.server.versions[path]) - 1
        kind = self.server.versions[path][number].kind
        tag = f'"{number}"'
        if kind == DELETED:
            self.send_error((404, 410)[number % 2])
            return
        is_known = self.headers["If-None-Match"] == tag and not is_cut
        body = b"" if is_known else content_of(kind, path, number)
        body = body[: len(body) // 2] if is_half else body
        if not is_known and not is_cut:
            self.server.note_sent_file(path, is_readable=kind == READABLE and not is_half)
        self.send_response(304 if is_known else 200)
        self.send_header("ETag", tag)
        if not is_known:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[: len(body) // 2] if is_cut else body)

    def log_message(self, *_):
        pass


def content_of(kind, path, number):
    if kind == NO_PICTURE:
        return b"<html>Something has gone wrong.</html>"
    if kind == DAMAGED:
        # Its header is right, so only a worker can tell.
        return raw_png(*SIZE, 8, 2, bytes([0, path, number % 256]) * 20)
    file = io.BytesIO()
    Image.new("RGB", SIZE, (path, *divmod(number, 256))).save(file, "PNG")
    return file.getvalue()


def identify(content: bytes) -> tuple[int, int, int] | None:
    """Returns a picture's path, version and width, or None if it isn't one of the origin's."""
    try:
        picture = Image.open(io.BytesIO(content)).convert("RGB")
    except OSError:
        return None
    if not (colours := picture.getcolors(1)):
        return None
    path, high, low = colours[0][1]
    return path, 256 * high + low, picture.width


@contextmanager
def running_origin():
    with Origin() as origin:
        threading.Thread(target=origin.serve_forever, args=[0.05]).start()
        try:
            yield origin
        finally:
            origin.closing.set()
            origin.shutdown()
