"""The view Activity."""

from playwright.sync_api import expect

from common.domain.accounts.audit import Action
from tests.browser.accessibility import assert_accessible
from tests.browser.actions import row
from tests.browser.interception import intercept
from tests.browser.library_view import stored
from tests.browser.other_views import open_as_admin, search

MARKUP = "<img src=x>&#" + "long" * 20
PHONE = {"width": 320, "height": 660}
FITS = "document.documentElement.scrollWidth <= innerWidth"


def test_a_link_finds_who_deleted_its_picture(page, stack):
    gone = stored(stack, "gone.jpg", rendition="small=resize:50")
    other = stored(stack, "other.jpg")
    stack.http.delete(gone["links"]["self"], headers=stack.as_user()).raise_for_status()
    stack.http.delete(other["links"]["self"], headers=stack.as_user("admin-user")).raise_for_status()
    page.goto(f"{stack.url}/?view=activity")
    page.get_by_role("button", name="Switch to admin-user").click()
    who, what, status = (page.locator(f"#activity {each}") for each in (".who", ".what", "[role=status]"))
    expect(who.first).to_contain_text("(you)")

    search(page, "Picture or key", gone["renditions"]["small"]["result"]["url"])

    expect(what).to_have_text([f"Deleted the picture {gone['id'][-8:]} for good"])
    expect(who).to_have_text(f"User user ({gone['owner'][:8]})")
    search(page, "Account", "nobody")
    expect(status).to_contain_text("No entry matches")
    page.go_back()
    expect(status).to_have_text("1 entry")
    search(page, "Picture or key", f"{stack.url}/s/shop/elsewhere/gone.jpg")
    page.get_by_role("link", name="Any picture named gone.jpg").click()
    expect(what.first).to_have_text("Deleted the picture gone.jpg for good")
    search(page, "Picture or key", "OTHER.jpg")
    expect(who.first).to_contain_text("User admin-user")
    search(page, "Picture or key", "")
    search(page, "Done by", gone["owner"])
    expect(what.first).to_contain_text(gone["id"][-8:])


def test_a_picture_leads_to_its_entries_also_from_the_trash(page, stack):
    image = stored(stack, "card.jpg")
    page.set_viewport_size(PHONE)
    open_as_admin(page, f"{stack.url}/#{image['id']}")
    expect(page.locator("#detail-delete")).to_be_in_viewport(ratio=1)
    page.locator("#detail").get_by_role("link", name="Activity").click()
    expect(page.get_by_label("Picture or key")).to_have_value(image["id"])
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"trashed": True}).raise_for_status()

    page.goto(f"{stack.url}/?view=trash")
    row(page, "card.jpg").get_by_role("link").press("Space")
    assert page.locator("#selection").evaluate("(bar) => bar.scrollWidth <= bar.clientWidth")
    page.locator("#selection").get_by_role("button", name="Activity").press("Enter")
    expect(page.locator("#activity .what")).to_have_text(["Put the picture card.jpg into the trash"])
    expect(page.get_by_role("link", name="Open card.jpg").locator("img.loaded")).to_be_visible()

    page.set_viewport_size({"width": 1280, "height": 900})
    page.goto(f"{stack.url}/?view=trash")
    page.get_by_label("Activity: card.jpg").click()
    expect(page.get_by_label("Picture or key")).to_have_value(image["id"])


def test_namesakes_are_told_apart_and_found_by_name(page, stack):
    ids = [f"{start * 8}-0000-4000-8000-{end * 12}" for start, end in ("a1", "a2", "b3")]
    people = [{"id": each, "name": MARKUP} for each in ids]
    entry = {
        "at": "2026-03-01T12:00:00Z",
        "action": "quota.set",
        "account": "shop",
        "target": None,
        "actor_name": MARKUP,
    }

    def list_entries(route):
        url = route.request.url
        route.fulfill(
            json={"items": [entry | {"actor": f"user:{each}"} for each in ids if each in url or "actor=" not in url]}
        )

    intercept(page, "**/api/v1/audit?*", list_entries)
    intercept(
        page,
        "**/api/v1/names?*",
        lambda route: route.fulfill(json={"items": people if "img" in route.request.url else []}),
    )
    page.set_viewport_size(PHONE)
    open_as_admin(page, f"{stack.url}/?view=activity")
    who = page.locator("#activity .who a")
    expect(who).to_have_text([f"{MARKUP} ({each})" for each in (*ids[:2], "bbbbbbbb")])

    search(page, "Done by", "<img")
    expect(page.locator("#meanings a")).to_have_text([f"Done by {MARKUP} ({each})" for each in ids])
    assert page.evaluate(FITS)
    page.locator("#meanings a").last.click()
    expect(who).to_have_text([f"{MARKUP} (bbbbbbbb)"])

    del people[1:]
    search(page, "Done by", "<img")
    expect(who).to_have_text([f"{MARKUP} (aaaaaaaa)"])


def test_the_keyboard_reads_older_entries_after_a_failure_and_names_stay_text(page, stack):
    entry = {"at": "2026-03-01T12:00:00Z", "actor": f"user:{MARKUP}", "account": MARKUP, "target": None}
    responses = [
        {"json": {"items": [entry | {"action": action} for action in Action], "next_cursor": "older"}},
        {"status": 503, "json": {"detail": "The database is unavailable."}},
        {"json": {"items": [entry | {"action": "later.action", "target": MARKUP}], "next_cursor": None}},
        {"json": {"items": [], "next_cursor": None}},
    ]
    intercept(page, "**/api/v1/audit?*", lambda route: route.fulfill(**responses.pop(0)))
    page.set_viewport_size(PHONE)
    open_as_admin(page, stack.url)
    page.get_by_role("link", name="Activity").press("Enter")
    entries = page.locator("#activity li")

    page.get_by_role("button", name="Show older entries").press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("The database is unavailable.")
    with page.expect_request("**/audit?*cursor=older*"):
        page.keyboard.press("Enter")

    expect(entries.nth(len(Action))).to_be_focused()
    # Only the unknown action is shown by its code.
    expect(entries.locator(".what", has_text=".")).to_have_text([f"later.action {MARKUP}"])
    expect(entries.last.get_by_role("link")).to_have_text([MARKUP] * 3)
    assert page.evaluate(FITS)
    assert_accessible(page)
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.get_by_label("Done by")).to_have_value(f"user:{MARKUP}")
    expect(page.locator("#activity [role=status]")).to_contain_text("No entry matches")
