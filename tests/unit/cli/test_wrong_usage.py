"""Commands end with the exit code 2 and say what is wrong, if their words or options can't be meant."""

import httpx
import pytest

from cli.messages import WrongUsage
from cli.moving.push.command import requested_renditions
from cli.moving.push.notes import open_notes
from tests.support.running.commands import run_command


@pytest.fixture(autouse=True)
def no_service(monkeypatch, tmp_path):
    def refuse(_, request):
        pytest.fail(f"the command asked {request.url}")

    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", refuse)
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("typed", "meant"), [("server", "serve"), ("start", "standalone"), ("upload", "push"), ("swep", "sweep")]
)
def test_a_command_that_does_not_exist_leads_to_the_one_that_is_meant(typed, meant):
    ended = run_command(typed)

    assert ended.returncode == 2
    assert f"'{meant}'" in ended.stderr
    assert meant == "sweep" or "sweep" not in ended.stderr


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--rendition a=resize:9 --rendition a=resize:8", "the name a is given twice"),
        ("--rendition resize:100", "write NAME=STEPS"),
        ("--out s3://bucket/x", "export"),
    ],
)
def test_push_refuses_wrong_options(options, message):
    ended = run_command("push", "--url", "http://images.invalid", *options.split(), "cat.jpg")

    assert ended.returncode == 2
    assert message in ended.stderr
    assert "same command" not in ended.stderr


def test_push_refuses_a_mistyped_address():
    ended = run_command("push", "--url", "http://localhost:3ooo", "cat.jpg")

    assert ended.returncode == 2
    assert "as in http://localhost:3000" in ended.stderr


def test_a_rendition_without_steps_names_a_preset():
    assert requested_renditions(None, ["poster"]) == {"poster": "@poster"}


def test_push_refuses_a_file_as_the_folder_for_its_results(tmp_path):
    file = tmp_path / "file"
    file.touch()

    with pytest.raises(WrongUsage, match=f"cannot write to {file}"), open_notes(file):
        pass


@pytest.mark.parametrize("command", ["doctor --json", "sweep"])
def test_a_folder_without_data_is_refused_with_a_line(command, tmp_path):
    ended = run_command(*command.split(), "--data", str(tmp_path))

    assert (ended.returncode, ended.stdout) == (2, "")
    assert ended.stderr == f"image-processor: --data: {tmp_path} holds no data of `standalone` or `serve`\n"
    assert list(tmp_path.iterdir()) == []
