"""The help, and the commands that only call the API, import only what they use.

Imports take most of the time in which a command starts.
"""

import subprocess
import sys

import pytest

from tests.support.files.pictures import photo_jpeg

pytestmark = pytest.mark.slow

LISTING = "import atexit, sys, cli; atexit.register(lambda: print(*filter(sys.modules.get, sys.modules))); cli.start()"
IMAGE_ID = "00000000-0000-0000-0000-000000000001"
SERVICE = {"fastapi", "uvicorn", "sqlalchemy", "PIL", "numpy", "prometheus_client", "common.ports", "gateway.dialects"}
# httpx and structlog import these if they are installed.
OPTIONAL = {"rich", "pygments", "click"}


def run(arguments, folder):
    """Returns what the command wrote to stderr, and the modules that it has loaded."""
    command = [sys.executable, "-c", LISTING, *arguments.split()]
    ended = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60, check=False)
    modules = set(ended.stdout.splitlines()[-1].split())
    assert "cli.main" in modules
    return ended.stderr, modules


def test_help_imports_nothing_that_runs_a_command(tmp_path):
    libraries = {"asyncio", "uvloop", "httpx", "pydantic", "structlog", "opentelemetry", "importlib.metadata"}
    domain = {"common.domain.steps", "common.domain.images.image", "common.formats"}

    errors, modules = run("--help", tmp_path)

    assert errors == ""
    assert modules & (SERVICE | libraries | domain | {"rich"}) == set()


@pytest.mark.parametrize(
    "command",
    [
        "push pictures",
        "import pictures",
        "export exported",
        "purge /s/shop/cat.jpg",
        f"hide {IMAGE_ID} redact:faces --yes",
        f"takedown {IMAGE_ID}",
        "accounts list",
        "token",
    ],
)
def test_command_that_calls_the_api_does_not_import_the_service(command, tmp_path):
    (tmp_path / "pictures").mkdir()
    (tmp_path / "pictures/cat.jpg").write_bytes(photo_jpeg(8, 8))

    # The wrong port ends the command at its first request, before it opens a connection.
    errors, modules = run(f"{command} --url http://127.0.0.1:wrong", tmp_path)

    assert "--url: Invalid port" in errors
    assert modules & (SERVICE | OPTIONAL) == set()


def test_collector_and_rich_work_after_the_start(tmp_path):
    program = "import atexit, gc, cli; atexit.register(lambda: print(gc.isenabled(), __import__('rich'))); cli.start()"
    command = [sys.executable, "-c", program, "purge", "/s/shop/cat.jpg", "--url", "http://127.0.0.1:wrong"]

    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)

    assert ended.stdout.startswith("True <module 'rich'"), ended.stderr
