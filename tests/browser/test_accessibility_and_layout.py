"""The page for everybody: accessible to all, on any window, with thousands of pictures."""

import json
import re
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import Page, Route, expect

from tests.browser.accessibility import COLOUR_RULES, assert_accessible
from tests.browser.actions import CUT_OFF, LARGE, PHOTO, expect_done, file, row, send
from tests.browser.interception import intercept
from tests.support.running.stack import Stack


def add_folder_and_tag(stack: Stack) -> None:
    """The page shows their controls only if a picture has them."""
    user = stack.as_user()
    long = "long" * 15
    stack.final(user, stack.upload(user, PHOTO, processing="resize:200", key=f"{long}/cat.jpg", tag=long).json()["id"])


def assert_accessible_in_both_schemes(page: Page) -> None:
    """The dark scheme differs only in its colours."""
    assert_accessible(page)
    page.emulate_media(color_scheme="dark")
    assert_accessible(page, COLOUR_RULES)
    page.emulate_media(color_scheme="light")


def test_accessible(page: Page, stack: Stack) -> None:
    add_folder_and_tag(stack)
    page.emulate_media(color_scheme="light", reduced_motion="reduce")
    page.goto(stack.url)
    send(page, file("good.jpg"), file("bad.jpg", CUT_OFF))
    expect_done(page, "good.jpg")
    expect(row(page, "bad.jpg")).to_contain_text("damaged")
    expect(page.get_by_role("region", name="Uploads")).to_contain_text("Finished")
    assert_accessible_in_both_schemes(page)
    page.get_by_role("button", name="Sizes").click()
    page.get_by_role("button", name="+ size").click()
    assert_accessible_in_both_schemes(page)
    page.keyboard.press("Escape")

    page.get_by_role("link", name="good.jpg").first.click()
    expect(page.get_by_label("Set the focus")).to_be_enabled()
    assert_accessible_in_both_schemes(page)


def test_nothing_is_cut_off(page: Page, stack: Stack) -> None:
    def assert_at_each_width(condition: str) -> None:
        for width in (320, 3840, 1280):
            page.set_viewport_size({"width": width, "height": 800})
            expect(page.locator("html")).to_have_js_property("clientWidth", width)
            assert page.locator("#detail").evaluate(f"(dialog) => {condition}"), width

    add_folder_and_tag(stack)
    page.goto(stack.url)
    send(page, file("large-picture-with-a-very-long-name-that-does-not-fit-into-a-small-window-at-all.jpg", LARGE))
    expect_done(page, "large-picture")
    fits = "document.documentElement.scrollWidth <= innerWidth"
    assert_at_each_width(fits)

    page.get_by_role("link", name="large-picture").first.click()
    expect(page.locator("#detail")).to_be_visible()
    assert_at_each_width(f"{fits} && dialog.scrollWidth <= dialog.clientWidth")


def test_pictures_fill_a_phone(page: Page, stack: Stack) -> None:
    user = stack.as_user()
    stack.final(user, stack.upload(user, PHOTO, "phone.jpg", key="phone/a/b/phone.jpg", tag="phone").json()["id"])
    page.set_viewport_size({"width": 390, "height": 660})
    page.goto(f"{stack.url}/?folder=phone/a/")
    expect(page.get_by_role("navigation", name="Folders").get_by_role("link")).to_have_text(["b"])
    page.get_by_label("Select phone.jpg").check()

    assert row(page, "phone.jpg").evaluate("(row) => row.getBoundingClientRect().top") <= 660 / 4
    middles = page.locator("#selection > :visible").evaluate_all(
        "(all) => all.map((each) => each.offsetTop + each.offsetHeight / 2)"
    )
    assert max(middles) - min(middles) <= 1
    assert page.locator("#selected").evaluate("(count) => count.scrollWidth <= count.clientWidth")
    assert_accessible(page)


@pytest.mark.slow
def test_only_what_is_near_the_window_is_drawn(page: Page, stack: Stack) -> None:
    """The list has five hundred pictures, which are made up from one."""
    user = stack.as_user()
    made = stack.final(user, stack.upload(user, PHOTO).json()["id"])

    def list_page(route: Route) -> None:
        first = int(parse_qs(urlsplit(route.request.url).query).get("cursor", ["0"])[0])
        items = [made | {"id": f"{99999 - number}{made['id'][5:]}"} for number in range(first, first + 100)]
        route.fulfill(body=json.dumps({"items": items, "next_cursor": str(first + 100) if first < 400 else None}))

    intercept(page, re.compile(r"/api/v1/images\?"), list_page)
    page.goto(stack.url)
    page.evaluate("""async () => {
        while (document.querySelectorAll(".row").length < 500) {
            scrollTo(0, document.body.scrollHeight)
            await new Promise(requestAnimationFrame)
        }
    }""")

    drawn = (
        '[...document.querySelectorAll(".name")]'
        ".filter((name) => name.checkVisibility({ contentVisibilityAuto: true })).length"
    )
    # No group but the last ends in the middle of a row.
    assert page.locator("#pictures ul").evaluate_all("(all) => all.map((ul) => ul.childElementCount)") == [120] * 4 + [
        20
    ]
    assert 5 < page.evaluate(drawn) < 100
