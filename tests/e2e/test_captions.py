"""What files say about themselves, on the running service: the ways in, who sees it, and `read-embedded`."""

import asyncio
import json
import sqlite3
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import asyncpg
import pytest

from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.files.credited_files import exif, saved, xmp
from tests.support.polling import wait_until
from tests.support.repeats import repeats
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedServer

IMAGES = "/api/v1/images"
FILES = Path(__file__).parents[1] / "data" / "captions"


def captioned(caption):
    return saved("JPEG", xmp=xmp(f"<d:description>{caption}</d:description>"))


def found(stack, user, **query):
    return stack.http.get(IMAGES, headers=user, params=query).raise_for_status().json()["items"]


def facts_when_read(stack, user, image_id):
    def image_if_read():
        image = stack.http.get(f"{IMAGES}/{image_id}", headers=user).json()
        return image if image["embedded"] is not None else None

    return wait_until(image_if_read, "the file to be read", 60)["embedded"]


def test_a_completed_upload_has_its_facts(stack):
    user = stack.as_user()

    sent = stack.upload(user, (FILES / "latin1.jpg").read_bytes(), tag=(tag := uuid4().hex)).json()
    image = stack.final(user, sent["id"])

    assert image["embedded"] == {
        "title": "Café",
        "caption": "Müller säuft “Öl”",
        "keywords": ["Bär", "Größe"],
        "creator": "René",
        "credit": "Agência",
        "copyright": "© René",
        "taken_at": "1999-12-31T23:59:58-05:00",
    }
    assert "secret" not in json.dumps(image)
    assert [each["id"] for each in found(stack, user, q="rene grosse", tag=tag, taken_until="1999-12-31")] == [
        image["id"]
    ]
    assert stack.upload(user, saved("JPEG"), processing="none").json()["embedded"] == {}


@pytest.mark.slow
def test_files_that_nothing_renders_are_read_too(stack):
    user = stack.as_user()
    key = uuid4().hex
    direct = stack.http.post(UPLOADS, headers=user, json=announcement(captioned("direct"), processing="none")).json()
    stack.http.request(**direct["upload"], content=captioned("direct")).raise_for_status()

    images = {
        "direct": stack.http.post(f"{UPLOADS}/{direct['id']}/complete", headers=user).json(),
        "first": stack.upload(user, captioned("first"), processing="none", key=key).json(),
        "second": stack.upload(user, captioned("second"), processing="none", key=key, replace="true").json(),
    }

    for caption, image in images.items():
        assert facts_when_read(stack, user, image["id"]) == {"caption": caption}


@pytest.mark.slow
def test_only_the_owner_sees_what_a_visitor_has_sent(stack):
    user = stack.as_user()
    word = uuid4().hex
    url = stack.http.post("/api/v1/tickets", headers=user).json()["url"]

    response = stack.http.post(url, files={"file": captioned(word)}, headers={"Prefer": "wait=30"})

    image = response.json()
    assert image["status"] == "completed"
    assert word not in response.text + stack.http.get(f"{url}/images/{image['id']}").raise_for_status().text
    assert word.encode() not in stack.http.get(f"/i/{image['result']['url'].partition('/i/')[2]}").content
    assert [each["embedded"] for each in found(stack, user, q=word)] == [{"caption": word}]
    assert found(stack, stack.as_user("other"), q=word) == []


@pytest.mark.slow
def test_a_copy_gets_them_with_its_first_picture_and_its_path_shows_none(tmp_path):
    origin = tmp_path / "photos"
    origin.mkdir()
    (origin / "a.jpg").write_bytes(captioned("harbour"))
    with closing(ForkedServer(tmp_path, {})) as server:
        command = server.command()
        server.command = lambda: [*command, "--public-source", f"photos={origin}"]
        server.start_gateway()
        admin = server.as_user("admin-user")

        server.http.get("/s/photos/a.jpg?w=10").raise_for_status()

        [copy] = wait_until(lambda: found(server, admin, q="harbour"), "the copy's caption", 60)
        assert (copy["is_copy"], copy["embedded"]) == (True, {"caption": "harbour"})
        for query in ("fm=json", "w=10", "w=11", ""):
            assert b"harbour" not in server.http.get(f"/s/photos/a.jpg?{query}").raise_for_status().content


