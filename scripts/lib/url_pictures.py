"""Makes the picture beside each example URL in the reference pages of the three dialects.

An example is a table row that has a picture and then a URL. Several URLs may share a file if they give the same
picture.
"""

import hmac
import os
import re
import socket
import subprocess
import sys
import time
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
from PIL import Image, ImageChops, ImageStat

PAGES = [Path("docs/reference", name) for name in ("parameters.md", "imgproxy.md", "thumbor.md")]
FOLDER = Path("docs/images/urls")
EXAMPLE = re.compile(r"!\[[^]]*\]\(\.\./images/urls/([^)]+)\) \| `([^`]+)`")
SIGNING_KEY = b"development key!"
START_SECONDS = 120
# The dialects' default qualities differ. So pictures are compared in blocks, which may differ by so many levels on
# average.
BLOCK_PIXELS = 4
MAX_DIFFERENCE = 2


@contextmanager
def standalone() -> Iterator[httpx.Client]:
    """Runs the service with the source that the first page tells its readers to set up, and yields a client for it."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    settings = {"LINK_KEYS": SIGNING_KEY.hex()}
    with (
        TemporaryDirectory() as data,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60, trust_env=False) as client,
    ):
        command = [
            str(Path(sys.executable).with_name("image-processor")),
            "standalone",
            "--port",
            str(port),
            "--data",
            data,
        ]
        command += ["--source", "photos=./samples"]
        # our own program
        with subprocess.Popen(command, env=os.environ | settings, stdout=subprocess.DEVNULL) as service:  # noqa: S603
            try:
                wait_for_start(service, client)
                yield client
            finally:
                service.terminate()


def wait_for_start(service: subprocess.Popen[bytes], client: httpx.Client) -> None:
    deadline = time.monotonic() + START_SECONDS
    while service.poll() is None and time.monotonic() < deadline:
        with suppress(httpx.TransportError):
            client.get("/healthcheck")
            return
        time.sleep(0.2)
    sys.exit("`image-processor standalone` didn't start.")


def fetch(client: httpx.Client, url: str) -> Image.Image:
    """Returns the URL's picture.

    Exits if the service refuses the URL.
    """
    unsigned, has_signature, _ = url.partition("&s=")
    if has_signature:
        signature = urlsafe_b64encode(hmac.digest(SIGNING_KEY, unsigned.encode(), "sha256")).decode().rstrip("=")
        url = f"{unsigned}&s={signature}"
    response = client.get(url)
    if not response.is_success:
        sys.exit(f"{url} gets {response.status_code}: {response.text}")
    return Image.open(BytesIO(response.content)).convert("RGBA")


def looks_same(first: Image.Image, second: Image.Image) -> bool:
    if first.size != second.size:
        return False
    difference = ImageChops.difference(first.reduce(BLOCK_PIXELS), second.reduce(BLOCK_PIXELS))
    return max(ImageStat.Stat(difference).mean) <= MAX_DIFFERENCE


def main() -> None:
    pictures: dict[str, Image.Image] = {}
    wrong = []
    with standalone() as client:
        for name, url in (example for page in PAGES for example in EXAMPLE.findall(page.read_text())):
            picture = fetch(client, url)
            if not looks_same(pictures.setdefault(name, picture), picture):
                wrong.append(
                    f"{url} doesn't give the same picture as the first URL of {name}. Give it a file of its own."
                )
    if wrong:
        sys.exit("\n".join(wrong))
    FOLDER.mkdir(exist_ok=True)
    for unused in [path for path in FOLDER.glob("*.webp") if path.name not in pictures]:
        unused.unlink()
    for name, picture in pictures.items():
        picture.save(FOLDER / name, quality=85, method=6)


if __name__ == "__main__":
    main()
