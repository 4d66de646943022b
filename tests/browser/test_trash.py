"""Nothing is lost by a slip: the page's trash, Undo, and the keyboard."""

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import row, visit
from tests.browser.interception import intercept
from tests.browser.library_view import keys_below, stored


def in_folder(stack, folder, names):
    return [stored(stack, f"{folder}-{name}.jpg", key=f"{folder}/{folder}-{name}.jpg") for name in names]


def change(stack, image, **fields):
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json=fields).raise_for_status()


def state(stack, image):
    response = stack.http.get(image["links"]["self"], headers=stack.as_user())
    return "gone" if response.status_code == 404 else "trashed" if response.json()["trashed"] else "kept"


def test_the_keyboard_selects_deletes_and_undoes(page, stack):
    images = in_folder(stack, "keys", "dcba")
    visit(page, f"{stack.url}/?folder=keys/")
    names = page.locator(".row .name")
    notice = page.locator("#undo")
    press = page.keyboard.press
    names.first.focus()
    press("ArrowRight")
    press("Space")
    press("Tab")
    expect(page.get_by_label("Select none")).to_be_focused()
    press("Shift+Tab")
    expect(names.nth(1)).to_be_focused()

    press("Delete")
    expect(notice.get_by_role("status")).to_have_text("“keys-b.jpg” is in the trash.")
    expect(page.get_by_role("link", name="keys-c.jpg")).to_be_focused()
    press("Delete")
    expect(notice).to_contain_text("keys-c.jpg")
    assert [state(stack, each) for each in images] == ["kept", "trashed", "trashed", "kept"]
    press("Tab")
    expect(notice.get_by_role("button", name="Undo")).to_be_focused()
    press("Enter")
    expect(page.get_by_role("link", name="keys-c.jpg")).to_be_focused()
    press("Control+z")
    expect(names).to_have_text([f"keys-{name}.jpg" for name in "abcd"])

    # Neither in a text field nor under a dialog.
    press("Control+a")
    expect(page.locator("#selected")).to_have_text("4 selected")
    press("/")
    expect(page.get_by_role("searchbox")).to_be_focused()
    press("Delete")
    names.first.press("Enter")
    expect(page.locator("#detail")).to_be_visible()
    press("Delete")
    page.locator("#detail-delete").click()
    expect(notice).to_contain_text("“keys-a.jpg” is in the trash.")
    expect(page.get_by_role("link", name="keys-b.jpg")).to_be_focused()
    press("Escape")
    expect(page.locator("#selection")).to_be_hidden()
    assert [state(stack, each) for each in images] == ["kept", "kept", "kept", "trashed"]


def test_the_trash_restores_and_deletes_only_what_it_named(page, stack):
    taken, single, rescued, slow, late = images = in_folder(
        stack, "bin", ["taken", "long" * 30, "rescued", "slow", "late"]
    )
    for image in images[:4]:
        change(stack, image, trashed=True)
    in_folder(stack, "bin", ["taken"])
    page.goto(stack.url)
    page.locator("#side").get_by_text("Trash").click()
    page.reload()
    tile = row(page, "bin-taken.jpg")
    question = page.get_by_role("dialog")
    expect(tile).to_contain_text("Was in bin")
    expect(tile).to_contain_text("30 days left")
    expect(tile.locator("img")).to_have_js_property("naturalWidth", 100)
    assert_accessible(page)

    tile.get_by_role("button", name="Restore").click()
    expect(page.locator("#undo")).to_contain_text("“bin-taken.jpg” is restored as “bin-taken-2.jpg”")
    assert keys_below(stack, "bin/") == ["bin-late.jpg", "bin-taken-2.jpg", "bin-taken.jpg"]

    row(page, "bin-long").get_by_role("link").press("Delete")
    expect(question).to_contain_text(f"Delete “{single['filename']}” for good?")
    assert question.evaluate("(dialog) => dialog.scrollWidth === dialog.clientWidth")
    page.keyboard.press("Enter")
    expect(question).to_be_hidden()
    assert state(stack, single) == "trashed"

    page.get_by_role("button", name="Empty trash").click()
    expect(question).to_contain_text("delete 3 pictures for good? This can't be undone.")
    change(stack, rescued, trashed=False)
    change(stack, late, trashed=True)

    def limit(route):
        """A colleague restores it while the page waits for the rate limit."""
        if route.request.method != "DELETE" or state(stack, slow) == "kept":
            return route.fallback()
        change(stack, slow, trashed=False)
        return route.fulfill(status=429, headers={"Retry-After": "1"})

    intercept(page, f"**/images/{slow['id']}*", limit)
    question.get_by_role("button", name="Empty trash").click()
    expect(page.locator("#undo")).to_contain_text("2 pictures were restored meanwhile")
    assert [state(stack, each) for each in (taken, single, rescued, slow, late)] == [
        "kept",
        "gone",
        "kept",
        "kept",
        "trashed",
    ]


def test_earlier_versions_leave_the_trash_with_their_picture(page, stack):
    [earlier] = in_folder(stack, "versions", "a")
    file = stack.http.get(f"{earlier['links']['self']}/original", headers=stack.as_user()).content
    successor = stack.http.post(
        "/api/v1/images",
        headers=stack.as_user(),
        files={"image": ("versions-b.jpg", file + b"b")},
        data={"key": earlier["key"], "replace": "true"},
    ).json()
    stack.final(stack.as_user(), successor["id"])
    change(stack, successor, trashed=True)
    visit(page, stack.url)
    page.locator("#side").get_by_text("Trash").click()
    names = page.locator(".row .name").filter(has_text="versions-")
    expect(names).to_have_count(2)

    row(page, "versions-b.jpg").get_by_role("button", name="Restore").click()

    expect(names).to_have_count(0)
    assert state(stack, earlier) == "kept"


def test_the_page_copes_with_what_a_colleague_trashes_or_moves(page, stack):
    opened, moved, _ = in_folder(stack, "shared", ["opened", "moved", "stays"])
    visit(page, f"{stack.url}/?folder=shared/#{opened['id']}")
    expect(page.locator("#detail")).to_be_visible()

    change(stack, moved, key="elsewhere/moved.jpg")
    change(stack, opened, trashed=True)
    page.evaluate("dispatchEvent(new Event('focus'))")

    expect(page.locator("#detail")).to_be_hidden()
    expect(page.locator(".row .name")).to_have_text(["shared-stays.jpg"])
    page.locator("#undo").get_by_role("button", name="Restore").click()
    expect(page.locator(".row .name")).to_have_text(["shared-stays.jpg", "shared-opened.jpg"])
