"""The production stack's passwords: what compose/secrets.sh makes of them for each service."""

import json
import shutil
from pathlib import Path

import pytest

from tests.support.deployment.compose_secrets import REALM, ROOT, make_secrets, run_secrets

pytestmark = pytest.mark.slow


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


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_services_get_readable_and_current_copies_of_a_private_checkout(tmp_path):
    checkout = tmp_path / "checkout"
    given = tmp_path / "for"
    for name in ("accounts", "compose", "keycloak", "nginx", "observability"):
        shutil.copytree(ROOT / name, checkout / name)
    (checkout / "observability/rules/my own.yml").write_text("groups: []")
    for path in checkout.rglob("*"):
        path.chmod(path.stat().st_mode & 0o700)
    make_secrets(tmp_path, checkout)
    assert (given / "prometheus/rules/my own.yml").exists()

    (checkout / "observability/rules/my own.yml").unlink()
    (checkout / "nginx/gateway.conf").write_text("# changed\n")
    make_secrets(tmp_path, checkout)

    for copy, source in {
        "proxy": "nginx",
        "prometheus/rules": "observability/rules",
        "grafana-provisioning": "observability/grafana/provisioning",
        "grafana-dashboards": "observability/grafana/dashboards",
    }.items():
        assert files_in(given / copy) == files_in(checkout / source)
    assert (given / "prometheus/prometheus.yml").read_text() == (ROOT / "observability/prometheus.yml").read_text()
    assert {"minio.sh", "minio-policy.json"} <= set(files_in(given / "minio"))
    for path in given.glob("*/**/*"):
        needed = 0o005 if path.is_dir() else 0o004
        assert path.stat().st_mode & needed == needed, path


@pytest.mark.parametrize("command", ["make", "check"])
@pytest.mark.parametrize(
    ("file", "spoil"), [("certificate.pem", Path.mkdir), ("key.pem", Path.mkdir), ("key.pem", Path.touch)]
)
def test_a_folder_or_an_empty_file_for_tls_is_refused_by_its_path(tmp_path, command, file, spoil):
    for place in (tmp_path / "tls", tmp_path / "for/nginx"):
        place.mkdir(parents=True)
        for name in ("certificate.pem", "key.pem"):
            (place / name).write_text("PEM")
    paths = {"TLS_CERT_FILE": "/etc/shop/certificate.pem", "TLS_KEY_FILE": "/etc/shop/key.pem"}
    assert run_secrets(tmp_path, "check", **paths).returncode == 0
    (tmp_path / "tls" / file).unlink()
    spoil(tmp_path / "tls" / file)

    ended = run_secrets(tmp_path, command, **paths)

    assert (ended.returncode, f"/etc/shop/{file}" in ended.stderr) == (1, True), ended.stderr
    assert files_in(tmp_path / "for/nginx") == {"certificate.pem": b"PEM", "key.pem": b"PEM"}
