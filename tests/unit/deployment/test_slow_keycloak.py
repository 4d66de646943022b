"""A busy Keycloak needs over a minute to make a realm, and the set-up waits for that."""

import io
import json
from types import SimpleNamespace
from urllib.error import HTTPError, URLError

import pytest

from keycloak import apply_realm

REALM = {"realm": "shop"}


def connect(monkeypatch, slow_path):
    """Returns a client of a Keycloak that has no realm, and takes 90 seconds for a POST to this path."""

    def respond(request, timeout, context):
        if request.method == "POST" and request.selector.endswith(slow_path) and timeout < 90:
            raise TimeoutError("timed out")
        response = io.BytesIO(json.dumps({"access_token": "token"}).encode())
        response.status = 404 if request.method == "GET" else 200
        return response

    monkeypatch.setattr(apply_realm, "urlopen", respond)
    keycloak = apply_realm.Keycloak("http://localhost:1", "")
    keycloak.log_in("admin", "admin")
    return keycloak


def test_a_realm_may_take_over_a_minute(monkeypatch):
    assert apply_realm.import_realm(connect(monkeypatch, "/admin/realms"), REALM) == ["the realm"]


def test_a_silent_keycloak_is_reported_at_the_login(monkeypatch):
    with pytest.raises(apply_realm.SetupError, match="does not respond"):
        connect(monkeypatch, "/token")


def starting_keycloak(monkeypatch, failure, seconds):
    """Returns a client of a Keycloak that fails like this for so long, and the list of its pauses."""
    pauses = []

    def respond(request, timeout, context):
        if sum(pauses) < seconds:
            raise failure()
        response = io.BytesIO(b'{"access_token": "token"}')
        response.status = 200
        return response

    monkeypatch.setattr(apply_realm, "urlopen", respond)
    monkeypatch.setattr(apply_realm, "time", SimpleNamespace(sleep=pauses.append, monotonic=lambda: sum(pauses)))
    return apply_realm.Keycloak("http://localhost:1", ""), pauses


def status(code):
    return lambda: HTTPError("http://localhost:1", code, "", None, io.BytesIO())


@pytest.mark.parametrize(
    "failure", [status(502), status(503), ConnectionResetError, lambda: URLError(ConnectionResetError())]
)
def test_the_login_waits_for_a_start_and_says_so_once(monkeypatch, capsys, failure):
    keycloak, pauses = starting_keycloak(monkeypatch, failure, 590)

    keycloak.log_in_when_started("admin", "admin")

    assert sum(pauses) == 590
    assert capsys.readouterr().err.count("Waiting up to ten minutes") == 1


@pytest.mark.parametrize(
    ("failure", "message", "seconds"),
    [
        (status(503), "hasn't started in ten minutes", 600),
        (lambda: URLError(ConnectionRefusedError()), "does not respond", 0),
        (status(401), "does not accept admin", 0),
        (status(404), "is KEYCLOAK_URL Keycloak's address", 0),
    ],
)
def test_the_login_gives_up(monkeypatch, failure, message, seconds):
    keycloak, pauses = starting_keycloak(monkeypatch, failure, 1000)

    with pytest.raises(apply_realm.SetupError, match=message):
        keycloak.log_in_when_started("admin", "admin")

    assert sum(pauses) == seconds
