"""The manual's ways to change the programs' accounts, on the real services."""

import re
import subprocess
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from redis import AuthenticationError, Redis

from tests.conftest import require_services
from tests.support.servers.programs import service_program
from tests.support.servers.service_accounts import ACCOUNTS, PASSWORD, text_of

pytestmark = pytest.mark.slow


def test_a_new_redis_password_replaces_the_old_one(settings):
    require_services(settings)
    _, user, *rules = text_of("redis.acl", f"accounts_{uuid4().hex[:12]}").split()
    url = settings.redis_url.get_secret_value()
    with Redis.from_url(url) as administrator, Redis.from_url(url) as program:
        try:
            for password in ("old", "new"):
                administrator.execute_command(
                    "ACL", "SETUSER", user, *(rule.replace(PASSWORD, password) for rule in rules)
                )
            assert program.auth("new", user)
            with pytest.raises(AuthenticationError):
                program.auth("old", user)
        finally:
            administrator.acl_deluser(user)


def psql(url, text):
    command = [service_program("psql"), "-qAtX", "--set=ON_ERROR_STOP=1", url]
    return subprocess.run(command, input=text, text=True, check=True, timeout=60, stdout=subprocess.PIPE).stdout.strip()


def test_the_first_role_is_removed_without_a_superuser(settings):
    require_services(settings)
    name = f"accounts_{uuid4().hex[:12]}"
    superuser = settings.postgres_url.get_secret_value()
    login = f"{PASSWORD}@{urlsplit(superuser).netloc.rpartition('@')[2]}"
    administrator = f"postgresql://{name}_admin:{login}/postgres"
    manual = (ACCOUNTS.parent / "docs/operations/security.md").read_text()
    [steps] = re.findall(r"```sql\n([^`]*DROP OWNED[^`]*)```", manual)
    table = "CREATE TABLE things (id serial); INSERT INTO things VALUES (7);"
    psql(superuser, f"CREATE ROLE {name}_admin LOGIN CREATEROLE CREATEDB PASSWORD '{PASSWORD}'")
    try:
        psql(administrator, text_of("postgres.sql", name) + table)
        psql(administrator, text_of("postgres.sql", name).replace("_app", "_app_2"))

        psql(administrator, steps.replace("image_processor", name))

        assert f"{name}_app" not in psql(superuser, "SELECT rolname FROM pg_roles").split()
        second = f"postgresql://{name}_app_2:{login}/{name}"
        assert psql(second, "INSERT INTO things DEFAULT VALUES; SELECT sum(id) FROM things") == "8"
    finally:
        psql(superuser, f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
        psql(superuser, f"DROP ROLE IF EXISTS {name}_app, {name}_app_2, {name}, {name}_admin")
