"""The commands as a person types them: what they print, what they leave, how they end."""

import json
import os
import re
import subprocess
import sys
from io import BytesIO
from pathlib import Path

import httpx
import pytest
from PIL import Image

from tests.support.deployment.pasted_upload import paste_upload
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess
from tests.support.running.stack import PROGRAM, Stack, free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def run(*arguments: str, cwd: Path, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        arguments, capture_output=True, text=True, timeout=120, cwd=cwd, env=os.environ | environment, check=False
    )


@pytest.fixture(autouse=True)
def _switch_interval_stays():
    """`standalone` changes it for its process, which is this one in some tests."""
    before = sys.getswitchinterval()
    yield
    sys.setswitchinterval(before)


def test_the_quickstart_pushes_pictures_through_and_ends(tmp_path: Path) -> None:
    (tmp_path / "holiday.jpg").write_bytes(photo_jpeg(800, 600))

    ended = run(
        *(str(ROOT / "scripts/quickstart"), "--once", "--port", str(free_port()), "--out", "results"),
        *("--processing", "resize:400|grayscale", "holiday.jpg"),
        cwd=tmp_path,
    )

    assert ended.returncode == 0, ended.stderr
    assert "results/holiday.jpg" in ended.stdout
    with Image.open(tmp_path / "results/holiday.jpg") as result:
        assert (result.format, result.mode, result.size) == ("JPEG", "L", (400, 300))


def test_a_second_quickstart_adds_no_second_sample(tmp_path: Path) -> None:
    quickstart = ("standalone", "--samples", str(ROOT / "samples"), "--sample", str(ROOT / "samples/sample.jpg"))
    for options, width in (((), 800), ((), 800), (("--processing", "resize:400"), 400)):
        ended = run_command(*quickstart, "--once", "--port", str(free_port()), *options, cwd=tmp_path)

        assert ended.returncode == 0, ended.stderr
        with Image.open(tmp_path / "processed/sample.jpg") as result:
            assert result.width == width
    exported = run_command("export", "originals", cwd=tmp_path, environment={"GATEWAY_PORT": str(free_port())})

    assert len(list((tmp_path / "originals").rglob("*.jpg"))) == 1, exported.stderr


def test_a_picture_that_does_not_go_through_is_named_and_the_others_do(tmp_path: Path) -> None:
    (tmp_path / "good.jpg").write_bytes(photo_jpeg(64, 48))
    (tmp_path / "bad.jpg").write_text("no picture at all")
    # A proxy can't reach this machine, so it isn't asked.
    proxy = f"http://127.0.0.1:{free_port()}"

    ended = run_command(
        *("standalone", "--once", "--port", str(free_port()), "bad.jpg", "missing.jpg", "good.jpg"),
        cwd=tmp_path,
        environment={"HTTP_PROXY": proxy, "http_proxy": proxy, "NO_PROXY": ""},
    )

    assert ended.returncode == 1
    assert "bad.jpg: 415: The file" in ended.stderr
    assert "missing.jpg: " in ended.stderr
    assert "Traceback" not in ended.stderr
    assert (tmp_path / "processed/good.jpg").exists()


# What the standard library and PDFium's bindings look up by the platform's name has to be there before it changes.
NOT_LINUX = """
import asyncio, multiprocessing.util, os, socket, subprocess, sys, sysconfig, urllib.request, zoneinfo
import pypdfium2_raw
sysconfig.get_config_vars()
# Some builds for Linux lack these two already.
vars(os).pop("memfd_create", None)
vars(socket).pop("TCP_NOTSENT_LOWAT", None)
del os.sched_getaffinity, os.posix_fallocate
if hasattr(os, "process_cpu_count"):  # as Python defines it without sched_getaffinity
    os.process_cpu_count = os.cpu_count
sys.platform = "darwin"
"""


def test_it_does_without_what_only_linux_has(tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(NOT_LINUX)
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(64, 48))

    ended = run(
        PROGRAM, "standalone", "--once", "--port", str(free_port()), "cat.jpg", cwd=tmp_path, PYTHONPATH=str(tmp_path)
    )

    # on a busy machine it says that it waits
    assert (ended.returncode, [line for line in ended.stderr.splitlines() if "waiting for the result" not in line]) == (
        0,
        [],
    )
    assert (tmp_path / "processed/cat.jpg").exists()