@pytest.mark.slow
def test_a_position_is_read_only_with_the_setting_and_goes_with_the_original(tmp_path):
    photo = saved("JPEG", exif=exif({0x8825: {1: "S", 2: (33.0, 30.0, 0.0), 3: "E", 4: (151.0, 15.0, 0.0)}}))
    placed = {"position": {"latitude": -33.5, "longitude": 151.25}}
    with closing(ForkedServer(tmp_path, {})) as server:
        server.start_gateway()
        user = server.as_user()
        earlier = server.final(user, server.upload(user, photo).json()["id"])
        assert earlier["embedded"] == {}

        def read_embedded():
            environment = server.environment | {"READ_POSITION": "true"}
            return run_command("read-embedded", "--data", str(tmp_path / "data"), environment=environment, cwd=tmp_path)

        assert "the workers lack READ_POSITION=true" in read_embedded().stdout

    with closing(ForkedServer(tmp_path, {"READ_POSITION": "true"})) as server:
        server.start_gateway()
        address = f"{IMAGES}/{earlier['id']}"
        etag = server.http.get(address, headers=user).headers["ETag"]
        assert server.final(user, server.upload(user, photo).json()["id"])["embedded"] == placed

        assert read_embedded().stdout == "1 file read, 1 read before, 0 skipped, 0 failed.\n"
        assert server.http.get(address, headers=user | {"If-None-Match": etag}).json()["embedded"] == placed
        assert server.http.delete(f"{address}/original", headers=user).json()["embedded"] == {}
        assert read_embedded().stdout == "0 files read, 2 read before, 0 skipped, 0 failed.\n"


def forget_facts(stack):
    """Leaves the rows as earlier releases have written them: unread in the trash, and else with other facts."""
    statement = "UPDATE images SET read_thoroughness = NULL, embedded = CASE WHEN trashed_at IS NULL THEN 'old' END"
    if stack.is_one_process:
        with closing(sqlite3.connect(stack.folder / "data/images.db", isolation_level=None)) as database:
            database.execute(statement)
        return

    async def run():
        database = await asyncpg.connect(stack.environment["POSTGRES_URL"])
        await database.execute(statement)
        await database.close()

    asyncio.run(run())


@pytest.mark.slow
@pytest.mark.parametrize("own_stack", ["serve", *repeats("services")], indirect=True)
def test_the_command_reads_stored_images_and_names_a_lost_file(own_stack):
    stack = own_stack
    user = stack.as_user()
    ids = [stack.final(user, stack.upload(user, captioned(f"photo-{n}")).json()["id"])["id"] for n in range(3)]
    stack.upload(user, saved("BMP"), processing="none")
    stack.http.patch(f"{IMAGES}/{ids[1]}", headers=user, json={"trashed": True}).raise_for_status()
    forget_facts(stack)
    assert found(stack, user, q="photo-") == []

    def read_embedded():
        data = ["--data", str(stack.folder / "data")] if stack.is_one_process else []
        return run_command("read-embedded", *data, environment=stack.environment, cwd=stack.folder)

    if stack.is_one_process:
        original = stack.folder / "data/blobs/raw-images" / ids[2]
        original.rename(stack.folder / "aside")
        failed = read_embedded()
        assert (failed.returncode, f"{ids[2]} (owner" in failed.stdout) == (1, True), failed
        assert "3 files read, 0 read before, 0 skipped, 1 failed." in failed.stdout
        assert [each["id"] for each in found(stack, user, q="old")] == [ids[2]]
        (stack.folder / "aside").rename(original)

    assert read_embedded().returncode == 0
    assert [each["id"] for each in found(stack, user, q="photo-")] == [ids[2], ids[0]]
    assert [each["id"] for each in found(stack, user, q="photo-", trashed=True)] == [ids[1]]
    assert read_embedded().stdout == "0 files read, 4 read before, 0 skipped, 0 failed.\n"
