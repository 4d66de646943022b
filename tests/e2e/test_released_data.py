"""Today's programs open what each release wrote, and respond as it did.

See tests/data/released/README.md.
"""

import asyncio
import hashlib
import io
import json
import sqlite3
import zlib
from contextlib import ExitStack, closing

import pytest
from PIL import Image

from tests.support.polling import wait_until
from tests.support.released.archives import restored, unpack
from tests.support.released.record import ENVIRONMENT, PHOTO, RECORDS, library_of, response_of
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedStack
from tests.support.servers.databases import execute

# These releases stored a source's pictures with the quality 85, which was their default.
WITH_QUALITY_85 = {"501dec95", "6786d11c"}
# These stored them as rows of `images`, which the migration evicts. The sizes in pixels are those of the rows.
MADE_AGAIN = {
    "5206dc02": {"/s/photos/pets/cat.jpg?w=40": (40, 23)},
    "998a3b2e": {"/s/photos/pets/cat.jpg?w=40": (40, 23), "/s/photos/pets/cat.jpg?w=20&fm=webp": (20, 11)},
}
WITH_EXPORT = ["8243ece6", "6aba5ca1", "dc1a941c", "3cfb9020", "56e013d7", "8840eb10", "a963e365", "2093eca7"]
ARCHIVES = sorted(RECORDS.glob("*/*.tar.xz"))


def cut_to(today, released):
    """Returns today's response without the fields that were added since."""
    if isinstance(today, list) and isinstance(released, list) and len(today) == len(released):
        return [cut_to(*pair) for pair in zip(today, released, strict=True)]
    if isinstance(today, dict) and isinstance(released, dict):
        return {name: cut_to(today[name], value) for name, value in released.items() if name in today}
    return today


def renew_tickets(folder, services):
    change_rows(folder, services, "UPDATE tickets SET expires_at = '2999-01-01 00:00:00.000000'")


def move_origin(folder, services):
    """A copy's validator begins with a checksum of its file's absolute path.

    A copy of another origin is never shown.
    """
    checksum = f"{zlib.crc32(f'{folder}/origin/pets/cat.jpg'.encode()):08x}"
    moved = f"'{checksum}' || substr(copy_validator, 9)"
    # a number
    change_rows(folder, services, f"UPDATE images SET copy_validator = {moved} WHERE copy_validator IS NOT NULL")  # noqa: S608


def change_rows(folder, services, statement):
    if services:
        asyncio.run(execute(services["POSTGRES_URL"], statement))
    else:
        with closing(sqlite3.connect(folder / "data/images.db")) as database, database:
            database.execute(statement)


def push_again(stack, notes):
    with closing(sqlite3.connect(notes)) as database, database:  # they name the picture by its absolute path
        database.execute("UPDATE results SET source = ?", (str(stack.folder / "cat.jpg"),))
    ended = run_command("push", "cat.jpg", "--url", stack.url, "--out", "pushed", "--json", cwd=stack.folder)
    return json.loads(ended.stdout.splitlines()[0])["status"]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: f"{path.parent.name}-{path.name}")
def test_the_data_of_a_release_opens_whole(archive, settings, keycloak_url, tmp_path):
    """The owners are Keycloak's demo users."""
    seen = unpack(archive, tmp_path)
    is_one_process = (tmp_path / "data").exists()
    with ExitStack() as cleanup:
        services = {} if is_one_process else restored(tmp_path, settings, cleanup)
        if ticket := seen.get("ticket"):
            renew_tickets(tmp_path, services)
        if (tmp_path / "origin").exists():
            move_origin(tmp_path, services)
        stack = cleanup.enter_context(
            closing(ForkedStack(tmp_path, ENVIRONMENT | services, None if is_one_process else settings.issuer))
        )
        stack.start()
        user = stack.as_user()

        quality = "&q=85" if archive.parent.name in WITH_QUALITY_85 else ""
        made_again = MADE_AGAIN.get(archive.parent.name, {})
        kept = {path: answer for path, answer in seen["answers"].items() if path not in made_again}
        responses = {path: response_of(stack, user, path + quality * path.startswith("/s/")) for path in kept}
        assert cut_to(responses, kept) == kept
        for path, size in made_again.items():
            picture = Image.open(io.BytesIO(stack.http.get(path).content))
            assert (picture.get_format_mimetype(), picture.size) == (seen["answers"][path][0], size)
        made = [json.loads(line)["image_id"] for line in stack.log().splitlines() if '"image completed"' in line]
        assert set(made) <= {seen["unfinished"]}, "a stored size wasn't found, and was made again"

        finished = stack.final(user, seen["unfinished"])
        assert (finished["result"]["width"], finished["key"]) == (30, seen.get("wanted_key"))
        assert stack.final(user, stack.upload(user, PHOTO).json()["id"])["status"] == "completed"
        if remade := seen.get("remade"):
            wait_until(lambda: stack.final(user, remade)["result"]["width"] == 30, "the waiting remake", 60)
        if quota := seen.get("quota"):
            assert stack.http.get("/api/v1/usage", headers=user).json()["max_stored_bytes"] == quota
        if ticket:
            assert [stack.http.post(ticket, files={"file": PHOTO}).status_code for _ in range(2)] == [202, 410]
        if (notes := tmp_path / "pushed/.image-processor/notes.db").exists():
            assert push_again(stack, notes) == "done-before"


def run_on_export(command, stack, export):
    ended = run_command(command, export.name, "--url", stack.url, cwd=export.parent)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def pictures_in(export):
    files = (path for path in export.rglob("*") if path.is_file() and path.suffix != ".jsonl")
    return {str(file.relative_to(export)): hashlib.sha256(file.read_bytes()).hexdigest() for file in files}


@pytest.mark.parametrize("release", WITH_EXPORT)
def test_the_export_of_a_release_is_imported_exactly(release, tmp_path):
    images = unpack(RECORDS / release / "embedded.tar.xz", tmp_path / "release")["exported"]
    with closing(ForkedStack(tmp_path, ENVIRONMENT, None)) as stack:
        stack.start()
        for outcome in ("imported", "there already"):
            assert f"{len(images)} {outcome}" in run_on_export("import", stack, tmp_path / "release/exported")
            assert library_of(stack, stack.as_user()) == images


@pytest.mark.parametrize("release", WITH_EXPORT)
def test_the_export_of_a_release_is_continued(release, tmp_path):
    """The unfinished image takes the key of an exported one, whose file must move aside."""
    seen = unpack(RECORDS / release / "embedded.tar.xz", tmp_path)
    export = tmp_path / "exported"
    before = pictures_in(export)
    key = seen["wanted_key"]
    lines = (export / "image-processor-export.jsonl").read_text(encoding="utf-8").splitlines()
    [old] = [line for line in map(json.loads, lines) if line["key"] == key]
    with closing(ForkedStack(tmp_path, ENVIRONMENT, None)) as stack:
        stack.start()
        new = stack.final(stack.as_user(), seen["unfinished"])

        assert f"1 copied, {len(before) - 1} there already" in run_on_export("export", stack, export)
        assert pictures_in(export) == before | {key: new["sha256"], f"{old['id']}/{old['filename']}": before[key]}