def test_libraries_that_render_wrongly_end_it_with_a_line_that_says_so(tmp_path: Path) -> None:
    # given a Pillow whose decoders take other arguments
    (tmp_path / "sitecustomize.py").write_text("from PIL import Image\nImage._getdecoder = lambda: None\n")

    ended = run(PROGRAM, "standalone", "--port", str(free_port()), cwd=tmp_path, PYTHONPATH=str(tmp_path))

    assert ended.returncode == 2
    assert "image-processor: installation: JPEG pictures come out wrong here: TypeError: " in ended.stderr
    assert "Traceback" not in ended.stderr


def test_two_services_on_one_folder_or_one_port_are_refused(standalone_stack: Stack, tmp_path: Path) -> None:
    same_folder = run_command(
        "standalone", "--port", str(free_port()), "--data", str(standalone_stack.folder / "data"), cwd=tmp_path
    )
    same_port = run_command(
        "standalone", "--port", str(standalone_stack.port), "--data", str(tmp_path / "other"), cwd=tmp_path
    )

    assert (same_folder.returncode, same_port.returncode) == (2, 2)
    assert f"is in use by the service at {standalone_stack.url}. Use that one" in same_folder.stderr
    assert f"cannot listen on 127.0.0.1:{standalone_stack.port}" in same_port.stderr


@pytest.mark.parametrize("has_same_folder", [False, True])
def test_once_works_beside_a_service_on_its_port(standalone_stack, tmp_path, has_same_folder):
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(64, 48))
    data = standalone_stack.folder / "data" if has_same_folder else tmp_path / "data"

    ended = run_command(
        "standalone",
        "--once",
        "--data",
        str(data),
        "cat.jpg",
        cwd=tmp_path,
        environment={"GATEWAY_PORT": str(standalone_stack.port)},
    )

    assert ended.returncode == 0, ended.stderr
    assert (tmp_path / "processed/cat.jpg").exists()


def test_token_and_push_work_on_a_standalone_service(standalone_stack: Stack, tmp_path: Path) -> None:
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(640, 480))

    token = run_command("token", "--url", standalone_stack.url, cwd=tmp_path)
    pushed = run_command("push", "--url", standalone_stack.url, "cat.jpg", cwd=tmp_path)
    nobody = run_command("push", "--url", f"http://localhost:{free_port()}", "cat.jpg", cwd=tmp_path)
    not_ours = run_command("push", "--url", f"{standalone_stack.url}/docs", "cat.jpg", cwd=tmp_path)

    assert token.stdout.count(".") == 2
    assert pushed.returncode == 0, pushed.stderr
    assert (tmp_path / "processed/cat.jpg").exists()
    assert (nobody.returncode, not_ours.returncode) == (1, 1)
    assert "does not respond" in nobody.stderr
    assert not_ours.stderr.endswith("is not an image processor. Check the address and its port.\n")


def test_the_manuals_upload_comes_back_gray_and_800_pixels_wide(standalone_stack: Stack, tmp_path: Path) -> None:
    replacements = {
        "docker compose run --rm -T secrets show administrator_password": "echo password",
        "username=administrator": "username=user",
        "http://localhost:8080/": f"{standalone_stack.url}/",
        "http://localhost:3000/": f"{standalone_stack.url}/",
    }

    assert paste_upload(tmp_path, replacements, {}) == ("L", 800)


def test_the_readmes_upload_gets_the_response_that_it_shows(standalone_stack: Stack) -> None:
    readme = (ROOT / "README.md").read_text()
    [(commands, shown)] = re.findall(r"```sh\n(TOKEN=.*?)```.*?```json\n(.*?)```", readme, re.DOTALL)
    commands = commands.replace(".venv/bin/image-processor token", f"{PROGRAM} token --url http://localhost:3000")

    pasted = run("bash", "-euc", commands.replace("http://localhost:3000", standalone_stack.url), cwd=ROOT)

    image = json.loads(pasted.stdout)
    expected = json.loads(shown)
    assert image["result"]["url"].endswith(expected["result"].pop("url").partition("…")[2])
    assert image["status"] == expected["status"]
    assert image["result"].items() >= expected["result"].items()


