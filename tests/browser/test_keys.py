"""The page at `serve`, where people log in with API keys."""

import html
import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.actions import PHOTO, expect_done, file, row, send
from tests.browser.other_views import enter, keys
from tests.browser.services import run_in_thread
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedServer


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with closing(ForkedServer(tmp_path_factory.mktemp("keys"), {})) as stack:
        stack.start()
        yield stack


@pytest.fixture
def add_key(server):
    """Keys last for one test, because the page looks different while the service has none."""
    names = []

    def add(name, *options):
        names.append(name)
        return keys(server, "add", name, *options)

    yield add
    for name in names:
        keys(server, "revoke", name)


def test_a_key_works_until_it_is_revoked_and_logging_out_forgets_it(page, server, add_key):
    wait_until(
        lambda: '"has_keys": false' in html.unescape(server.http.get("/").text),
        "the service to forget other tests' keys",
    )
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
    enter(page, add_key("boss", "--role", "admin"))
    row(page, "cat.jpg").get_by_role("link").click()
    expect(page.locator("#facts")).to_contain_text("Ownershop")

    page.keyboard.press("Escape")
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("API key")).to_be_visible()
    expect(page.get_by_text("image-processor keys add")).to_be_hidden()
    assert "ipk_" not in page.evaluate("JSON.stringify([sessionStorage, localStorage])")


def test_the_command_token_finds_the_server_and_says_to_use_a_key(server, monkeypatch):
    monkeypatch.delenv("KEYCLOAK_URL", raising=False)

    ended = run_in_thread("token", environment={"GATEWAY_PORT": str(server.port)}, cwd=server.folder)

    assert ended.returncode == 1
    assert "takes only API keys" in ended.stderr


def test_a_reader_sees_pictures_and_no_control_that_would_fail(page, server, add_key):
    headers = {"Authorization": f"Bearer {add_key('team')}"}
    server.http.post(
        "/api/v1/images",
        headers=headers,
        files={"image": ("dog.jpg", PHOTO)},
        data={"processing": "none", "tag": "pets"},
    )
    refused = []
    page.on("response", lambda response: response.status == 403 and refused.append(response.url))
    page.goto(server.url)
    enter(page, add_key("guest", "--account", "team", "--role", "reader"))

    expect(row(page, "dog.jpg").locator("img.loaded")).to_be_visible()
    page.get_by_label("Select dog.jpg").check()
    expect(page.get_by_role("button", name=re.compile("Delete|Upload|Move"))).to_have_count(0)
    page.keyboard.press("Escape")
    row(page, "dog.jpg").get_by_role("link").click()
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    expect(page.locator("#panel button:visible")).to_have_text(["Download"])
    expect(page.get_by_label("Alt text", exact=True)).not_to_be_editable()
    size = f"/api/v1/images/{page.url.partition('#')[2]}/renditions/small"
    server.http.put(size, headers=headers | {"Prefer": "wait=30"}, json={"processing": "resize:40"})
    page.reload()
    expect(page.locator("#renditions")).to_contain_text("40 × 30")
    expect(page.get_by_title("Make again")).to_have_count(0)
    assert refused == []


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_the_next_person_in_a_tab_gets_no_folder_of_the_first(page, server, add_key, is_reloaded):
    first, second = f"first-{is_reloaded}".lower(), f"second-{is_reloaded}".lower()
    page.goto(server.url)
    enter(page, keys(server, "add", first))
    page.get_by_role("button", name="New folder").click()
    page.get_by_role("dialog").get_by_role("textbox").fill("dismissals")
    page.keyboard.press("Enter")
    folders = page.get_by_role("navigation", name="Folders").get_by_role("link")
    page.reload()
    expect(folders).to_have_text(["All pictures", "dismissals"])
    thumb = page.locator("#sizes [value=thumb]")
    thumb.evaluate("(input) => input.click()")
    expect(thumb).not_to_be_checked()
    keys(server, "revoke", first)
    expect(page.get_by_text("Your key has expired or was revoked")).to_be_visible()
    if is_reloaded:
        page.reload()

    enter(page, add_key(second))

    expect(page.locator("#user")).to_contain_text(second)
    expect(folders).to_have_text(["All pictures"])
    expect(thumb).to_be_checked()
    assert "dismissals" not in page.evaluate("JSON.stringify([sessionStorage, location.href, document.title])")
