"""A move or a deletion happens, but its response never reaches the page."""

import pytest
from playwright.sync_api import expect

from tests.browser.actions import visit
from tests.browser.interception import intercept
from tests.browser.library_view import keys_below, stored
from tests.browser.undo_actions import change, in_trash, move


@pytest.fixture
def picture(stack):
    return stored(stack, "a.jpg", key="from/a.jpg")


def lose_responses(page, picture, *methods):
    """The service gets the requests, but a proxy reports a long outage. Returns what ends that."""

    def lose(route):
        if route.request.method not in methods:
            return route.continue_()
        route.fetch()
        return route.fulfill(status=504, headers={"Retry-After": "600"})

    address = f"**/images/{picture['id']}*"
    intercept(page, address, lose)
    return lambda: page.unroute(address)


@pytest.mark.parametrize(
    ("lost", "words"), [(["PATCH"], "1 picture moved to to"), (["PATCH", "GET"], "1 not confirmed")]
)
def test_a_move_is_no_failure_and_is_undone(page, stack, picture, lost, words):
    visit(page, f"{stack.url}/?folder=from")
    end_outage = lose_responses(page, picture, *lost)

    report = move(page, "a.jpg")

    expect(report).to_contain_text(words)
    expect(report).not_to_contain_text("failed")
    assert keys_below(stack, "to/") == ["a.jpg"]
    end_outage()
    report.get_by_role("button", name="Undo").click()
    expect(report).to_contain_text("1 picture moved back")
    assert keys_below(stack, "from/") == ["a.jpg"]


@pytest.mark.parametrize(
    ("lost", "words"), [(["PATCH"], "“a.jpg” is in the trash."), (["PATCH", "GET"], "“a.jpg” may be in the trash.")]
)
def test_a_deletion_is_no_failure_and_is_undone(page, stack, picture, lost, words):
    visit(page, f"{stack.url}/?folder=from")
    end_outage = lose_responses(page, picture, *lost)

    page.get_by_label("Delete: a.jpg").click()

    expect(page.locator("#undo")).to_contain_text(words)
    expect(page.get_by_text("1 failed")).to_have_count(0)
    assert in_trash(stack) == ["from/a.jpg"]
    end_outage()
    page.keyboard.press("Control+z")
    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored.")
    assert in_trash(stack) == []


def test_a_deletion_for_good_is_no_failure(page, stack, picture):
    change(stack, picture, trashed=True)
    visit(page, stack.url)
    page.locator("#side").get_by_text("Trash").click()
    lose_responses(page, picture, "DELETE")

    page.get_by_label("Delete for good: a.jpg").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete for good").click()

    expect(page.locator("#undo")).to_contain_text("“a.jpg” deleted for good.")
