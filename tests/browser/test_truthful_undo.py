"""Undo and the reports say what has happened, also if something fails or changes in between."""

import pytest
from playwright.sync_api import expect

from tests.browser.actions import PHOTO, UPLOADS, expect_done, file, row, send, visit
from tests.browser.detail_view import halves, opened, read
from tests.browser.detail_view import stored as stored_with
from tests.browser.interception import intercept
from tests.browser.library_view import choose, keys_below, stored, type_folder
from tests.browser.other_views import open_as_admin
from tests.browser.undo_actions import change, delete, in_trash, move


@pytest.fixture
def pictures(stack):
    return {name: stored(stack, f"{name}.jpg", key=f"from/{name}.jpg") for name in "cba"}


@pytest.fixture
def folder(page, stack, pictures):
    visit(page, f"{stack.url}/?folder=from")
    return pictures


def address_of(image):
    return f"**/images/{image['id']}*"


def fail_once(page, image):
    """An outage that is too long to wait for. Offline, the client gives up in the same way, but half a minute later."""
    intercept(page, address_of(image), lambda route: route.fulfill(status=503, headers={"Retry-After": "600"}), times=1)


def rename(page, name):
    choose(page, "Rename or move")
    type_folder(page, name)
    expect(page.locator("#path [aria-current]")).to_have_text(name)
    return page.get_by_role("region", name="Moving")


@pytest.mark.parametrize("again", ["button", "keyboard"])
def test_a_deletion_stays_the_latest_step_until_it_is_undone(page, stack, folder, again):
    delete(page, "a.jpg")
    delete(page, "b.jpg")
    fail_once(page, folder["b"])
    undo = page.locator("#undo").get_by_role("button", name="Undo")
    undo.click()
    expect(page.get_by_text("0 of 1 restored", exact=True)).to_be_visible()

    undo.click() if again == "button" else page.keyboard.press("Control+z")

    expect(page.locator("#undo")).to_contain_text("“b.jpg” is restored.")
    assert in_trash(stack) == ["from/a.jpg"]


def test_a_partly_undone_deletion_offers_the_rest(page, stack, folder):
    page.get_by_label("Select a.jpg").check()
    page.get_by_label("Select b.jpg").check()
    page.keyboard.press("Delete")
    notice = page.locator("#undo")
    expect(notice).to_contain_text("2 pictures are in the trash.")
    fail_once(page, folder["b"])

    notice.get_by_role("button", name="Undo").click()

    expect(notice).to_contain_text("“a.jpg” is restored. “b.jpg” is still in the trash.")
    notice.get_by_role("button", name="Undo").click()
    expect(notice).to_contain_text("“b.jpg” is restored.")
    assert in_trash(stack) == []


def test_the_keyboard_does_not_pass_a_step_that_is_being_undone(page, stack, folder):
    delete(page, "a.jpg")
    delete(page, "b.jpg")
    held = []
    intercept(page, address_of(folder["b"]), lambda route: held.append(route) if not held else route.continue_())
    with page.expect_request(address_of(folder["b"])):
        page.keyboard.press("Control+z")

    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_contain_text("One moment")
    held[0].continue_()
    expect(page.locator("#undo")).to_contain_text("“b.jpg” is restored.")
    assert in_trash(stack) == ["from/a.jpg"]


@pytest.mark.parametrize("again", ["button", "keyboard"])
def test_a_move_stays_the_latest_step_until_it_is_undone(page, stack, folder, again):
    delete(page, "a.jpg")
    report = move(page, "b.jpg")
    expect(report).to_contain_text("1 picture moved to to")
    fail_once(page, folder["b"])
    page.keyboard.press("Control+z")
    expect(report).to_contain_text("0 of 1 moved back")

    report.get_by_role("button", name="Try again").click() if again == "button" else page.keyboard.press("Control+z")

    expect(report).to_contain_text("1 picture moved back")
    assert (keys_below(stack, "from/"), in_trash(stack)) == (["b.jpg", "c.jpg"], ["from/a.jpg"])
    expect(page.locator(".row .name")).to_have_count(2)
    page.keyboard.press("Control+z")
    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored.")
    page.keyboard.press("Control+z")
    expect(page.locator("#said")).to_have_text("There is nothing to undo.")


