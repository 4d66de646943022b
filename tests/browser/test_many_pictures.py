"""Work on many pictures redraws the page once, and not for each picture."""

from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from tests.browser.actions import row, visit
from tests.browser.interception import intercept
from tests.browser.library_view import keys_below, retag, stored, type_folder
from tests.browser.undo_actions import in_trash

COUNT = 12
MOVES_AT_ONCE = 6
# The observer is called once for all that changes together.
COUNT_REDRAWS = """() => {
    window.redraws = {}
    for (const id of ["pictures", "dock"]) {
        redraws[id] = 0
        const observer = new MutationObserver(() => redraws[id]++)
        observer.observe(document.getElementById(id), { childList: true, subtree: true })
    }
}"""


def open_folder(page, stack, count):
    """Adds images to a folder, selects all that it has, and returns the new ones.

    The page's clock then stands still, so a slow machine causes no further redraws.
    """
    images = [stored(stack, f"{number}.jpg", key=f"many/{number}.jpg") for number in range(count)]
    page.clock.install()
    visit(page, f"{stack.url}/?folder=many")
    page.get_by_label("Select 0.jpg").check()
    page.keyboard.press("Control+a")
    expect(page.locator("#selected")).to_have_text(f"{len(keys_below(stack, 'many/'))} selected")
    page.clock.pause_at(datetime.now(UTC) + timedelta(seconds=20))
    return images


def move(page):
    page.locator("#move-selected").click()
    type_folder(page, "elsewhere")


def trash(page):
    page.locator("#delete-selected").click()


def undo(page):
    page.get_by_role("button", name="Undo").click()


def assert_few_redraws(page, end):
    expect(page.get_by_text(f"{COUNT} pictures {end}").first).to_be_visible()
    redraws = page.evaluate("redraws")
    page.evaluate("() => { redraws.pictures = redraws.dock = 0 }")
    assert redraws["pictures"] <= 2
    assert redraws["dock"] <= 4


@pytest.mark.parametrize(
    ("action", "end", "end_of_undo"),
    [(move, "moved to elsewhere", "moved back"), (trash, "are in the trash", "are restored")],
)
def test_tiles_leave_and_return_together(page, stack, action, end, end_of_undo):
    open_folder(page, stack, COUNT)
    page.evaluate(COUNT_REDRAWS)

    action(page)
    assert_few_redraws(page, end)
    expect(page.locator(".row")).to_have_count(0)
    expect(page.locator("#selection")).to_be_hidden()

    undo(page)
    assert_few_redraws(page, end_of_undo)
    expect(page.locator(".row .name")).to_have_text([f"{number}.jpg" for number in reversed(range(COUNT))])


def test_tiles_get_their_tags_together(page, stack):
    open_folder(page, stack, COUNT)
    page.evaluate(COUNT_REDRAWS)

    retag(page, "autumn", "Add")

    assert_few_redraws(page, "tagged")
    expect(row(page, "autumn")).to_have_count(COUNT)


def stall(page, image):
    """Leaves the requests about this image without a response."""
    intercept(page, f"**/images/{image['id']}*", lambda _: None)


def move_until_it_stalls(page, images):
    """Moves the images, but only the last gets a response. Returns the requests once the page has dealt with that.

    The page begins with the last image, and that response lets it send one more request.
    """
    for image in images[:-1]:
        stall(page, image)
    sent = []
    page.on("request", lambda request: request.method == "PATCH" and sent.append(request))
    with page.expect_request(lambda _: len(sent) == MOVES_AT_ONCE + 1):
        move(page)
    return sent


def test_work_that_stalls_shows_what_is_done(page, stack):
    images = open_folder(page, stack, 9)
    sent = move_until_it_stalls(page, images)

    page.clock.run_for(1000)

    expect(page.locator(".row")).to_have_count(8)
    expect(page.locator("#selected")).to_have_text("8 selected")
    expect(page.get_by_role("region", name="Moving")).to_contain_text("Moving 2 of 9")
    assert len(sent) == MOVES_AT_ONCE + 1


def test_work_that_goes_on_steadily_shows_what_is_done_each_second(page, stack):
    images = open_folder(page, stack, 9)
    waiting = []
    for image in images[:-1]:
        intercept(page, f"**/images/{image['id']}*", lambda route: waiting.append(route))
    with page.expect_request(f"**/images/{images[-1 - MOVES_AT_ONCE]['id']}*"):
        move(page)
    page.clock.run_for(600)
    with page.expect_request(f"**/images/{images[-2 - MOVES_AT_ONCE]['id']}*"):
        waiting[0].continue_()

    page.clock.run_for(400)

    expect(page.locator(".row")).to_have_count(7)
    expect(page.locator("#selected")).to_have_text("7 selected")


def test_a_picture_that_has_moved_can_be_selected_in_another_list(page, stack):
    images = open_folder(page, stack, 9)
    move_until_it_stalls(page, images)

    page.locator("#path").get_by_role("link", name="All pictures").click()
    expect(row(page, "elsewhere")).to_have_count(1)
    page.get_by_label("Select 8.jpg").check()
    page.clock.run_for(1000)

    expect(page.get_by_label("Select 8.jpg")).to_be_checked()


def test_of_two_pictures_with_one_name_the_first_keeps_it_even_if_it_is_slow(page, stack):
    second, first = (stored(stack, "a.jpg", key=f"many/{folder}/a.jpg") for folder in ("x", "y"))
    (other,) = open_folder(page, stack, 1)
    waiting = []
    intercept(page, f"**/images/{first['id']}*", lambda route: waiting.append(route))
    sent = []
    page.on("request", lambda request: sent.append(request.url))
    with page.expect_response(f"**/images/{other['id']}*"):
        move(page)
    expect(page.get_by_role("region", name="Moving")).to_be_visible()
    assert not any(f"/images/{second['id']}" in url for url in sent)

    waiting[0].continue_()

    expect(page.get_by_role("region", name="Moving")).to_contain_text("3 pictures moved")
    keys = [stack.final(stack.as_user(), image["id"])["key"] for image in (first, second)]
    assert keys == ["elsewhere/a.jpg", "elsewhere/a-2.jpg"]


def test_undo_reads_only_the_pictures_that_have_changed_since_their_move(page, stack):
    untouched, tagged, moved_on, trashed = open_folder(page, stack, 4)
    move(page)
    report = page.get_by_role("region", name="Moving")
    expect(report).to_contain_text("4 pictures moved")
    for image, change in ((tagged, {"tags": ["new"]}), (moved_on, {"key": "other.jpg"}), (trashed, {"trashed": True})):
        stack.http.patch(image["links"]["self"], json=change, headers=stack.as_user()).raise_for_status()
    methods = []
    page.on("request", lambda request: request.url.endswith(untouched["id"]) and methods.append(request.method))

    undo(page)

    expect(report).to_contain_text("2 of 4 moved back")
    reasons = report.get_by_role("listitem")
    expect(reasons.filter(has_text="2.jpg")).to_contain_text("It was moved or replaced meanwhile.")
    expect(reasons.filter(has_text="3.jpg")).to_contain_text("It is in the trash.")
    assert in_trash(stack) == ["elsewhere/3.jpg"]
    assert keys_below(stack, "many/") == ["0.jpg", "1.jpg"]
    assert methods == ["PATCH"]
