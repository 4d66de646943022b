"""Gives the production stack's two Keycloak users their new passwords, and checks them.

scripts/rotate runs this.

The arguments name the secrets. The standard input has their values, as `compose/secrets.sh json` prints them.
"""

import json
import os
import sys
from contextlib import suppress

from add_login import Realm
from apply_realm import Keycloak, LoginRefused, SetupError

URL = "http://127.0.0.1:8080"
USERS = {"administrator_password": ("ImageProcessor", "administrator"), "keycloak_admin_password": ("master", "admin")}
RECOVERY_PREFIX = "rotate-recovery-"
EXIT_NEEDS_RECOVERY = 4


def accepts(realm: str, username: str, password: str) -> bool:
    try:
        Keycloak(URL, "").log_in(username, password, realm)
    except LoginRefused:
        return False
    return True


def log_in(secrets: dict[str, str]) -> Keycloak:
    """Logs in as the temporary admin if there is one, or else with admin's new or old password.

    Raises LoginRefused.
    """
    keycloak = Keycloak(URL, "")
    if username := os.getenv("RECOVERY_USER"):
        keycloak.log_in(username, os.environ["RECOVERY_PASSWORD"])
        return keycloak
    if old := secrets.get("keycloak_admin_password.retiring"):
        with suppress(LoginRefused):
            keycloak.log_in("admin", old)
            return keycloak
    keycloak.log_in("admin", secrets["keycloak_admin_password"])
    return keycloak


def change(name: str, secrets: dict[str, str]) -> str:
    """Sets a user's password, ends the user's sessions, and returns the result of the check."""
    realm_name, username = USERS[name]
    keycloak = log_in(secrets)
    realm = Realm(keycloak, realm_name) if keycloak.ask("GET", f"/{realm_name}") else None
    if realm is None or (user := realm.find("users", username=username, exact="true")) is None:
        return f"not checked, because the user {username} was removed"
    # After an interruption, a policy may forbid setting the same password again.
    if not accepts(realm_name, username, secrets[name]):
        realm.send(
            "PUT",
            f"/users/{user['id']}/reset-password",
            {"type": "password", "value": secrets[name], "temporary": False},
        )
    Realm(log_in(secrets), realm_name).end_sessions(user["id"])
    if not accepts(realm_name, username, secrets[name]):
        return f"changed, but not checked, because {username} can't log in with a password alone"
    if accepts(realm_name, username, secrets[f"{name}.retiring"]):
        raise SetupError(f"{name}: the old value still works")
    return "the new value works, and the old one is refused"


def remove_recovery_users(keycloak: Keycloak) -> None:
    """Removes the temporary admins of interrupted runs, and then that of this run."""
    users = keycloak.ask("GET", f"/master/users?username={RECOVERY_PREFIX}")
    for user in sorted(users, key=lambda each: each["username"] == os.getenv("RECOVERY_USER")):
        if user["username"].startswith(RECOVERY_PREFIX):
            keycloak.ask("DELETE", f"/master/users/{user['id']}")


def main(names: list[str]) -> int:
    secrets = json.load(sys.stdin)
    try:
        for name in names:
            sys.stdout.write(f"{name}: {change(name, secrets)}.\n")
        remove_recovery_users(log_in(secrets))
    except SetupError as error:
        if isinstance(error, LoginRefused) and not os.getenv("RECOVERY_USER"):
            return EXIT_NEEDS_RECOVERY
        sys.stderr.write(f"rotate: Keycloak: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
