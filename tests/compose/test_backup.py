"""scripts/backup and scripts/restore, on the production stack with three workers.

TEST_PHOTO names a JPEG of your own.
"""

import os
import re
import shutil
import subprocess
from types import SimpleNamespace

import httpx
import pytest

from tests.support.deployment.docker_engine import ROOT, docker
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(1200)

PHOTO = (ROOT / os.environ.get("TEST_PHOTO", "samples/sample.jpg")).read_bytes()


def succeeds(ended):
    assert ended.returncode == 0, ended.stdout + ended.stderr


def events(stack, user, **query):
    return (
        stack.http.get("/api/v1/events", params=query, headers=user | {"Accept": "application/json"})
        .raise_for_status()
        .json()
    )


@pytest.fixture(scope="module")
def backup(stack, tmp_path_factory):
    user = stack.as_user()
    folder = tmp_path_factory.mktemp("backups") / "last night"
    position = events(stack, user)["next"]
    [image] = stack.wait_for(user, stack.upload(user, [PHOTO]))
    succeeds(stack.script("backup", folder))
    password = stack.secret("administrator_password")
    result = stack.content(user, image["id"])
    return SimpleNamespace(folder=folder, image=image, password=password, result=result, position=position)


def assert_is_back(stack, backup, later=()):
    bearer_token = stack.token("ImageProcessor", "api-gateway-client", "administrator", backup.password)
    user = {"Authorization": f"Bearer {bearer_token}"}
    assert stack.wait_for(user, [backup.image["id"]]) == [backup.image]
    assert stack.http.get(backup.image["links"]["original"], headers=user).content == PHOTO
    linked = httpx.get(backup.image["result"]["url"], timeout=30)
    assert (linked.headers["Content-Type"], linked.content) == ("image/jpeg", backup.result)
    assert len(stack.containers("worker")) == 3

    [new] = stack.wait_for(user, stack.upload(user, [PHOTO]))
    assert stack.content(user, new["id"]) == backup.result

    # A reader of events goes on from its old position.
    def told():
        return [event["data"]["id"] for event in events(stack, user, after=backup.position)["items"]]

    expected = [backup.image["id"], *later, new["id"]]
    wait_until(lambda: told()[-len(expected) :] == expected, "the events from before and after")


def test_only_its_owner_can_read_a_backup(backup):
    assert not [path for path in [backup.folder, *backup.folder.iterdir()] if path.stat().st_mode & 0o077]


def test_the_manuals_nightly_backup_keeps_seven_and_removes_only_after_a_success(stack, tmp_path):
    [line] = re.findall(r"^17 3 \* \* \* root (.*)", (ROOT / "docs/operations/backup.md").read_text(), re.MULTILINE)
    command = line.replace("/srv/image-processor", str(ROOT)).replace("/mnt/backups", str(tmp_path)).replace(r"\%", "%")

    def night(*earlier):
        for name in earlier:
            (tmp_path / name).mkdir()
            (tmp_path / name / "contents").touch()
        return subprocess.run(
            ["sh", "-c", command], env=os.environ | stack.environment, capture_output=True, text=True, timeout=800
        )

    earlier = [*(f"2020-01-0{day}" for day in range(1, 9)), "postgres-17"]
    succeeds(night(*earlier))
    [today] = [each.parent.name for each in tmp_path.glob("*/secrets.tar")]
    assert {each.name for each in tmp_path.iterdir()} == {today, *earlier[2:]}

    assert "is not empty" in night("2019-01-01").stderr
    assert (tmp_path / "2019-01-01").exists()


def test_nothing_is_overwritten_by_mistake(stack, backup, tmp_path):
    running = stack.containers("gateway")
    damaged = shutil.copytree(backup.folder, tmp_path / "damaged")
    (damaged / "keycloak.dump").write_bytes(b"PGDMP")

    for command, said in [
        (("backup", backup.folder), "is not empty"),
        (("restore", backup.folder), "add --replace"),
        (("restore", "--replace", tmp_path), "not a finished backup"),
        (("restore", damaged, "--replace"), "damaged or incomplete"),
    ]:
        ended = stack.script(*command)
        assert (ended.returncode, said in ended.stderr) == (1, True), ended.stderr
    assert stack.containers("gateway") == running


def test_after_everything_is_lost_the_login_bytes_and_links_are_the_same(stack, backup):
    stack.compose("down", "--volumes")
    stack.env_file.unlink()

    succeeds(stack.script("restore", backup.folder))

    assert_is_back(stack, backup)


def sql(stack, statement):
    return stack.compose(
        "exec", "-T", "postgres", "psql", "-U", "postgres", "-d", "image_processor", "-Atc", statement
    ).strip()


def test_it_moves_to_postgresql_18_and_keeps_the_old_volume(stack, backup, tmp_path):
    told = [event["data"]["id"] for event in events(stack, stack.as_user(), after=backup.position)["items"]]
    stack.compose("stop")
    stack.up("postgres", "minio")
    # The new server lacks this role, as after a change of accounts.
    sql(stack, "CREATE ROLE former; GRANT SELECT ON images TO former")
    images = sql(stack, "SELECT count(*) FROM images")
    succeeds(stack.script("backup", tmp_path))
    stack.files.append("compose/postgres-18.yml")
    stack.environment["COMPOSE_FILE"] = ":".join(stack.files)
    try:
        succeeds(stack.script("restore", tmp_path))

        assert sql(stack, "SHOW server_version").startswith("18.")
        assert_is_back(stack, backup, later=told[told.index(backup.image["id"]) + 1 :])
        assert "add --replace" in stack.script("restore", tmp_path).stderr
    finally:
        stack.compose("down")
        stack.files.pop()
        del stack.environment["COMPOSE_FILE"]
        docker("volume", "rm", "--force", f"{stack.project}_postgres-18")
        stack.up()
        stack.compose("run", "--rm", "-T", "worker", "claim-bucket")
    findings = stack.compose("exec", "-T", "worker", "image-processor", "doctor", "--json")
    assert "the store belongs to this database" in findings
    assert sql(stack, "SELECT count(*) FROM images") == images
    assert stack.secret("administrator_password") == backup.password
    assert stack.content(stack.as_user(), backup.image["id"]) == backup.result
