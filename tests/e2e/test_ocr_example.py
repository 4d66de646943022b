"""The code of docs/guides/documents.md and examples/ocr beside `serve`, with a stand-in for Tesseract."""

import hashlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from image_processor_client import ApiKey, Client
from tests.support.files.pdf_files import page, pdf
from tests.support.files.tiff_documents import THREE_PAGES
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedServer

PROGRAM = Path(__file__).parents[2] / "examples/ocr/read_documents.py"
GUIDE = Path(__file__).parents[2] / "docs/guides/documents.md"
# A picture's "text" is its hash. The third call kills the program that made it.
TESSERACT = """#!/bin/sh
echo >> calls
if [ "$(wc -l < calls)" -eq 3 ]; then kill -9 $PPID; exit 1; fi
exec sha256sum
"""


@pytest.fixture
def server(tmp_path_factory):
    server = ForkedServer(tmp_path_factory.mktemp("ocr"), {})
    server.start_gateway()
    yield server
    server.close()


@pytest.fixture
def start_consumer(server, tmp_path):
    (tmp_path / "tesseract").write_text(TESSERACT)
    (tmp_path / "tesseract").chmod(0o755)
    environment = os.environ | {
        "IMAGE_PROCESSOR_KEY": server.token("intake"),
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
    }
    started = []

    def start():
        command = [sys.executable, PROGRAM, "texts", "--url", server.url]
        started.append(subprocess.Popen(command, env=environment, cwd=tmp_path))
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.wait()


def upload(service, *widths):
    """Returns the id of a document whose pages differ by their widths."""
    document = pdf(*(page(size=(width, 150)) for width in widths))
    image = service.upload(document, renditions={"ocr": "page:all|grayscale|format:png"})
    return service.wait(image["id"])["id"]


def test_the_consumer_loses_no_page_when_it_is_killed_within_a_document(server, start_consumer, tmp_path):
    texts = tmp_path / "texts"
    with Client(server.url, ApiKey(server.token("intake"))) as service:
        # given a document from before the first start
        earlier = upload(service, 100)
        consumer = start_consumer()
        wait_until((texts / "position").exists, "the consumer to catch up")
        position = (texts / "position").read_text()

        # when it is killed at the next document's second page, and more happens before its restart
        interrupted = upload(service, 110, 120, 130)
        assert consumer.wait(60) == -signal.SIGKILL
        assert (texts / "position").read_text() == position
        service.delete(upload(service, 140))
        later = upload(service, 150)
        last_event = service.events_page(position, types=["image.completed"])["items"][-1]
        start_consumer()
        wait_until(lambda: (texts / "position").read_text() == last_event["id"], "the consumer to reach the last event")

        # then
        expected = {
            texts / image_id / f"{number:04}.txt": hashlib.sha256(
                service.download(image_id, f"ocr-{number}")
            ).hexdigest()
            for image_id, number in [(earlier, 1), (interrupted, 1), (interrupted, 2), (interrupted, 3), (later, 1)]
        }
    assert {path: path.read_text().split()[0] for path in texts.glob("*/*")} == expected
    assert (tmp_path / "calls").read_text().count("\n") == len(expected) + 1, "a finished page was read again"


def test_the_guides_documents_are_private_and_their_pages_outlast_the_original(server, tmp_path, monkeypatch):
    code = "\n".join(re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL))
    (tmp_path / "fax.tif").write_bytes(THREE_PAGES)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("IMAGE_PROCESSOR_KEY", server.token("intake"))
    guide = {}
    exec(code.replace("http://localhost:3000", server.url), guide)  # noqa: S102 - the manual's own code
    assert guide["image"]["private"]

    with Client(server.url, ApiKey(server.token("intake"))) as service:
        document = pdf(page(size=(100, 150)), page(size=(110, 150)))
        image_id = httpx.post(guide["upload_url"](service), files={"image": document}, timeout=60).json()["id"]
        assert service.wait(image_id)["private"]
        service.delete_original(image_id)

        shown = [httpx.get(url, timeout=60).content for url in guide["page_urls"](service, image_id)]
        assert shown == [service.download(image_id, name) for name in ("ocr-1", "ocr-2")]
