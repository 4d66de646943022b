"""After a rollback, the last release neither shows a private image nor deletes a held one."""

from contextlib import closing
from urllib.parse import urlsplit

import pytest

from tests.support.released import LAST_RELEASE
from tests.support.released.beside import PHOTO, program_of
from tests.support.running.stack import OneServer

pytestmark = pytest.mark.slow


def test_the_last_release_keeps_private_and_held_images(tmp_path, monkeypatch):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    with closing(OneServer(tmp_path, {})) as server:
        user, admin = server.as_user(), server.as_user("admin-user")
        server.start()
        private, held = (server.final(user, server.upload(user, PHOTO).json()["id"]) for _ in range(2))
        private_url, held_url = (f"/api/v1/images/{each['id']}" for each in (private, held))
        server.http.patch(private_url, headers=user, json={"private": True}).raise_for_status()
        server.http.patch(held_url, headers=admin, json={"hold": True}).raise_for_status()
        server.stop()
    private_link, held_link = (urlsplit(each["result"]["url"]).path for each in (private, held))

    with closing(OneServer(tmp_path, {}, program_of(LAST_RELEASE, tmp_path / "code"))) as earlier:
        earlier.start()
        user |= {"Connection": "close"}  # httpx would meet a connection that an error has closed

        assert not earlier.http.patch(private_url, headers=user, json={"public_from": None}).is_success
        assert not earlier.http.delete(held_url, headers=user).is_success

        assert earlier.http.get(private_link).status_code == 404
        assert earlier.http.get(held_link).status_code == 200
        assert earlier.http.get(f"{held_url}/original", headers=user).content == PHOTO
