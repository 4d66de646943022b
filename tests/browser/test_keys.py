"""The page at `serve`, where people log in with API keys."""

import os
import re
import subprocess
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.test_page import PHOTO, expect_done, file, row, send
from tests.support.stack import PROGRAM, OneServer


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with closing(OneServer(tmp_path_factory.mktemp("keys"), {})) as stack:
        stack.start()
        yield stack


def keys(server, *arguments):
    return subprocess.check_output([PROGRAM, "keys", *arguments, "--data", server.folder / "data"], text=True).strip()


def enter(page, key):
    page.get_by_label("API key").fill(key)
    page.keyboard.press("Enter")


def test_a_key_works_until_it_is_revoked_and_logging_out_forgets_it(page, server):
    page.goto(server.url)
    expect(page.get_by_text("image-processor keys add")).to_be_visible()
    expect(page.get_by_role("button", name="Log in")).to_be_hidden()
    enter(page, "ipk_wrong")
    expect(page.get_by_text("This key is wrong")).to_be_visible()

    enter(page, keys(server, "add", "shop"))
    send(page, file("cat.jpg"))
    expect_done(page, "cat.jpg")
    page.reload()
    row(page, "cat.jpg").get_by_role("link").click()
    expect(page.locator("#detail")).to_be_visible()

    keys(server, "revoke", "shop")
    expect(page.get_by_text("Your key has expired or was revoked")).to_be_visible()
    expect(row(page, "cat.jpg")).to_be_hidden()
    enter(page, server.token("admin-user"))
    row(page, "cat.jpg").get_by_role("link").click()
    expect(page.locator("#facts")).to_contain_text("Ownershop")

    page.keyboard.press("Escape")
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("API key")).to_be_visible()
    expect(page.get_by_text("image-processor keys add")).to_be_hidden()
    assert "ipk_" not in page.evaluate("JSON.stringify([sessionStorage, localStorage])")


def test_the_command_token_finds_the_server_and_says_to_use_a_key(server):
    environment = os.environ | {"GATEWAY_PORT": str(server.port)}
    environment.pop("KEYCLOAK_URL", None)

    ended = subprocess.run([PROGRAM, "token"], cwd=server.folder, env=environment, capture_output=True, text=True, check=False)

    assert ended.returncode == 1
    assert "takes only API keys" in ended.stderr


def test_a_reader_sees_pictures_and_no_control_that_would_fail(page, server):
    headers = {"Authorization": f"Bearer {server.token('team')}"}
    server.http.post(
        "/api/v1/images", headers=headers, files={"image": ("dog.jpg", PHOTO)}, data={"processing": "none", "tag": "pets"}
    )
    refused = []
    page.on("response", lambda response: response.status == 403 and refused.append(response.url))
    page.goto(server.url)
    enter(page, keys(server, "add", "guest", "--account", "team", "--role", "reader"))

    expect(row(page, "dog.jpg").locator("img.loaded")).to_be_visible()
    page.get_by_label("Select dog.jpg").check()
    expect(page.get_by_role("button", name=re.compile("Delete|Upload|Move"))).to_have_count(0)
    page.keyboard.press("Escape")
    row(page, "dog.jpg").get_by_role("link").click()
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    expect(page.locator("#panel button:visible")).to_have_text(["Download"])
    expect(page.get_by_label("Alt text", exact=True)).not_to_be_editable()
    assert refused == []