def test_a_step_that_can_never_be_undone_does_not_block_older_ones(page, stack, folder):
    delete(page, "a.jpg")
    report = move(page, "b.jpg")
    expect(report).to_contain_text("1 picture moved to to")
    delete(page, "c.jpg")
    change(stack, folder["b"], key="elsewhere/b.jpg")
    stack.http.delete(folder["c"]["links"]["self"], headers=stack.as_user()).raise_for_status()

    page.keyboard.press("Control+z")
    expect(page.locator("#undo")).to_contain_text("“c.jpg” is deleted for good")
    page.keyboard.press("Control+z")
    expect(report).to_contain_text("It was moved or replaced meanwhile.")
    page.keyboard.press("Control+z")

    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored.")


@pytest.mark.parametrize("is_taken", [False, True])
@pytest.mark.usefixtures("folder")
def test_an_undone_deletion_follows_its_renamed_folder(page, stack, is_taken):
    delete(page, "a.jpg")
    rename(page, "to")
    if is_taken:
        stored(stack, "other.jpg", key="to/a.jpg")

    page.locator("#undo").get_by_role("button", name="Undo").click()

    expect(page.locator("#undo")).to_contain_text("is restored")
    assert keys_below(stack, "to/") == ["a-2.jpg"] * is_taken + ["a.jpg", "b.jpg", "c.jpg"]


@pytest.mark.usefixtures("folder")
def test_an_undone_deletion_does_not_follow_an_undone_rename(page, stack):
    delete(page, "a.jpg")
    rename(page, "to")
    page.keyboard.press("Control+z")
    expect(page.locator("#path [aria-current]")).to_have_text("from")

    page.keyboard.press("Control+z")

    expect(page.locator("#undo").get_by_role("status")).to_have_text("“a.jpg” is restored.")
    assert keys_below(stack, "from/") == ["a.jpg", "b.jpg", "c.jpg"]


def test_a_restored_picture_that_is_out_of_sight_names_its_folder(page, stack, pictures):
    change(stack, pictures["a"], trashed=True)
    visit(page, f"{stack.url}/?view=trash")

    page.get_by_label("Restore: a.jpg").click()

    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored. It is in the folder “from”.")


def test_an_admin_is_asked_before_restoring_another_accounts_picture(page, stack, pictures):
    change(stack, pictures["a"], trashed=True)
    open_as_admin(page, f"{stack.url}/?view=trash")
    question = page.locator("#question")

    page.get_by_label("Restore: a.jpg").click()

    expect(question).to_contain_text("This includes 1 picture of")
    assert in_trash(stack) == ["from/a.jpg"]
    question.get_by_role("button", name="Restore").click()
    expect(page.locator("#undo")).to_contain_text("“a.jpg” is restored.")


def skip_twin(page):
    send(page, file("first.jpg", PHOTO), file("twin.jpg", PHOTO))
    uploads = page.get_by_role("region", name="Uploads")
    expect(uploads).to_contain_text("1 picture added")
    return uploads


@pytest.mark.usefixtures("folder")
def test_add_anyway_follows_its_renamed_folder(page, stack):
    uploads = skip_twin(page)
    rename(page, "to")

    uploads.get_by_role("button", name="Add anyway").click()

    expect(uploads).to_contain_text("2 pictures added")
    assert keys_below(stack, "from/") == []
    expect_done(page, "twin.jpg")


@pytest.mark.usefixtures("folder")
def test_add_anyway_names_its_folder_after_an_undone_rename(page):
    report = rename(page, "to")
    uploads = skip_twin(page)
    report.get_by_role("button", name="Undo").click()
    expect(page.locator("#path [aria-current]")).to_have_text("from")

    uploads.get_by_role("button", name="Add anyway").click()

    expect(uploads).to_contain_text("They are in the folder “to”.")


