"""The package as users install it: outside the checkout, with the newest dependencies in place of the locked ones."""

import os
import shutil
import subprocess
import sys
import tomllib
from contextlib import closing
from pathlib import Path

import pytest
from PIL import Image

from tests.support.running.stack import OneServer, Stack, free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
UV = Path(sys.executable).with_name("uv")
PHOTO = ROOT / "samples/sample.jpg"
SERVICE, CLIENT = (
    tomllib.loads((folder / "pyproject.toml").read_text())["project"] for folder in (ROOT, ROOT / "client")
)
VERSION = SERVICE["version"]


def run(*command, cwd=None):
    ended = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=300, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


@pytest.fixture(scope="module", autouse=True)
def outside_the_checkout():
    with pytest.MonkeyPatch.context() as patch:
        for name in ("PYTHONPATH", "VIRTUAL_ENV", *(name for name in os.environ if name.startswith("GIT_"))):
            patch.delenv(name, raising=False)
        patch.setenv("UV_SYSTEM_CERTS", "1")
        yield


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("GATEWAY_PORT", str(free_port()))


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """Has what a commit of this checkout would have."""
    folder = tmp_path_factory.mktemp("repository")
    for name in run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT).split("\0"):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
    for arguments in (["init"], ["add", "--force", "."], ["commit", "--message", "Add all"]):
        run(*git, *arguments, cwd=folder)
    return folder


@pytest.fixture(scope="module")
def wheel(repository):
    run(UV, "build", "--python", sys.executable, cwd=repository)
    return next((repository / "dist").glob("*.whl"))


@pytest.fixture
def programs(tmp_path):
    """The `bin` of an empty environment, which `uv pip` finds by itself."""
    run(UV, "venv", "--python", sys.executable, tmp_path / ".venv")
    return tmp_path / ".venv/bin"


def assert_processed(file):
    with Image.open(file) as result:
        assert (result.mode, result.width) == ("L", 800)


def test_the_wheel_brings_everything_and_takes_a_plugin(wheel, programs, tmp_path):
    run(UV, "pip", "install", wheel, ROOT / "examples/plugin")
    program = programs / "image-processor"

    with closing(Stack(tmp_path, {}, None, [program])) as stack:
        stack.start()
        run(program, "push", "--url", stack.url, "--out", "pushed", PHOTO)
        run(
            program,
            "push",
            "--url",
            stack.url,
            "--out",
            "painted",
            "--processing",
            "resize:80|duotone:ff0000:ff0000",
            PHOTO,
        )
        assert "duotone (duotone 1.0)" in stack.log()
        assert "<title>" in stack.http.get("/", headers={"Accept": "text/html"}, follow_redirects=True).text
        assert stack.http.get("/static/client/index.js").text == (ROOT / "client/js/index.js").read_text()
    assert_processed("pushed/sample.jpg")
    with Image.open("painted/sample.jpg") as painted:
        assert painted.getpixel((40, 20)) == pytest.approx((255, 0, 0), abs=5)

    with closing(OneServer(tmp_path, {}, [program])) as server:
        server.start()
        assert server.http.get("/api/v1/images", headers={"Authorization": f"Bearer {server.token()}"}).json()["items"]


def test_uvx_runs_it_from_a_git_address(repository):
    uvx = (UV, "tool", "run", "--python", sys.executable, "--from", f"git+{repository.as_uri()}", "image-processor")

    # It finds no service, so it starts one.
    run(*uvx, "push", "--out", "pushed", PHOTO)

    assert_processed("pushed/sample.jpg")


def test_the_client_works_alone_and_beside_the_service(repository, wheel, programs):
    def imported_client():
        return Path(
            run(programs / "python", "-c", "import image_processor_client as client; print(client.__file__)").strip()
        )

    run(UV, "pip", "install", f"git+{repository.as_uri()}#subdirectory=client")
    own = imported_client()
    installed = run(UV, "pip", "list", "--format", "freeze")
    assert f"{CLIENT['name']}=={VERSION}" in installed
    assert "pillow" not in installed

    # The service comes and goes, and the client stays.
    run(UV, "pip", "install", wheel)
    run(UV, "pip", "uninstall", SERVICE["name"])
    assert imported_client() == own

    # The commands don't use that client, whose version may be another.
    run(UV, "pip", "install", wheel)
    own.unlink()  # it is a link into uv's cache
    own.write_text("raise ImportError('another version')")
    assert run(programs / "image-processor", "--version") == f"image-processor {VERSION}\n"
    nobody = f"http://127.0.0.1:{free_port()}"
    token = subprocess.run(
        [programs / "image-processor", "token", "--url", nobody], capture_output=True, text=True, check=False
    )
    assert nobody in token.stderr

    # The client goes, and the service's copy takes its place.
    run(UV, "pip", "uninstall", CLIENT["name"])
    assert imported_client().is_file()
