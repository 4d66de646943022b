"""The page offers a way on after the network was gone for a moment."""

import pytest
from playwright.sync_api import expect

from tests.browser.detail_view import opened, stored
from tests.browser.interception import intercept


def test_the_playground_goes_on_after_it_was_opened_without_a_network(page, stack):
    detail = opened(page, stack, stored(stack, "cat.jpg"))
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    page.context.set_offline(True)
    detail.get_by_role("link", name="Playground").click()
    expect(page.locator("#preview-problem")).to_contain_text("can't be reached")
    page.context.set_offline(False)

    page.locator("#preview-problem").get_by_role("button", name="Try again").click()

    expect(page.locator("#preview-facts")).to_contain_text("400 × 200")
    assert "/playground?steps=" in page.url


@pytest.mark.parametrize(
    "break_it",
    [
        lambda route: route.abort(),
        lambda route: route.fulfill(content_type="text/javascript", body="export const a = ("),
    ],
    ids=["lost", "cut off"],
)
def test_the_page_says_that_a_script_didnt_load_and_reloads(browser, stack, break_it):
    # The fixture `page` fails a test whose scripts don't load.
    with browser.new_context() as context:
        page = context.new_page()
        intercept(page, "**/static/words.js", break_it)
        page.goto(stack.url)
        notice = page.get_by_role("alert").filter(has_text="This page didn't load completely")
        expect(notice).to_be_visible()
        page.unroute_all()

        notice.get_by_role("button", name="Reload").click()

        expect(notice).to_have_count(0)
        expect(page.locator("#empty")).to_be_visible()
