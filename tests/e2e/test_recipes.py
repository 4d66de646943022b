"""The URLs of docs/recipes.md work as they are printed, with the command and the settings that the page gives."""

import re
import shutil
from io import BytesIO
from pathlib import Path

import httpx
import pytest
from PIL import Image

from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess
from tests.support.running.stack import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def get_when_made(client, url):
    """Hiding faces takes seconds of CPU time.

    On a busy machine, that outlasts one request's wait, and the render goes on.
    """

    def answer():
        response = client.get(url)
        return None if response.status_code == 503 and "still being made" in response.text else response

    return wait_until(answer, url, 120)


def test_every_url_of_the_recipes_works_as_printed(tmp_path):
    page = (ROOT / "docs/recipes.md").read_text()
    port = free_port()
    urls = dict.fromkeys(re.findall(r"http://localhost:3000(/s/[^\s>\"]+)", page))
    assert len(urls) >= 7
    shutil.copytree(ROOT / "samples", tmp_path / "samples")
    Image.new("RGB", (600, 800), "white").save(tmp_path / "samples/manual.pdf")
    (tmp_path / "config.yaml").write_text(re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)[0])
    (command,) = re.findall(r"^image-processor (standalone .*)", page, re.MULTILINE)

    service = ForkedProcess([*command.split(), "--port", str(port)], {}, tmp_path / "log")
    try:
        wait_until(lambda: "Ctrl-C" in service.log.read_text() or not service.is_running(), "the service", 60)
        with httpx.Client(base_url=f"http://localhost:{port}", timeout=60, trust_env=False) as client:
            for url in urls:
                response = get_when_made(client, url)

                assert response.status_code == 200, (url, response.text)
                assert "Ignored-Parameters" not in response.headers, url
                with Image.open(BytesIO(response.content)) as picture:
                    assert f"w={picture.width}&" in url

            (example,) = re.findall(r"http://\S+\?w=400", service.log.read_text())
            assert example in client.get("/").text
        purged = run_command("purge", "--url", f"http://localhost:{port}", example, cwd=tmp_path)
        assert purged.returncode == 0, purged.stderr
    finally:
        service.kill()
