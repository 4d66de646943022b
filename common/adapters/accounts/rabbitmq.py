"""The programs' user on RabbitMQ, and one that only counts messages.

Both are made through the management API.
"""

import json
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

import httpx

from common.adapters.accounts import Accounts, login_of, rights, to_make
from common.errors import Unavailable, WrongConfiguration
from common.runtime.amqp_urls import node_urls
from common.runtime.connections import DIRECT, trusting

NOTHING = {"configure": "^$", "write": "^$", "read": "^$"}


class RabbitMqAccounts(Accounts):
    def __init__(
        self,
        api_url: str,
        url: str,
        monitoring_url: str,
        time_limit_seconds: float,
        ca_file: Path | None,
        *,
        declares: bool,
    ) -> None:
        api = urlsplit(api_url)
        self._admin = login_of(api_url)
        if api.scheme not in ("http", "https"):
            raise WrongConfiguration(
                "RABBITMQ_ADMIN_URL", "must be that of the management API: http[s]://USER:PASSWORD@HOST:PORT"
            )
        url, *others = node_urls(url)
        if any((login_of(other), _vhost(other)) != (login_of(url), _vhost(url)) for other in others):
            raise WrongConfiguration("RABBITMQ_URL", "must have the same account and virtual host for every node")
        self._api = f"{api.scheme}://{api.netloc.rpartition('@')[2]}/api/"
        self._seconds = time_limit_seconds
        self._trust = trusting(ca_file)
        self._vhost = _vhost(url)
        self._app = to_make("RABBITMQ_URL", login_of(url), self._admin.name)
        allowed = json.loads(rights("rabbitmq.json"))["permissions"][0]
        self._users = {
            self._app: ("", NOTHING | {right: allowed[right] for right in NOTHING if declares or right != "configure"})
        }
        if monitoring_url:
            if _vhost(monitoring_url) != self._vhost:
                raise WrongConfiguration("RABBITMQ_MONITORING_URL", "must end with the virtual host of RABBITMQ_URL")
            counter = to_make("RABBITMQ_MONITORING_URL", login_of(monitoring_url), self._admin.name, self._app.name)
            self._users[counter] = ("management", NOTHING)
        self.in_use = [login.name for login in (self._admin, *self._users)]

    def _make(self) -> str:
        if not self._ask("GET", "vhosts", self._vhost).is_success:
            self._ask("PUT", "vhosts", self._vhost)
        for (name, password), (tags, allowed) in self._users.items():
            self._ask("PUT", "users", name, password=password, tags=tags)
            for held in self._ask("GET", "users", name, "permissions").json():
                if held["vhost"] != self._vhost:
                    self._ask("DELETE", "permissions", held["vhost"], name)
            self._ask("PUT", "permissions", self._vhost, name, **allowed)
        return f"{self._app.name} uses the queues of the virtual host {self._vhost}"

    def _remove(self, name: str) -> bool:
        return self._ask("DELETE", "users", name).is_success

    def _ask(self, method: str, *path: str, **body: str) -> httpx.Response:
        try:
            with httpx.Client(auth=self._admin, timeout=self._seconds, mounts=DIRECT, verify=self._trust) as http:
                response = http.request(
                    method, self._api + "/".join(quote(part, safe="") for part in path), json=body or None
                )
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            raise Unavailable("queue", f"{self._api}: {error!r}") from error
        if response.status_code in (401, 403):
            raise WrongConfiguration("RABBITMQ_ADMIN_URL", f"is not an administrator's: {response.text[:200]}")
        if not response.is_success and (response.status_code != 404 or method == "PUT"):
            raise Unavailable("queue", f"{response.status_code} {response.text[:200]}")
        return response


def _vhost(url: str) -> str:
    return unquote(urlsplit(url).path[1:]) or "/"
