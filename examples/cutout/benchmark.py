"""Measures the installed plugin in a service of its own, on Linux: python benchmark.py PHOTO"""

import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx
from PIL import Image

from image_processor_client import Client, Password

WIDTHS = (320, 640, 960, 1280)
SETTINGS = {"WORKER_PROCESSES": "1", "RENDER_MEMORY_BYTES": "1610612736", "LOG_LEVEL": "error"}


def usage(pid: int) -> tuple[float, int]:
    """Returns the CPU seconds of a process with its descendants, and the highest peak of memory among them, in MiB."""
    folder = Path(f"/proc/{pid}")
    seconds = sum(map(int, (folder / "stat").read_text().rpartition(")")[2].split()[11:15])) / os.sysconf("SC_CLK_TCK")
    peak = int(((folder / "status").read_text().partition("VmHWM:")[2] or "0").split()[0]) // 1024
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # the process has ended
            if int(stat.read_text().rpartition(")")[2].split()[1]) == pid:
                child_seconds, child_peak = usage(int(stat.parent.name))
                seconds, peak = seconds + child_seconds, max(peak, child_peak)
    return seconds, peak


@contextmanager
def measure(name: str, pid: int) -> Iterator[None]:
    before = usage(pid)[0]
    start = time.monotonic()
    yield
    after, peak = usage(pid)
    sys.stdout.write(
        f"{name}: {after - before:.1f} CPU s, {time.monotonic() - start:.1f} s, largest process {peak} MiB\n"
    )


@contextmanager
def serve(folder: str) -> Iterator[tuple[str, int]]:
    """Yields the URL and the process id of a service that has the folder `photos` as a source."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    url = f"http://localhost:{port}"
    command = [Path(sys.executable).with_name("image-processor"), "standalone", f"--port={port}"]
    source = {"SOURCES": '{"shop": {"origin": "./photos", "public": true, "unsigned": ["cutout"]}}'}
    environment = SETTINGS | os.environ | source
    # a known command
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.DEVNULL) as server:  # noqa: S603
        try:
            while server.poll() is None:
                with suppress(httpx.TransportError):
                    if httpx.get(f"{url}/s/shop/0.jpg?w=10", timeout=60).status_code != httpx.codes.SERVICE_UNAVAILABLE:
                        break
                time.sleep(1)
            yield url, server.pid
        finally:
            server.terminate()


def main(photo: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        photos = Path(folder, "photos")
        photos.mkdir()
        for number in range(3):  # different pixels, so that no case finds another's mask in the cache
            Image.open(photo).convert("RGB").resize((4000, 3000 + number)).save(photos / f"{number}.jpg")
        with (
            serve(folder) as (url, pid),
            Client(url, Password("user", "password")) as service,
            ThreadPoolExecutor(5) as pool,
        ):
            for number, widths in enumerate((WIDTHS[-1:], WIDTHS)):
                with measure(f"upload with the widths {widths}", pid):
                    renditions = {f"w{width}": f"cutout|resize:{width}|format:webp" for width in widths}
                    service.wait(service.upload(photos / f"{number}.jpg", renditions=renditions)["id"])
            with measure("four widths by path at once, and a plain picture", pid):
                paths = [*(f"2.jpg?bg-remove=true&fm=webp&w={width}" for width in WIDTHS), "0.jpg?w=200"]
                for response in pool.map(lambda path: httpx.get(f"{url}/s/shop/{path}", timeout=60), paths):
                    sys.stdout.write(
                        f"  {response.status_code} after {response.elapsed.total_seconds():.1f} s: {response.url}\n"
                    )


if __name__ == "__main__":
    main(sys.argv[1])
