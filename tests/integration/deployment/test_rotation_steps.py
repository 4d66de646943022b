"""The parts of scripts/rotate that need no Docker.

tests/compose runs all of it.
"""

import json
import subprocess

import pytest

from compose import check_secrets
from tests.support.deployment.compose_secrets import ROOT, make_secrets, run_secrets

pytestmark = pytest.mark.slow


def step(folder, command):
    ended = run_secrets(folder, command)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def test_password_is_renewed_once_until_the_change_is_finished(tmp_path):
    old = make_secrets(tmp_path)["redis_password"]
    (tmp_path / "secrets/redis_password.retiring").write_text(old)  # as if killed between the two files

    step(tmp_path, "renew redis_password")
    new = (tmp_path / "for/redis/password").read_text()
    step(tmp_path, "renew redis_password")

    values = json.loads(step(tmp_path, "json"))
    assert values["redis_password"] == new != old == values["redis_password.retiring"]
    assert step(tmp_path, "unfinished") == "redis_password\n"
    step(tmp_path, "finish redis_password")
    assert step(tmp_path, "unfinished") == ""


def test_link_key_is_accepted_before_it_signs(tmp_path):
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/link_keys").write_text("bb,aa\n")

    def keys_after(command):
        step(tmp_path, command)
        return (tmp_path / "for/app/link_keys").read_text().split(",")

    *old, new = keys_after("renew link_keys")

    assert old == ["bb", "aa"]
    for command in ("promote-key", "renew link_keys", "promote-key"):
        assert keys_after(command) == [new, *old]
    assert keys_after("drop-old-keys") == keys_after("drop-old-keys") == [new]
    assert json.loads(step(tmp_path, "json"))["dropped_keys.retiring"] == "bb,aa"


@pytest.mark.parametrize("valid", [["new"], ["new", "old"], ["old"], []])
def test_check_passes_only_if_the_new_value_alone_works(monkeypatch, valid):
    monkeypatch.setitem(check_secrets.ACCEPTS, "password", lambda value: value in valid)

    is_finished, _ = check_secrets.check("password", {"password": "new", "password.retiring": "old"})

    assert is_finished == (valid == ["new"])


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [(["redis"], "redis_password"), (["--all", "--drop-old"], "only for link_keys"), ([], "--all")],
)
def test_wrong_arguments_get_advice(arguments, advice):
    ended = subprocess.run([ROOT / "scripts/rotate", *arguments], input="", capture_output=True, text=True)

    assert ended.returncode != 0
    assert advice in ended.stderr
