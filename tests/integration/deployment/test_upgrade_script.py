"""The order of scripts/upgrade.

A stand-in for Docker notes the commands. It keeps a list of containers for each service, and a file for each image.
"""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.support.deployment.docker_engine import ROOT
from tests.support.released import LAST_RELEASE, LAST_RELEASE_OF_1
from tests.support.released.beside import within_major_version

pytestmark = pytest.mark.slow

DOCKER = """#!/bin/sh
cd "$HERE"
echo "$*" >> commands
for service; do :; done
case "$*" in
    *" ps -a --format "*)
        cat "$service" "stopped-$service" 2> /dev/null | sed 's/.*/com.docker.compose.oneoff=False/'
        echo com.docker.compose.oneoff=True ;;
    *" build "*)
        echo new | tee images/api > images/worker
        echo "$BUILD_CONTEXT" > context
        [ -z "$BUILD_CONTEXT" ] || cp "$BUILD_CONTEXT/pyproject.toml" "$BUILD_CONTEXT/Dockerfile.api" . ;;
    "tag "*) cp "images/$2" "images/$3" || exit ;;
    "rmi "*) rm "images/$service" ;;
    *alembic_version*) cat revision ;;
    *" ps "*) cat "$service" 2> /dev/null ;;
    *" --scale "*) echo "new-$service" >> "$service" ;;
    *"migrate --dry-run") [ ! -e version-1 ] || exit 3 ;;
    *PG_VERSION) echo data/PG_VERSION ;;
    *" config")
        printf '  gateway:\\n    POSTGRES_URL: %s\\n    image: api\\n' "$(cat database)"
        printf '  worker:\\n    image: worker\\n' ;;
    *pg_database_size*) echo 104857600 ;;
    *"df -Pk"*) printf 'heading\\ndisk 0 0 %s\\n' "$(cat free-kib)" ;;
    *pg_dump*) echo rows ;;
esac
case "$*" in *"$FAILING"*) [ ! -e hang-up ] || kill -HUP 0; exit 1 ;; esac
"""


@pytest.fixture
def upgrade(tmp_path):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o700)
    for service, containers in {"gateway": "old-gateway\n", "worker": "old-1\nold-2\n", "nginx": "nginx\n"}.items():
        (tmp_path / service).write_text(containers)

    (tmp_path / "database").write_text("postgresql://app@postgres/image_processor")
    (tmp_path / "free-kib").write_text("1000000")
    (tmp_path / "revision").write_text("0054\n")
    (tmp_path / "images").mkdir()
    for image in ("api", "worker"):
        (tmp_path / "images" / image).write_text("old\n")

    def run(failing="nothing", *arguments, terminal=subprocess.DEVNULL):
        own = {
            "PATH": f"{tmp_path}:{os.environ['PATH']}",
            "HERE": tmp_path,
            "ENV_FILE": tmp_path / "env",
            "FAILING": failing,
            "DUMP_DIR": tmp_path / "dumps",
        }
        ended = subprocess.run(
            [ROOT / "scripts/upgrade", *arguments],
            env=os.environ | own,
            stdin=terminal,
            capture_output=True,
            start_new_session=True,  # The stand-in's SIGHUP goes to its whole process group.
        )
        (tmp_path / "output").write_bytes(ended.stdout)
        return ended.returncode, (tmp_path / "commands").read_text()

    return run


def test_new_programs_run_before_the_old_ones_stop(upgrade):
    status, commands = upgrade()

    steps = [
        "build",
        "secrets make",
        "gateway --check",
        "worker --check",
        "migrate\n",
        "worker=4",
        "stop old-1 old-2",
        "gateway=2",
        "stop old-gateway",
    ]
    steps += ["nginx --save-for", "-s reload"]
    assert (status, sorted(steps, key=commands.index)) == (0, steps)
    assert all("--no-deps" in command for command in commands.splitlines() if " up " in command or " run " in command)


def test_prometheus_is_reloaded_while_old_and_new_gateways_run(upgrade, tmp_path):
    (tmp_path / "prometheus").write_text("the-prometheus\n")

    status, commands = upgrade()

    steps = ["secrets make", "exec new-gateway", "exec the-prometheus sh -c kill -HUP 1", "stop old-gateway"]
    assert (status, sorted(steps, key=commands.index)) == (0, steps)


@pytest.mark.parametrize("failing", ["gateway=2", "/health/ready"])
def test_the_old_gateway_stays_if_the_new_one_does_not_work(upgrade, tmp_path, failing):
    (tmp_path / "worker").write_text("")
    status, commands = upgrade(failing)

    assert status == 1
    assert "stop new-gateway" in commands
    assert "stop old-gateway" not in commands


def test_nothing_is_replaced_after_a_failed_migration(upgrade):
    status, commands = upgrade("migrate")

    assert (status, "--scale" in commands) == (1, False)


