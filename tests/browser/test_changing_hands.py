"""A tab's history shows the next person nothing of the one before."""

import os
import shutil
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.actions import row, visit
from tests.browser.conftest import WINDOW
from tests.browser.interception import intercept
from tests.browser.library_view import stored
from tests.browser.other_views import open_as_admin, search


@pytest.fixture
def caching_page(browser):
    """A window with the back/forward cache, which Playwright usually turns off."""
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    caching = browser.browser_type.launch(
        executable_path=program,
        channel=None if program else "chrome",
        chromium_sandbox=os.getuid() != 0,
        ignore_default_args=["--disable-back-forward-cache"],
        args=["--disable-gpu", "--enable-bfcache"],
    )
    with closing(caching):
        yield caching.new_page(viewport=WINDOW)


def go(page, steps):
    """Returns once the other entry is the current one. Playwright's `go_back` misses a page from the cache."""
    session = page.context.new_cdp_session(page)
    history = session.send("Page.getNavigationHistory")
    index = history["currentIndex"] + steps
    with page.expect_event("framenavigated"):
        session.send("Page.navigateToHistoryEntry", {"entryId": history["entries"][index]["id"]})
    session.detach()


def become(page, name):
    with page.expect_event("load"):
        page.get_by_label("Demo user").select_option(name)
    expect(page.get_by_label("Demo user")).to_have_value(name)


def follow_an_ended_session(page, name):
    """Nobody logs out. The page finds another person logged in."""
    page.evaluate("(name) => { sessionStorage.removeItem('tokens'); sessionStorage.setItem('user', name) }", name)
    page.reload()
    expect(page.get_by_label("Demo user")).to_have_value(name)


def expect_top_of_other(page, stack):
    expect(page.get_by_label("Demo user")).to_have_value("other")
    expect(page.locator("#path a")).to_have_text(["All pictures"])
    expect(page.locator("#search")).to_have_value("")
    expect(page).to_have_url(f"{stack.url}/")
    assert "merger" not in page.content()


def test_no_earlier_or_later_entry_shows_the_first_persons_folder_search_or_picture(page, stack):
    stored(stack, "plan.jpg", key="merger/plan.jpg")
    visit(page, f"{stack.url}/?q=merger")
    page.locator("#folders").get_by_role("link", name="merger").click()
    page.locator("#search").fill("plan")
    page.wait_for_url("**q=plan")
    row(page, "plan.jpg").get_by_role("link").click()
    expect(page.locator("#detail")).to_be_visible()
    page.keyboard.press("Escape")
    page.wait_for_url("**q=plan")
    become(page, "other")

    for steps in (-1, -3, 2, -1):
        go(page, steps)
        expect_top_of_other(page, stack)

    # Their own history works.
    page.locator("#search").fill("mine")
    page.wait_for_url("**q=mine")
    page.locator("#open-trash").click()
    page.reload()
    expect(page.locator("#path a")).to_contain_text(["Trash"])
    page.go_back()
    expect(page.locator("#search")).to_have_value("mine")


def test_a_page_from_the_back_forward_cache_is_not_shown_to_the_next_person(caching_page, stack):
    page = caching_page
    stored(stack, "plan.jpg", key="merger/plan.jpg")
    page.add_init_script("addEventListener('pageshow', (it) => it.persisted && localStorage.setItem('cached', 'yes'))")
    # An open stream may keep a page out of the cache.
    intercept(page, "**/api/v1/events*", lambda route: route.abort())
    page.goto(f"{stack.url}/?folder=merger/&q=plan")
    expect(page.locator("#search")).to_have_value("plan")
    become(page, "other")

    go(page, -1)

    expect_top_of_other(page, stack)
    assert page.evaluate("localStorage.getItem('cached')") == "yes"


def test_forward_shows_nothing_of_somebody_who_did_not_log_out(page, stack):
    visit(page, stack.url)
    visit(page, f"{stack.url}/?folder=merger/&q=plan")
    page.go_back()
    expect(page.locator("#page")).to_be_visible()
    follow_an_ended_session(page, "other")

    page.go_forward()

    expect_top_of_other(page, stack)


def test_an_admins_searches_of_the_activity_are_gone_too(page, stack):
    open_as_admin(page, f"{stack.url}/?view=activity&target=merger.jpg")
    search(page, "Done by", "ann")
    page.wait_for_url("**actor=ann")
    page.get_by_role("link", name="Pictures").click()
    become(page, "admin-user")

    for _ in range(2):
        go(page, -1)
        expect(page.locator("#activity [role=status]")).not_to_be_empty()
        expect(page.get_by_label("Picture or key")).to_have_value("")
        expect(page).to_have_url(f"{stack.url}/?view=activity")


def test_switching_to_the_admin_keeps_the_search_that_asked_for_it(page, stack):
    page.goto(f"{stack.url}/?view=activity&target=cat.jpg")

    page.get_by_role("button", name="Switch to admin-user").click()

    expect(page.get_by_label("Picture or key")).to_have_value("cat.jpg")
