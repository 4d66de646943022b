"""Uploads and folders stay whole when users cancel, or rename in between."""

import pytest
from playwright.sync_api import expect

from tests.browser.actions import PHOTO, UPLOADS, expect_done, file, row, send, visit
from tests.browser.interception import intercept
from tests.browser.library_view import choose, keys_below, stored, type_folder


def hold_first_upload(page, *files):
    """Sends the files, and returns a list with the first upload's route."""
    held = []
    intercept(page, UPLOADS, lambda route: held.append(route) if not held else route.continue_())
    with page.expect_request(UPLOADS):
        send(page, *files)
    return held


def test_the_second_of_two_equal_files_is_sent_if_the_first_is_cancelled(page, stack):
    visit(page, f"{stack.url}/?folder=equal")
    hold_first_upload(page, file("first.jpg", PHOTO), file("second.jpg", PHOTO), file("third.jpg", PHOTO))

    page.get_by_label("Cancel: first.jpg").click()

    report = page.get_by_role("region", name="Uploads")
    expect(report).to_contain_text("1 cancelled")
    expect(report).to_contain_text("1 picture added")
    expect(report).to_contain_text("You have it already, as equal/second.jpg")
    assert keys_below(stack, "equal/") == ["second.jpg"]


@pytest.mark.parametrize("action", ["Rename or move", "Delete the folder"])
def test_a_folder_waits_for_the_files_that_upload_into_it(page, stack, action):
    stored(stack, "there.jpg", key="old/there.jpg")
    visit(page, f"{stack.url}/?folder=old/deep")
    held = hold_first_upload(page, file("late.jpg"))
    page.locator("#path").get_by_role("link", name="old").click()

    choose(page, action)

    expect(page.locator("#said")).to_contain_text("still being uploaded to “old”")
    expect(page.get_by_role("dialog")).to_have_count(0)
    held[0].continue_()
    expect(page.get_by_role("region", name="Uploads")).to_contain_text("1 picture added")
    choose(page, "Rename or move")
    type_folder(page, "new")
    expect(page.get_by_role("region", name="Moving")).to_contain_text("2 pictures moved")
    assert keys_below(stack, "new/") == ["deep/late.jpg", "there.jpg"]


def test_files_wait_for_a_folder_that_is_being_renamed(page, stack):
    image = stored(stack, "there.jpg", key="old/there.jpg")
    visit(page, f"{stack.url}/?folder=old")
    held = []
    intercept(page, f"**/images/{image['id']}*", lambda route: held.append(route), times=1)
    choose(page, "Rename or move")
    with page.expect_request(f"**/images/{image['id']}*"):
        type_folder(page, "new")

    send(page, file("late.jpg"))

    expect(page.locator("#said")).to_contain_text("Add the files again")
    held[0].continue_()
    expect(page.locator("#path [aria-current]")).to_have_text("new")
    send(page, file("late.jpg"))
    expect_done(page, "late.jpg")
    assert keys_below(stack, "new/") == ["late.jpg", "there.jpg"]


def test_a_phone_shows_the_trash_beside_many_folders(page, stack):
    for number in range(6):
        stored(stack, "pan.jpg", key=f"folder number {number}/pan.jpg", tag=f"tag-{number}")
    page.set_viewport_size({"width": 390, "height": 660})
    visit(page, stack.url)
    expect(page.get_by_role("navigation", name="Folders").get_by_role("link")).to_have_count(6)
    expect(row(page, "pan.jpg")).to_have_count(6)

    expect(page.get_by_role("link", name="Trash")).to_be_in_viewport(ratio=1)