@within_major_version
def test_a_rollback_builds_the_commit_and_replaces_the_gateways_first(upgrade, tmp_path):
    status, commands = upgrade("nothing", "--back", LAST_RELEASE)

    steps = ["build", "worker --check", "gateway=2", "stop old-gateway", "worker=4", "stop old-1 old-2", "-s reload"]
    assert (status, sorted(steps, key=commands.index)) == (0, steps)
    released = subprocess.check_output(["git", "show", f"{LAST_RELEASE}:pyproject.toml"], cwd=ROOT)
    assert (tmp_path / "pyproject.toml").read_bytes() == released
    assert not Path((tmp_path / "context").read_text().strip()).exists()


@within_major_version
def test_the_image_of_a_rollback_runs_every_command_but_migrate(upgrade, tmp_path):
    upgrade("nothing", "--back", LAST_RELEASE)
    entrypoint = (tmp_path / "Dockerfile.api").read_text().rpartition("\nENTRYPOINT ")[2].splitlines()[0]
    (tmp_path / "image-processor").write_text('#!/bin/sh\nprintf "%s," "$@"')
    (tmp_path / "image-processor").chmod(0o700)

    def run(*command):
        path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        return subprocess.check_output([*json.loads(entrypoint), *command], env=path, text=True)

    assert run("keys", "add", "two words") == "keys,add,two words,"
    assert run("migrate").startswith("Not migrating")


@pytest.mark.parametrize("commit", [LAST_RELEASE_OF_1, "no-such-commit"])
def test_a_rollback_refuses_a_commit_that_cannot_run_on_the_database(upgrade, commit):
    status, commands = upgrade("nothing", "--back", commit)

    assert (status, " build " in commands) == (1, False)


@within_major_version
@pytest.mark.parametrize("failing", ["build", "gateway --check"])
def test_a_rollback_that_cannot_begin_changes_nothing(upgrade, tmp_path, failing):
    status, commands = upgrade(failing, "--back", LAST_RELEASE)

    assert (status, "--scale" in commands, images_in(tmp_path)) == (1, False, {"api": "old", "worker": "old"})


@pytest.fixture
def version_1(tmp_path):
    (tmp_path / "version-1").touch()


@pytest.mark.parametrize("is_running", [True, False])
def test_a_major_upgrade_checks_stops_dumps_migrates_and_starts(upgrade, version_1, tmp_path, is_running):
    if not is_running:
        (tmp_path / "gateway").write_text("")
    status, commands = upgrade("nothing", "--yes")

    steps = ["gateway --check", "df -Pk", "stop gateway worker", "pg_dump", "migrate --major\n", "--force-recreate"]
    assert (status, sorted(steps, key=commands.index)) == (0, steps)
    assert ("worker=2" in commands, "--wait postgres" in commands) == (True, not is_running)
    [dump] = (tmp_path / "dumps").iterdir()
    assert (dump.read_text(), dump.stat().st_mode & 0o077) == ("rows\n", 0)


@pytest.mark.parametrize(
    ("failing", "arguments", "free_kib"),
    [("nothing", [], 10**6), ("worker --check", ["--yes"], 10**6), ("nothing", ["--yes"], 200_000)],
    ids=["no answer", "settings", "room"],
)
def test_a_major_upgrade_stops_nothing_unless_all_is_well(upgrade, version_1, tmp_path, failing, arguments, free_kib):
    (tmp_path / "free-kib").write_text(str(free_kib))
    status, commands = upgrade(failing, *arguments)

    assert (status, " stop " in commands, "--major" in commands, "acl load" in commands) == (1, False, False, False)


@pytest.mark.parametrize(("answer", "is_migrated"), [(b"y\n", True), (b"\n", False)])
def test_a_major_upgrade_asks_on_a_terminal(upgrade, version_1, answer, is_migrated):
    keyboard, terminal = os.openpty()
    try:
        os.write(keyboard, answer)
        status, commands = upgrade(terminal=terminal)
    finally:
        os.close(keyboard)
        os.close(terminal)

    assert (status == 0, "--major" in commands) == (is_migrated, is_migrated)


@pytest.mark.parametrize("failing", ["--major --dry-run", "pg_dump"])
def test_the_old_programs_start_again_if_the_migration_cannot_begin(upgrade, version_1, tmp_path, failing):
    status, commands = upgrade(failing, "--yes")

    assert (status, "migrate --major\n" in commands, list((tmp_path / "dumps").iterdir())) == (1, False, [])
    assert commands.index("\nstart ") > commands.index(failing)


@pytest.mark.parametrize("revision", ["0055", "0060"])
@pytest.mark.parametrize("dates", [[], ["2026-01-01T120000", "2026-02-01T120000"]])
def test_a_partly_migrated_database_is_not_dumped(upgrade, version_1, tmp_path, revision, dates):
    (tmp_path / "revision").write_text(f"{revision}\n")
    (tmp_path / "dumps").mkdir()
    dumps = [tmp_path / f"dumps/before-2.0-{date}.dump" for date in dates]
    for dump in dumps:
        dump.touch()
    status, commands = upgrade("nothing", "--yes")

    assert (status, "migrate --major\n" in commands, sorted((tmp_path / "dumps").iterdir())) == (0, True, dumps)
    way_back = dumps[-1] if dumps else "your backup"
    assert f"To go back, you need {way_back}" in (tmp_path / "output").read_text().splitlines()[-1]


