"""`image-processor push` with folders: what it writes, how it goes on, what it says."""

import json
import os
import shutil
import signal
import sqlite3
import threading
from contextlib import closing
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from PIL import Image

from cli.one_process.settings import service_using
from tests.e2e.conftest import on_one_stack
from tests.support.files.pictures import photo_jpeg, photo_png
from tests.support.polling import wait_until
from tests.support.repeats import repeats
from tests.support.running.commands import Ended, run_command
from tests.support.running.held_push import GO, LAST, held_push
from tests.support.running.stack import Stack, free_port

pytestmark = pytest.mark.slow


@pytest.fixture(params=["serve", *repeats("services")])
def stack(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Stack:
    """Not through nginx: each of these tests starts programs, and test_client.py sends the same requests."""
    running = request.getfixturevalue(f"{request.param}_stack")
    if request.param == "serve":
        monkeypatch.setenv("IMAGE_PROCESSOR_KEY", running.token())
    return running


def push(stack: Stack, folder: Path, *options: str) -> Ended:
    return run_command("push", "--url", stack.url, "--out", "out", *options, cwd=folder)


def uploads(stack: Stack) -> int:
    """How many images there are."""
    usage = stack.http.get("/api/v1/usage", headers=stack.as_user())
    return int(usage.json()["images"])


def files(folder: Path) -> list[str]:
    return sorted(
        str(path.relative_to(folder))
        for path in folder.rglob("*")
        if path.is_file() and ".image-processor" not in path.parts
    )


def write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def write_photos(folder: Path, count: int) -> None:
    """One of them is the picture that `held_push` holds back."""
    for number, name in enumerate([*(f"{number}.jpg" for number in range(count - 1)), LAST]):
        write(folder / "photos" / name, photo_jpeg(64, 48, seed=number))


def test_a_folder_becomes_one_folder_for_each_rendition(stack: Stack, tmp_path: Path) -> None:
    # given
    write(tmp_path / "photos/a b/Öl\n.jpg", photo_jpeg(64, 48))
    write(tmp_path / "photos/cat.png", photo_png(64, 48))
    write(tmp_path / "photos/cat.jpg", photo_jpeg(64, 48))
    write(tmp_path / "photos/notes.txt", b"no picture")
    write(tmp_path / "photos/bad.jpg", photo_jpeg(640, 480)[:9000])
    write(tmp_path / "photos/empty.jpg", b"")

    # when
    ended = push(stack, tmp_path, "--rendition", "web=resize:32|format:webp", "--rendition", "tiny=resize:8", "photos")

    # then
    assert ended.returncode == 1, ended.stderr
    web = ["web/a b/Öl\n.webp", "web/cat-2.webp", "web/cat.webp"]
    assert files(tmp_path / "out") == ["tiny/a b/Öl\n.jpg", "tiny/cat.jpg", "tiny/cat.png", *web]
    with Image.open(tmp_path / "out/tiny/cat.png") as tiny, Image.open(tmp_path / "out/web/cat.webp") as larger:
        assert (tiny.size, larger.size) == ((8, 6), (32, 24))
    assert "photos/bad.jpg: corrupt-image: The file is damaged" in ended.stderr
    assert "photos/empty.jpg: 4" in ended.stderr
    assert "; 1 file without a picture skipped; 2 failed." in ended.stdout


@on_one_stack
def test_only_what_is_new_or_changed_is_sent(stack: Stack, tmp_path: Path) -> None:
    # given
    for number in range(3):
        write(tmp_path / f"photos/{number}.jpg", photo_jpeg(64, 48, seed=number))
    assert push(stack, tmp_path, "photos").returncode == 0
    before = uploads(stack)

    # when one is changed, one result is gone, and one is as it was
    write(tmp_path / "photos/0.jpg", photo_jpeg(48, 64))
    (tmp_path / "out/1.jpg").unlink()
    ended = push(stack, tmp_path, "photos", "--json")

    # then
    lines = [json.loads(line) for line in ended.stdout.splitlines()]
    assert {line["file"]: line["status"] for line in lines[:-1]} == {
        "photos/0.jpg": "done",
        "photos/1.jpg": "done",
        "photos/2.jpg": "done-before",
    }
    assert (lines[-1]["done"], lines[-1]["done_before"]) == (2, 1)
    assert uploads(stack) == before + 2
    with Image.open(tmp_path / "out/0.jpg") as changed:
        assert changed.height > changed.width

    # and other steps are carried out, in place of the earlier ones
    assert push(stack, tmp_path, "photos", "--processing", "resize:10").returncode == 0
    assert files(tmp_path / "out") == ["0.jpg", "1.jpg", "2.jpg"]
    assert uploads(stack) == before + 5


def test_a_damaged_file_is_sent_once_and_reported_each_time(standalone_stack: Stack, tmp_path: Path) -> None:
    # given
    write(tmp_path / "bad.jpg", photo_jpeg(640, 480)[:9000])
    first = push(standalone_stack, tmp_path, "bad.jpg")
    before = uploads(standalone_stack)

    # when
    second = push(standalone_stack, tmp_path, "bad.jpg")

    # then
    assert (second.returncode, second.stderr) == (1, first.stderr)
    assert uploads(standalone_stack) == before

    # unless the user insists
    assert push(standalone_stack, tmp_path, "bad.jpg", "--again").returncode == 1
    assert uploads(standalone_stack) == before + 1


def test_a_file_that_fails_is_stored_once_and_tried_again(standalone_stack, tmp_path):
    # given a text that no font can draw
    write(tmp_path / "no-font.jpg", photo_jpeg(67, 43))
    options = ["no-font.jpg", "--processing", "text:\U0010fffd"]
    user = standalone_stack.as_user()

    def stored():
        return standalone_stack.http.get("/api/v1/images?name=no-font.jpg", headers=user).json()["items"]

    first = push(standalone_stack, tmp_path, *options)
    assert "missing-font" in first.stderr
    [before] = stored()

    # when
    second = push(standalone_stack, tmp_path, *options)

    # then
    assert (second.returncode, second.stderr) == (1, first.stderr)
    [after] = stored()
    assert after["id"] == before["id"]
    assert after["updated_at"] > before["updated_at"]

    # and a new image takes the place of one in the trash only if the user asks for it
    standalone_stack.http.patch(after["links"]["self"], headers=user, json={"trashed": True}).raise_for_status()
    assert "skipped" in push(standalone_stack, tmp_path, *options).stderr
    assert stored() == []
    assert push(standalone_stack, tmp_path, *options, "--include-closed").stderr == first.stderr
    [new] = stored()
    assert new["id"] != before["id"]


@on_one_stack
def test_originals_stay_as_they_are(stack: Stack, tmp_path: Path) -> None:
    original = photo_jpeg(64, 48)
    write(tmp_path / "cat.jpg", original)

    for _ in range(2):
        ended = run_command("push", "--url", stack.url, "--out", ".", "--processing", "resize:10", ".", cwd=tmp_path)
        assert ended.returncode == 0, ended.stderr

    assert files(tmp_path) == ["cat-2.jpg", "cat.jpg"]
    assert (tmp_path / "cat.jpg").read_bytes() == original


@on_one_stack
def test_it_goes_on_after_a_kill_and_sends_nothing_twice(stack: Stack, tmp_path: Path) -> None:
    # given more than it sends at once, after the first results
    write_photos(tmp_path, 32)
    before = uploads(stack)

    # when
    with held_push(tmp_path, "--url", stack.url, "--out", "out", "photos") as first:
        wait_until(lambda: len(files(tmp_path / "out")) > 10, "some results", 90)
        first.kill()
    there = files(tmp_path / "out")
    assert len(there) < 32
    ended = push(stack, tmp_path, "photos", "--json")

    # then
    assert ended.returncode == 0, ended.stderr
    assert json.loads(ended.stdout.splitlines()[-1])["done_before"] >= len(there) - 1
    assert len(files(tmp_path / "out")) == 32
    assert uploads(stack) == before + 32


def test_ctrl_c_ends_it_with_130(serve_stack: Stack, tmp_path: Path) -> None:
    write_photos(tmp_path, 32)
    # An account of its own, because uploads may still arrive while the next test counts images.
    environment = {"IMAGE_PROCESSOR_KEY": serve_stack.token("interrupted")}

    with held_push(tmp_path, "--url", serve_stack.url, "photos", environment=environment) as pushing:
        wait_until(lambda: files(tmp_path / "processed"), "a result", 90)
        pushing.send(signal.SIGINT)

        assert pushing.wait() == 130
    assert (tmp_path / "log").read_text().endswith("Stopped. Run the same command again to go on.\n")


def test_it_needs_no_service(tmp_path: Path) -> None:
    write(tmp_path / "photos/cat.jpg", photo_jpeg(64, 48))
    port = free_port()

    ended = run_command("push", "photos", "--json", cwd=tmp_path, environment={"GATEWAY_PORT": str(port)})

    assert ended.returncode == 0, ended.stderr
    assert json.loads(ended.stdout.splitlines()[0])["links"] == {"default": None}
    assert ended.stderr.startswith("No service responds at http://localhost:")
    assert files(tmp_path / "processed") == ["cat.jpg"]


def test_another_program_on_the_usual_port_is_left_alone(tmp_path: Path) -> None:
    write(tmp_path / "cat.jpg", photo_jpeg(64, 48))

    with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as other:
        threading.Thread(target=other.serve_forever).start()
        ended = run_command("push", "cat.jpg", cwd=tmp_path, environment={"GATEWAY_PORT": str(other.server_port)})
        other.shutdown()

    assert ended.returncode == 0, ended.stderr
    assert files(tmp_path / "processed") == ["cat.jpg"]


def test_two_that_need_a_service_of_their_own_run_one_after_the_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given that the first can end only when the second has looked
    def look(data: Path) -> str | None:
        found = service_using(data)
        (tmp_path / GO).touch()
        return found

    monkeypatch.setattr("cli.api.session.service_using", look)
    write_photos(tmp_path, 3)
    environment = {"GATEWAY_PORT": str(free_port())}
    with held_push(tmp_path, "photos", environment=environment) as first:
        wait_until(lambda: files(tmp_path / "processed"), "a result", 90)

        # when
        second = run_command("push", "--out", "more", "photos/1.jpg", cwd=tmp_path, environment=environment)

        # then
        assert (first.wait(), second.returncode) == (0, 0)
    assert second.stderr.startswith("Another process is using data. Waiting until it has ended")
    assert files(tmp_path / "more") == ["1.jpg"]


@pytest.mark.parametrize("stack", ["standalone"], indirect=True)
def test_it_finds_the_service_that_uses_the_same_data(stack: Stack, tmp_path: Path) -> None:
    # Found by its name, because uploads of a push that another test has interrupted may still arrive.
    write(tmp_path / "same-data.jpg", photo_jpeg(64, 48))
    environment = {"GATEWAY_PORT": str(free_port()), "DATA_DIR": str(stack.folder / "data")}

    ended = run_command("push", "same-data.jpg", cwd=tmp_path, environment=environment)

    assert (ended.returncode, ended.stderr) == (0, "")
    assert len(stack.http.get("/api/v1/images?name=same-data.jpg", headers=stack.as_user()).json()["items"]) == 1


@pytest.mark.parametrize("stack", ["serve"], indirect=True)
def test_two_at_once_do_not_write_to_one_folder(stack: Stack, tmp_path: Path) -> None:
    write_photos(tmp_path, 2)

    with held_push(tmp_path, "--url", stack.url, "photos") as first:
        wait_until(lambda: files(tmp_path / "processed"), "a result", 90)
        second = run_command("push", "--url", stack.url, "photos", cwd=tmp_path)
        assert first.is_running()

    assert second.returncode == 2
    assert "another push is writing to processed; wait until it has ended" in second.stderr


@on_one_stack
def test_an_unreadable_file_is_named(stack: Stack, tmp_path: Path) -> None:
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos/gone.jpg").symlink_to("nowhere")
    write(tmp_path / "photos" / os.fsdecode(b"\xff.jpg"), photo_jpeg(64, 48))

    ended = push(stack, tmp_path, "photos")

    assert ended.returncode == 1
    assert "photos/gone.jpg: No such file or directory" in ended.stderr
    assert len(files(tmp_path / "out")) == 1


def test_a_file_that_push_did_not_write_is_never_replaced(standalone_stack: Stack, tmp_path: Path) -> None:
    write(tmp_path / "cat.jpg", photo_jpeg(64, 48))
    write(tmp_path / "out/cat.jpg", b"another cat")

    push(standalone_stack, tmp_path, "cat.jpg")

    assert (tmp_path / "out/cat.jpg").read_bytes() == b"another cat"
    assert files(tmp_path / "out") == ["cat-2.jpg", "cat.jpg"]


def test_another_path_to_the_same_folder_sends_nothing_again(standalone_stack: Stack, tmp_path: Path) -> None:
    write(tmp_path / "photos/cat.jpg", photo_jpeg(64, 48))

    for folder in ("photos", "out/../photos"):
        assert push(standalone_stack, tmp_path, folder).returncode == 0

    assert files(tmp_path / "out") == ["cat.jpg"]


def test_json_has_ids_and_links_and_tags_reach_what_was_sent_before(standalone_stack, tmp_path):
    for name in ("cat.jpg", "@eaDir/cat.jpg", "#recycle/a.jpg", "$Recycle.Bin/a.jpg", "a/drafts/a.jpg", "scan.TIF"):
        write(tmp_path / "in" / name, photo_jpeg(64, 48))
    options = ["in", "--json", "--exclude", "drafts/", "--exclude", "*.tif", "--tag"]

    first, second = (json.loads(push(standalone_stack, tmp_path, *options, tag).stdout.splitlines()[0]) for tag in "Ab")

    assert files(tmp_path / "out") == ["cat.jpg"]
    assert (second["status"], second["id"], second["links"]) == ("done-before", first["id"], first["links"])
    assert standalone_stack.http.get(first["links"]["default"]).content == (tmp_path / "out/cat.jpg").read_bytes()
    assert standalone_stack.final(standalone_stack.as_user(), first["id"])["tags"] == ["a", "b"]


@pytest.mark.parametrize("change", ["renamed", "edited", "copied", "released notes"])
def test_a_moved_folder_keeps_one_result_for_each_picture(standalone_stack, tmp_path, change):
    write(tmp_path / "old/in/a.jpg", photo_jpeg(64, 48))
    push(standalone_stack, tmp_path / "old", "in")
    (shutil.copytree if change == "copied" else shutil.move)(tmp_path / "old", tmp_path / "new")
    if change == "edited":
        write(tmp_path / "new/in/a.jpg", photo_jpeg(48, 64))
    if change == "released notes":
        file = (tmp_path / "new/in/a.jpg").stat()
        notes = tmp_path / "new/out/.image-processor/notes.db"
        notes.unlink()
        with closing(sqlite3.connect(notes, isolation_level=None)) as released:
            released.execute(
                "CREATE TABLE results (target TEXT PRIMARY KEY COLLATE NOCASE, source TEXT, name TEXT, version TEXT)"
            )
            row = str(tmp_path / "old/in/a.jpg"), f"{file.st_size}\n{file.st_mtime_ns}\n'a.jpg'\n"
            released.execute("INSERT INTO results VALUES ('a.jpg', ?, 'default', ?)", row)

    ended = push(standalone_stack, tmp_path / "new", "in")

    assert (ended.returncode, files(tmp_path / "new/out")) == (0, ["a.jpg"])
    assert ("there already" in ended.stdout) == (change != "edited")


def test_a_namesake_from_another_card_replaces_no_result(standalone_stack, tmp_path):
    for card in "12":
        write(tmp_path / card / "a.jpg", photo_jpeg(64, 48, seed=int(card)))
        push(standalone_stack, tmp_path, card)
        shutil.rmtree(tmp_path / card)

    assert files(tmp_path / "out") == ["a-2.jpg", "a.jpg"]


@pytest.mark.parametrize("given", [["in"], ["in/1.HEIC", "in/1.JPG", "in/2.JPG", "in/2.HEIC"]])
def test_the_jpeg_of_a_pair_gets_the_plain_name_whichever_is_slower(standalone_stack, tmp_path, given):
    # Only the names count for the rule.
    for name, side in {"1.HEIC": 8, "1.JPG": 1500, "2.HEIC": 1500, "2.JPG": 8}.items():
        write(tmp_path / "in" / name, photo_jpeg(side, side))

    push(standalone_stack, tmp_path, "--processing", "blur:2", *given)

    assert files(tmp_path / "out") == ["1-2.jpg", "1.JPG", "2-2.jpg", "2.JPG"]


@pytest.mark.parametrize("stack", ["standalone"], indirect=True)
def test_other_steps_keep_a_result_that_was_edited(stack, tmp_path):
    (tmp_path / "cat.jpg").write_bytes(photo_jpeg(64, 48))
    for width in (10, 20, 30):
        ended = run_command(
            "push",
            "--url",
            stack.url.removeprefix("http://"),
            "--processing",
            f"resize:{width}",
            "cat.jpg",
            cwd=tmp_path,
        )
        assert ended.returncode == 0, ended.stderr
        if width == 10:
            (tmp_path / "processed/cat.jpg").write_bytes(b"edited")
    assert (tmp_path / "processed/cat.jpg").read_bytes() == b"edited"
    assert {path.name for path in tmp_path.glob("processed/*.jpg")} == {"cat.jpg", "cat-2.jpg"}


@pytest.mark.parametrize("stack", ["standalone"], indirect=True)
def test_token_finds_the_service_that_push_finds(stack, tmp_path):
    environment = {"GATEWAY_PORT": str(free_port()), "DATA_DIR": str(stack.folder / "data")}
    token = run_command("token", environment=environment, cwd=tmp_path).stdout.strip()
    assert stack.http.get("/api/v1/images", headers={"Authorization": f"Bearer {token}"}).status_code == 200
    wrong = run_command("token", "--user", "nobody", "--url", stack.url.removeprefix("http://"), cwd=tmp_path)
    assert f"(asked {stack.url}); check --user" in wrong.stderr
    assert (
        "check --client-id" in run_command("token", "--client-id", "unknown", "--url", stack.url, cwd=tmp_path).stderr
    )
