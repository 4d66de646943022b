"""A double click counts once, and Undo takes back what the screen names."""

import pytest
from playwright.sync_api import expect

from tests.browser.actions import row, visit
from tests.browser.interception import intercept
from tests.browser.library_view import keys_below, retag, stored
from tests.browser.undo_actions import change, delete, in_trash, move

NO_UNDO = "The last change can't be undone. Ctrl+Z undoes only moves, also those to the trash."


@pytest.fixture
def pictures(stack):
    return {name: stored(stack, f"{name}.jpg", key=f"from/{name}.jpg") for name in "cba"}


def middle_of(element):
    box = element.bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


def click_again(page):
    """The second half of a double click."""
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)


@pytest.mark.usefixtures("pictures")
def test_a_double_click_deletes_one_picture(page, stack):
    visit(page, f"{stack.url}/?folder=from")
    delete(page, "a.jpg")

    click_again(page)

    # Deletions take turns, so this one ends last.
    delete(page, "c.jpg")
    assert in_trash(stack) == ["from/a.jpg", "from/c.jpg"]


def test_a_double_click_does_not_answer_the_trashs_question(page, stack, pictures):
    change(stack, pictures["a"], trashed=True)
    visit(page, stack.url)
    page.locator("#side").get_by_text("Trash").click()
    page.get_by_label("Delete for good: a.jpg").click()
    answer = page.get_by_role("dialog").get_by_role("button", name="Delete for good")

    # In some windows, the answer appears under the pointer.
    page.mouse.move(*middle_of(answer))
    click_again(page)

    assert answer.is_visible()
    assert in_trash(stack) == ["from/a.jpg"]
    answer.click()
    expect(page.locator("#undo")).to_contain_text("“a.jpg” deleted for good.")


@pytest.mark.usefixtures("pictures")
def test_a_double_click_on_a_dialogs_button_does_not_hit_what_lies_beneath(page, stack):
    visit(page, f"{stack.url}/?folder=from")
    page.get_by_label("Select a.jpg").check()
    page.locator("#move-selected").click()
    page.get_by_role("dialog").get_by_role("button", name="Cancel").click()

    page.mouse.move(*middle_of(row(page, "b.jpg")))
    click_again(page)

    assert page.locator("#selected").text_content() == "1 selected"
    # Two quick clicks on one control still count twice.
    page.get_by_label("Select c.jpg").dblclick()
    expect(page.get_by_label("Select c.jpg")).not_to_be_checked()


@pytest.mark.usefixtures("pictures")
def test_the_keyboard_does_not_undo_past_new_tags_but_the_button_does(page, stack):
    visit(page, f"{stack.url}/?folder=from")
    delete(page, "a.jpg")
    page.get_by_label("Select b.jpg").check()
    retag(page, "red", "Add")
    expect(page.locator("#said")).to_have_text("1 picture tagged.")

    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_have_text(NO_UNDO)
    assert in_trash(stack) == ["from/a.jpg"]
    page.locator("#undo").get_by_role("button", name="Undo").click()
    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored.")


def test_any_request_that_changes_something_stops_the_keyboard(page, stack, pictures):
    send = """async ([path, options]) => {
        const { service } = await import("./static/api.js")
        return service.read(path, options).then(() => "done", (error) => error.status)
    }"""
    visit(page, f"{stack.url}/?folder=from")
    delete(page, "a.jpg")
    delete(page, "b.jpg")
    picture = f"api/v1/images/{pictures['c']['id']}"
    link = [f"{picture}/links", {"method": "POST", "json": {"processing": "resize:50"}}]
    refused = [picture, {"method": "PATCH", "json": {"focus": "nowhere"}}]
    assert [page.evaluate(send, each) for each in (link, refused)] == ["done", 422]
    page.keyboard.press("Control+z")
    expect(page.locator("#undo")).to_contain_text("“b.jpg” is restored.")

    assert page.evaluate(send, [picture, {"method": "PATCH", "json": {"private": True}}]) == "done"
    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_have_text(NO_UNDO)
    assert in_trash(stack) == ["from/a.jpg"]


def test_tagging_counts_only_the_pictures_that_change(page, stack, pictures):
    visit(page, f"{stack.url}/?folder=from")
    for name in "abc":
        page.get_by_label(f"Select {name}.jpg").check()
    said = page.locator("#said")

    retag(page, "red", "Remove")
    expect(said).to_have_text("Nothing changed: no selected picture has “red”.")
    change(stack, pictures["a"], tags=["red"])
    retag(page, "red", "Add")
    expect(said).to_have_text("2 of 3 tagged. The rest had “red” already.")


def test_undo_after_try_again_moves_all_back(page, stack, pictures):
    visit(page, f"{stack.url}/?folder=from")
    address = f"**/images/{pictures['b']['id']}*"
    intercept(page, address, lambda route: route.fulfill(status=403, json={"detail": "Not now."}))
    report = move(page, "a.jpg", "b.jpg")
    expect(report).to_contain_text("1 of 2")
    page.unroute(address)
    report.get_by_role("button", name="Try again").click()
    expect(row(page, "b.jpg")).to_have_count(0)

    report.get_by_role("button", name="Undo").click()

    expect(report).to_contain_text("moved back")
    assert keys_below(stack, "from/") == ["a.jpg", "b.jpg", "c.jpg"]


@pytest.mark.usefixtures("pictures")
def test_the_keyboard_does_not_undo_past_a_deletion_for_good(page, stack):
    visit(page, f"{stack.url}/?folder=from")
    delete(page, "a.jpg")
    delete(page, "b.jpg")
    page.locator("#side").get_by_text("Trash").click()
    page.get_by_label("Delete for good: a.jpg").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete for good").click()
    expect(page.locator("#undo")).to_contain_text("deleted for good")

    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_have_text(NO_UNDO)
    assert in_trash(stack) == ["from/b.jpg"]


def test_the_keyboard_does_not_undo_past_a_deleted_size(page, stack, pictures):
    size = f"{pictures['b']['links']['self']}/renditions/small"
    stack.http.put(size, headers=stack.as_user(), json={"processing": "resize:50"}).raise_for_status()
    stack.final(stack.as_user(), pictures["b"]["id"])
    visit(page, f"{stack.url}/?folder=from")
    delete(page, "a.jpg")
    row(page, "b.jpg").locator(".name").click()
    page.locator("#made summary").click()
    page.get_by_label("Delete the size small").click()
    expect(page.get_by_text("The size “small” is deleted.")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.locator("#detail")).to_be_hidden()

    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_have_text(NO_UNDO)
    assert in_trash(stack) == ["from/a.jpg"]