def test_push_replaces_no_picture(standalone_stack: Stack, tmp_path: Path) -> None:
    original = photo_jpeg(64, 48)
    another = photo_jpeg(48, 64)
    (tmp_path / "a").mkdir()
    (tmp_path / "cat.jpg").write_bytes(original)
    (tmp_path / "a/cat.jpg").write_bytes(another)

    pushed = run_command(
        *(
            "push",
            "--url",
            standalone_stack.url,
            "--out",
            ".",
            "--processing",
            "resize:20x20:stretch",
            "cat.jpg",
            "a/cat.jpg",
        ),
        cwd=tmp_path,
    )

    assert pushed.returncode == 0, pushed.stderr
    assert sorted(line.split()[2] for line in pushed.stdout.splitlines()[:2]) == ["cat-2.jpg", "cat-3.jpg"]
    assert ((tmp_path / "cat.jpg").read_bytes(), (tmp_path / "a/cat.jpg").read_bytes()) == (original, another)
    for name in ("cat-2.jpg", "cat-3.jpg"):
        with Image.open(tmp_path / name) as result:
            assert result.size == (20, 20)


def test_push_says_what_is_wrong_with_a_processing(standalone_stack: Stack, tmp_path: Path) -> None:
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(64, 48))

    refused = run_command("push", "--url", standalone_stack.url, "--processing", "melt", "cat.jpg", cwd=tmp_path)

    assert refused.returncode == 2
    assert refused.stderr.startswith("image-processor: melt: ")


def test_the_standalone_mode_listens_on_loopback_only_and_refuses_production(
    standalone_stack: Stack, tmp_path: Path
) -> None:
    refused = run_command(
        "standalone", "--port", str(free_port()), cwd=tmp_path, environment={"ENVIRONMENT": "production"}
    )

    assert refused.returncode == 2
    assert refused.stderr.startswith("image-processor: ENVIRONMENT: ")
    listening = run("ss", "-Hltn", f"sport = :{standalone_stack.port}", cwd=tmp_path).stdout
    assert listening.split()[3] == f"127.0.0.1:{standalone_stack.port}"


def test_it_serves_although_its_picture_has_no_room_and_the_lines_that_it_prints_work(tmp_path: Path) -> None:
    # given room for the sample, but not for the picture that it starts with
    port = free_port()
    room_bytes = 1_000_000
    (tmp_path / "large.jpg").write_bytes(photo_jpeg(64, 48) + bytes(room_bytes))
    service = ForkedProcess(
        ["standalone", "--port", str(port), "large.jpg"], {"MAX_STORED_BYTES": str(room_bytes)}, tmp_path / "log"
    )
    try:
        wait_until(lambda: "Ctrl-C" in service.log.read_text() or not service.is_running(), "the service", 60)
        said = service.log.read_text()
        assert "more than you may store at all" in said
        assert "The service is running." in said

        # when a person pastes its lines
        commands = "\n".join(line for line in said.splitlines() if line.startswith("  "))
        pasted = run("bash", "-euo", "pipefail", "-c", commands, cwd=ROOT)
        assert pasted.returncode == 0, pasted.stderr
        picture = httpx.get(json.loads(pasted.stdout)["result"]["url"], trust_env=False)
    finally:
        service.kill()

    # then
    assert len(commands.splitlines()) == 3
    with Image.open(BytesIO(picture.content)) as result:
        assert (result.mode, result.width) == ("L", 800)


def test_token_and_push_work_on_the_real_services(services_stack: Stack, keycloak_url: str, tmp_path: Path) -> None:
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(640, 480))

    token = run_command("token", "--user", "admin-user", cwd=tmp_path)
    pushed = run_command("push", "--url", services_stack.url, "cat.jpg", cwd=tmp_path)
    wrong = run_command("token", "--user", "nobody", cwd=tmp_path)

    assert token.stdout.count(".") == 2
    assert pushed.returncode == 0, pushed.stderr
    assert (tmp_path / "processed/cat.jpg").exists()
    assert wrong.returncode == 1
    assert wrong.stderr.startswith("image-processor: No token: ")


def test_migrating_an_unreachable_database_says_why(tmp_path: Path) -> None:
    ended = run_command("migrate", environment={"POSTGRES_URL": f"postgresql://a:b@127.0.0.1:{free_port()}/c"})

    assert ended.returncode == 1
    assert "refused" in ended.stderr.lower() or "Connect call failed" in ended.stderr
    assert ended.stderr.count("\n") == 1


def test_sign_uses_the_port_of_the_running_service(standalone_stack: Stack, tmp_path: Path) -> None:
    data = str(standalone_stack.folder / "data")

    ended = run_command("sign", "--data", data, "01936c2e-0000-7000-8000-000000000000", "resize:9", cwd=tmp_path)

    assert httpx.URL(ended.stdout.strip()).port == httpx.URL(standalone_stack.url).port