@pytest.mark.usefixtures("folder")
def test_undoing_a_rename_waits_for_uploads_and_says_where_they_stay(page, stack):
    report = rename(page, "to")
    held = []
    intercept(page, UPLOADS, lambda route: held.append(route) if not held else route.continue_())
    with page.expect_request(UPLOADS):
        send(page, file("late.jpg"))

    report.get_by_role("button", name="Undo").click()

    expect(page.locator("#said")).to_contain_text("still being uploaded to “to”")
    held[0].continue_()
    expect_done(page, "late.jpg")
    report.get_by_role("button", name="Undo").click()
    expect(report).to_contain_text("Other pictures are still in the folder “to”.")
    assert (keys_below(stack, "from/"), keys_below(stack, "to/")) == (["a.jpg", "b.jpg", "c.jpg"], ["late.jpg"])


def test_a_move_says_that_a_picture_was_trashed_elsewhere(page, stack, folder):
    page.get_by_label("Select a.jpg").check()
    change(stack, folder["a"], trashed=True)

    report = move(page, "b.jpg")

    expect(report).to_contain_text("1 of 2 moved to to")
    expect(report.get_by_role("listitem")).to_contain_text(
        "Somebody has deleted it. If it is restored, its path is to/a.jpg"
    )
    report.get_by_role("button", name="Undo").click()
    expect(report).to_contain_text("moved back")
    assert (keys_below(stack, "from/"), in_trash(stack)) == (["b.jpg", "c.jpg"], ["from/a.jpg"])


def test_a_move_leaves_a_picture_that_was_replaced_just_before(page, stack, folder):
    def replace_first(route):
        stored_with(stack, "new.png", content=halves("red", "white"), key="from/a.jpg", replace="true")
        route.continue_()

    intercept(page, address_of(folder["a"]), replace_first, times=1)

    report = move(page, "a.jpg", "b.jpg")

    expect(report).to_contain_text("1 of 2 moved to to")
    expect(report.get_by_role("listitem")).to_contain_text("It is an earlier version")
    assert (keys_below(stack, "from/"), keys_below(stack, "to/")) == (["a.jpg", "c.jpg"], ["b.jpg"])


@pytest.fixture
def versions(stack):
    return [
        stored_with(stack, f"{colour}.png", content=halves(colour, "white"), key="door.png", replace="true")
        for colour in ("red", "blue")
    ]


@pytest.mark.parametrize("moment", ["before the click", "just before the request"])
def test_the_old_picture_is_not_deleted_once_it_is_the_current_one(page, stack, versions, moment):
    old, new = versions
    notice = opened(page, stack, new).locator("#replacing")
    expect(notice).to_contain_text("Delete the old picture")

    def restore_first(route):
        if route.request.method == "PATCH":
            change(stack, old, key="door.png", replace=True)
        route.continue_()

    if moment == "before the click":
        change(stack, old, key="door.png", replace=True)
    else:
        intercept(page, address_of(old), restore_first)
    notice.get_by_role("button", name="Delete the old picture").click()

    expect(notice).to_contain_text("The old picture wasn't deleted. Somebody has restored this version")
    assert [read(stack, each)["trashed"] for each in versions] == [False, False]


def test_an_opened_earlier_version_is_not_deleted_once_it_is_the_current_one(page, stack, versions):
    old, _ = versions
    opened(page, stack, old)

    def restore_first(route):
        if route.request.method == "PATCH":
            change(stack, old, key="door.png", replace=True)
        route.continue_()

    intercept(page, address_of(old), restore_first)
    page.locator("#detail-delete").click()

    expect(page.get_by_text("Somebody has restored this version")).to_be_visible()
    assert [read(stack, each)["trashed"] for each in versions] == [False, False]


def test_undo_in_the_opened_picture_is_the_keyboards_step(page, stack, versions):
    notice = opened(page, stack, versions[1]).locator("#replacing")
    notice.get_by_role("button", name="Delete the old picture").click()
    notice.get_by_role("button", name="Undo").click()
    expect(notice).to_contain_text("Delete the old picture")
    page.keyboard.press("Escape")
    expect(row(page, "blue.png")).to_be_visible()

    page.keyboard.press("Control+z")

    expect(page.locator("#said")).to_have_text("There is nothing to undo.")