def images_in(folder):
    return {image.name: image.read_text().strip() for image in (folder / "images").iterdir()}


@pytest.mark.parametrize(
    ("failing", "arguments", "image"),
    [
        ("nothing", [], "old"),
        ("build", ["--yes"], "old"),
        ("worker --check", ["--yes"], "old"),
        ("pg_dump", ["--yes"], "old"),
        ("--force-recreate", ["--yes"], "new"),
        ("nothing", ["--yes"], "new"),
    ],
)
def test_the_earlier_images_keep_their_names_until_the_migration(
    upgrade, version_1, tmp_path, failing, arguments, image
):
    upgrade(failing, *arguments)

    assert images_in(tmp_path) == {"api": image, "worker": image}


@pytest.mark.parametrize("gateways", ["old-gateway\n", ""])
@pytest.mark.parametrize(("failing", "image"), [("gateway --check", "old"), ("nothing", "new")])
def test_a_minor_upgrade_keeps_its_images_only_if_it_migrates(upgrade, tmp_path, gateways, failing, image):
    (tmp_path / "gateway").write_text(gateways)
    upgrade(failing)

    assert images_in(tmp_path) == {"api": image, "worker": image}


def test_a_hang_up_before_the_migration_puts_the_earlier_images_back(upgrade, version_1, tmp_path):
    (tmp_path / "hang-up").touch()
    status, _ = upgrade("pg_dump", "--yes")

    assert (status, images_in(tmp_path)) == (-signal.SIGHUP, {"api": "old", "worker": "old"})


def test_an_upgrade_needs_no_earlier_images(upgrade, tmp_path):
    (tmp_path / "images/api").unlink()
    status, _ = upgrade()

    assert (status, images_in(tmp_path)) == (0, {"api": "new", "worker": "new"})


@pytest.mark.parametrize("is_migrated", [False, True])
def test_a_second_run_starts_as_many_programs_as_the_first_one_stopped(upgrade, tmp_path, is_migrated):
    if not is_migrated:
        (tmp_path / "version-1").touch()
    for service in ("gateway", "worker"):
        (tmp_path / service).rename(tmp_path / f"stopped-{service}")
        (tmp_path / service).touch()
    status, commands = upgrade("nothing", "--yes")

    assert (status, "--wait --scale gateway=1 --scale worker=2\n" in commands) == (0, True)


def test_a_database_outside_the_stack_is_not_dumped(upgrade, version_1, tmp_path):
    (tmp_path / "database").write_text("postgresql://app@db.example.com/images")
    status, commands = upgrade("nothing", "--yes")

    assert (status, "pg_dump" in commands, "migrate --major\n" in commands) == (0, False, True)


def test_a_stopped_stack_is_migrated_and_started(upgrade, tmp_path):
    (tmp_path / "gateway").write_text("")
    status, commands = upgrade()

    steps = ["--wait postgres", "migrate\n", "--force-recreate"]
    assert (status, sorted(steps, key=commands.index), "--major" in commands) == (0, steps, False)


@pytest.mark.parametrize(("arguments", "is_kept"), [(["-s", "reload"], True), ([], False)])
def test_a_reload_leaves_the_running_nginx_its_cache(tmp_path, arguments, is_kept):
    (tmp_path / "cache-links").mkdir()
    own = {"PATH": os.environ["PATH"], "NGINX_PROGRAM": "true", "PROXY_DIR": tmp_path, "PROXY_RESOLVER": "127.0.0.1"}

    subprocess.run([ROOT / "nginx/start", *arguments], env=own, check=True)

    assert (tmp_path / "cache-links").exists() == is_kept


def start_nginx(folder, *arguments, **variables):
    own = {"PATH": os.environ["PATH"], "NGINX_PROGRAM": "true", "PROXY_DIR": folder, "PROXY_RESOLVER": "127.0.0.1"}
    status = subprocess.run([ROOT / "nginx/start", *arguments], env=own | variables, capture_output=True).returncode
    return status, "".join(file.read_text() for file in sorted(folder.glob("*.conf")))


@pytest.mark.parametrize("arguments", [["-s", "reload"], []])
def test_saved_variables_replace_those_that_nginxs_container_was_made_with(tmp_path, arguments):
    sources = """{\n"it's $(exit 1)": {"host": "new.example.com"}}"""
    assert start_nginx(tmp_path, "--save-for", os.uname().nodename, SOURCES=sources) == (0, "")
    assert start_nginx(tmp_path, "--save-for", os.uname().nodename, PROXY_CONNECTIONS="many") == (2, "")

    status, configuration = start_nginx(tmp_path, *arguments, THUMBOR_HOST="old.example.com")

    assert (status, "new.example.com" in configuration, "old.example.com" in configuration) == (0, True, False)


def test_a_new_nginx_container_uses_its_own_variables(tmp_path):
    assert start_nginx(tmp_path, "--save-for", "an-earlier-container", THUMBOR_HOST="old.example.com") == (0, "")

    assert "new.example.com" in start_nginx(tmp_path, THUMBOR_HOST="new.example.com")[1]
