"""Adds a user or a backend's client to the realm, and prints its credentials.

scripts/add runs this.

Uses only the standard library, so that it runs before the project is installed.
"""

from __future__ import annotations

import argparse
import os
import secrets
import shlex
import sys
from urllib.parse import quote, urlencode

from apply_realm import JSON, Keycloak, SetupError, add_scope_mappings, read_realm

HELP = """Adds a user or a backend's client to Keycloak, and prints the credentials.

Where the production stack runs, it uses the stack's Keycloak. For another, set KEYCLOAK_URL, KEYCLOAK_ADMIN and
KEYCLOAK_ADMIN_PASSWORD, as for scripts/setup_keycloak.sh."""


class Realm:
    def __init__(self, keycloak: Keycloak, name: str) -> None:
        self._keycloak = keycloak
        self._path = f"/{quote(name)}"
        if keycloak.ask("GET", self._path) is None:
            raise SetupError(
                f"{keycloak.url} has no realm {name}: run scripts/setup_keycloak.sh, or set KEYCLOAK_REALM"
            )

    def find(self, kind: str, **query: str) -> JSON | None:
        found: list[JSON] = self._keycloak.ask("GET", f"{self._path}/{kind}?{urlencode(query)}")
        return found[0] if found else None

    def get(self, path: str) -> JSON:
        found: JSON | None = self._keycloak.ask("GET", self._path + path)
        if found is None:
            raise SetupError(f"the realm lacks {path[1:]}: run scripts/setup_keycloak.sh --without-demo-users")
        return found

    def send(self, method: str, path: str, body: JSON | list[JSON] | None = None) -> None:
        self._keycloak.ask(method, self._path + path, body)

    def end_sessions(self, user_id: str) -> None:
        """Logs a user out everywhere.

        Keycloak lists offline tokens as consents.
        """
        for consent in self._keycloak.ask("GET", f"{self._path}/users/{user_id}/consents"):
            self.send("DELETE", f"/users/{user_id}/consents/{quote(consent['clientId'], safe='')}")
        self.send("POST", f"/users/{user_id}/logout")


def add_user(realm: Realm, given: argparse.Namespace) -> tuple[str, dict[str, str]]:
    """Returns the user's id and credentials."""
    name = given.name.lower()  # as Keycloak stores it
    password = secrets.token_hex(12)
    credential = {"type": "password", "value": password, "temporary": False}
    user = realm.find("users", username=name, exact="true")
    _check_reset(f"user {name}", exists=user is not None, reset=given.reset)
    if user:
        realm.send("PUT", f"/users/{user['id']}/reset-password", credential)
        realm.end_sessions(user["id"])
    else:
        # Keycloak refuses the login of a user without an e-mail address and both names.
        email = given.email or (name if "@" in name else f"{name}@users.invalid")
        words = given.full_name.split() or [name.split("@")[0]]
        profile = {"email": email, "firstName": " ".join(words[:-1]) or words[0], "lastName": words[-1]}
        realm.send("POST", "/users", {"username": name, "enabled": True, "credentials": [credential], **profile})
        user = realm.find("users", username=name, exact="true")
    if user is None:
        raise SetupError(f"Keycloak has stored {name} under another name: look for it in its console")
    return user["id"], {"KEYCLOAK_USER": name, "KEYCLOAK_PASSWORD": password}


def add_client(realm: Realm, given: argparse.Namespace) -> tuple[str, dict[str, str]]:
    """Returns the id of the client's service account, and the client's credentials."""
    client = realm.find("clients", clientId=given.name)
    if client and not client["serviceAccountsEnabled"]:
        raise SetupError(f"the client {given.name} exists, and isn't a backend's: choose another name")
    _check_reset(f"client {given.name}", exists=client is not None, reset=given.reset)
    if client:
        realm.send("POST", f"/clients/{client['id']}/client-secret")
    else:
        # The gateway's client has the mapper that puts the gateway into a token's audience.
        mappers = read_realm("", demo_users=False)["clients"][0]["protocolMappers"]
        flows = {"publicClient": False, "serviceAccountsEnabled": True, "standardFlowEnabled": False}
        realm.send("POST", "/clients", {"clientId": given.name, "protocolMappers": mappers, **flows})
        client = realm.find("clients", clientId=given.name)
    if client is None:
        raise SetupError(f"Keycloak has stored {given.name} under another name: look for it in its console")
    secret = realm.get(f"/clients/{client['id']}/client-secret")["value"]
    account = realm.get(f"/clients/{client['id']}/service-account-user")
    return account["id"], {"IMAGE_PROCESSOR_CLIENT_ID": given.name, "IMAGE_PROCESSOR_CLIENT_SECRET": secret}


def _check_reset(what: str, *, exists: bool, reset: bool) -> None:
    if exists and not reset:
        raise SetupError(f"the {what} exists: choose another name, or replace its credentials with --reset")
    if reset and not exists:
        raise SetupError(f"there is no {what}: check the name, or leave out --reset")


def _name(text: str) -> str:
    if not 0 < len(text) <= 200 or not text.isprintable() or " " in text:
        raise argparse.ArgumentTypeError("needs 1 to 200 characters, and no spaces")
    return text


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser("scripts/add", description=HELP)
    kinds = parser.add_subparsers(required=True, metavar="{user,client}")
    user = kinds.add_parser("user", help="a person, who logs in with a password")
    client = kinds.add_parser("client", help="a backend, which logs in with a secret")
    for each, add in ((user, add_user), (client, add_client)):
        each.set_defaults(add=add)
        each.add_argument("name", metavar="NAME", type=_name)
        each.add_argument("--admin", action="store_true", help="may see every image")
        each.add_argument(
            "--reset", action="store_true", help="replace the credentials of one that exists; its images stay"
        )
    user.add_argument("--email", help="default: NAME if that is an address, else NAME@users.invalid")
    user.add_argument("--full-name", default="", metavar="TEXT", help="first and last name; default: NAME")
    return parser.parse_args(arguments)


def main(arguments: list[str]) -> int:
    given = parse(arguments)
    environment = os.environ
    try:
        keycloak = Keycloak(
            environment.get("KEYCLOAK_URL") or "http://localhost:8080", environment.get("TLS_CA_FILE", "")
        )
        keycloak.log_in_when_started(
            environment.get("KEYCLOAK_ADMIN") or "admin", environment.get("KEYCLOAK_ADMIN_PASSWORD") or "admin"
        )
        realm_name = environment.get("KEYCLOAK_REALM") or "ImageProcessor"
        realm = Realm(keycloak, realm_name)
        roles = [realm.get("/roles/admin")] if given.admin else []
        user_id, credentials = given.add(realm, given)
        # Printed first, so that they aren't lost if the role can't be given.
        sys.stdout.write("".join(f"{name}={shlex.quote(value)}\n" for name, value in credentials.items()))
        if roles:
            realm.send("POST", f"/users/{user_id}/role-mappings/realm", roles)
        if given.add is add_client:
            add_scope_mappings(keycloak, read_realm(realm_name, demo_users=False), given.name)
    except SetupError as error:
        sys.stderr.write(f"scripts/add: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
