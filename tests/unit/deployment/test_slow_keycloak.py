"""A busy Keycloak needs over a minute to make a realm, and the set-up waits for that."""

import io
import json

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
