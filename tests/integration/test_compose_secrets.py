"""The production stack's passwords: what compose/secrets.sh makes of them for each service."""

import json
from pathlib import Path

import pytest

from tests.support.compose_secrets import REALM, make_secrets


def test_a_password_that_was_removed_is_made_anew_and_the_others_stay(tmp_path: Path) -> None:
    before = make_secrets(tmp_path)

    (tmp_path / "secrets" / "owner_database_password").unlink()
    after = make_secrets(tmp_path)

    changed = {name for name in after if after[name] != before[name]}
    assert changed == {"owner_database_password"}
    assert after["owner_database_password"] not in before.values()


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("compose")


@pytest.fixture(scope="module")
def passwords(folder: Path) -> dict[str, str]:
    return make_secrets(folder)


def test_the_accounts_files_get_their_passwords(folder: Path, passwords: dict[str, str]) -> None:
    for file, name in (
        ("postgres/postgres.sql", "app_database_password"),
        ("postgres/postgres.sql", "owner_database_password"),
        ("redis/users.acl", "app_redis_password"),
        ("rabbitmq/programs.json", "app_rabbitmq_password"),
    ):
        text = (folder / "for" / file).read_text()
        assert passwords[name] in text
        assert "${" not in text


def test_the_realm_has_an_administrator_of_its_own_and_no_demo_users(folder: Path, passwords: dict[str, str]) -> None:
    realm = json.loads((folder / "for/realm/ImageProcessor-realm.json").read_text())

    source = json.loads(REALM.read_text())
    [user] = realm.pop("users")
    assert realm == {key: value for key, value in source.items() if key != "users"}
    assert (user["username"], user["credentials"][0]["value"]) == ("administrator", passwords["administrator_password"])
    assert {"user", "admin"} <= set(user["realmRoles"])
