"""A realm of the real Keycloak, and what its administrator can do with it."""

import os
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx

SCRIPTS = Path(__file__).parents[3] / "scripts"
# An administrator's token lasts a minute, and Keycloak takes long to check a password.
TOKEN_SECONDS = 15


@dataclass
class KeycloakRealm:
    """A Keycloak realm that a test works on.

    `http` has Keycloak's address as its base.
    """

    http: httpx.Client
    name: str
    _tokens: dict[float, str] = field(default_factory=dict, init=False, repr=False)

    def run(self, script: str, *arguments: str) -> str:
        """Runs a script of scripts/ on this realm, and returns its output."""
        variables = {**os.environ, "KEYCLOAK_URL": str(self.http.base_url), "KEYCLOAK_REALM": self.name}
        return subprocess.check_output([SCRIPTS / script, *arguments], env=variables, text=True, timeout=150)

    def ask_for_token(self, **form: str) -> httpx.Response:
        return self.http.post(f"/realms/{self.name}/protocol/openid-connect/token", data=form)

    def admin(self, method: str, path: str, body: Any = None) -> Any:
        """Returns the response's content, or the address of what was made."""
        headers = {"Authorization": f"Bearer {self._admin_token()}"}
        response = self.http.request(method, f"/admin/realms/{self.name}{path}".rstrip("/"), json=body, headers=headers)
        response.raise_for_status()
        return response.json() if response.content else response.headers.get("Location")

    def _admin_token(self) -> str:
        period = time.monotonic() // TOKEN_SECONDS
        if period not in self._tokens:
            form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": "admin"}
            self._tokens[period] = (
                KeycloakRealm(self.http, "master").ask_for_token(**form).raise_for_status().json()["access_token"]
            )
        return self._tokens[period]
