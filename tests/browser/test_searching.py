"""The page lists what the service finds, and a selection is what it shows."""

import re

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import visit
from tests.browser.interception import intercept
from tests.browser.library_view import SMALL, stored

LISTS = re.compile(r"/api/v1/images\?")


def names(page):
    return page.locator(".row .name")


def select_all(page):
    page.locator("#bar").get_by_role("button", name="Select all").click()


def trashed(stack):
    found = stack.http.get("/api/v1/images", params={"trashed": True}, headers=stack.as_user("admin-user"))
    return sorted(image["filename"] for image in found.json()["items"])


def visit_as_admin(page, stack):
    for user in ("user", "other"):
        headers = stack.as_user(user)
        stack.final(headers, stack.upload(headers, SMALL, f"sale-{user}.jpg", processing="resize:100").json()["id"])
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    visit(page, stack.url)


def test_a_search_shows_what_the_service_finds(page, stack):
    stored(stack, "Crème brûlée.jpg")
    stored(stack, "city.jpg", tag="Łódź")
    for year in (2023, 2024):
        stored(stack, f"{year}.jpg", key=f"photos/Férias/{year}/beach.jpg")
    visit(page, stack.url)
    search = page.get_by_role("searchbox")

    for text, found in (("creme", ["Crème brûlée.jpg"]), ("lodz", ["city.jpg"]), ("ferias", ["2024.jpg", "2023.jpg"])):
        search.fill(text)
        expect(names(page)).to_have_text(found, timeout=10_000)
    expect(page.get_by_role("group", name="Matching folders").get_by_role("button")).to_have_text(["photos/Férias"])

    stored(stack, "unrelated.jpg")
    stored(stack, "Mais férias.jpg")
    expect(names(page)).to_have_text(["Mais férias.jpg", "2024.jpg", "2023.jpg"], timeout=20_000)
    select_all(page)
    expect(page.locator("#selected")).to_have_text("3 selected")
    search.fill("mais ferias")
    expect(page.locator("#selected")).to_have_text("1 selected")


def test_a_folder_that_cant_be_read_shows_an_error_and_recovers(page, stack):
    for folder in ("old", "new"):
        stored(stack, f"{folder}.jpg", key=f"{folder}/a.jpg")
    visit(page, f"{stack.url}/?folder=old")
    select_all(page)
    expect(page.locator("#selected")).to_have_text("1 selected")
    # The clock stands still, so that the page doesn't try again before Select all is clicked.
    page.clock.install()
    page.clock.pause_at(page.evaluate("Date.now() / 1000 + 5"))
    intercept(page, LISTS, lambda route: route.abort())

    page.locator("#folders").get_by_role("link", name="new").click()
    expect(names(page)).to_have_count(0, timeout=10_000)
    problem = page.locator("#shelf").get_by_role("alert")
    expect(problem).to_contain_text("The pictures can't be listed.")
    page.unroute(LISTS)
    select_all(page)
    expect(page.locator("#selection")).to_be_hidden()
    page.keyboard.press("Delete")

    page.clock.resume()
    expect(names(page)).to_have_text(["new.jpg"])
    expect(problem).to_be_hidden()
    expect(page.locator("#selection")).to_be_hidden()
    assert trashed(stack) == []


def test_the_last_folders_pictures_go_while_the_service_is_silent(page, stack):
    for folder in ("old", "new"):
        stored(stack, f"{folder}.jpg", key=f"{folder}/a.jpg")
    visit(page, f"{stack.url}/?folder=old")
    select_all(page)
    expect(page.locator("#selected")).to_have_text("1 selected")
    held = []
    intercept(page, LISTS, lambda route: held.append(route))

    page.locator("#folders").get_by_role("link", name="new").click()
    expect(names(page)).to_have_count(0, timeout=5_000)
    expect(page.get_by_text("Reading the list …")).to_be_visible()
    expect(page.locator("#list-problem")).to_be_hidden()
    expect(page.locator("#selection")).to_be_hidden()
    page.keyboard.press("Delete")

    while held:
        held.pop().continue_()
    page.unroute(LISTS)
    expect(names(page)).to_have_text(["new.jpg"])
    expect(page.get_by_text("Reading the list …")).to_be_hidden()
    assert trashed(stack) == []


def test_an_admin_is_asked_before_other_accounts_lose_pictures(page, stack):
    visit_as_admin(page, stack)
    page.get_by_role("searchbox").fill("sale")
    select_all(page)
    expect(page.locator("#selected")).to_have_text("2 selected")
    question = page.locator("#question")

    page.locator("#delete-selected").click()
    expect(question).to_be_visible(timeout=10_000)
    for user in ("user", "other"):
        expect(question).to_contain_text(re.compile(rf"1 picture of [^,]*{stack.account(user)[:8]}"))
    question.get_by_role("button", name="Cancel").click()
    expect(page.locator("#selected")).to_have_text("2 selected")
    assert trashed(stack) == []

    page.locator("#delete-selected").click()
    question.get_by_role("button", name="Move to the trash").click()
    expect(names(page)).to_have_count(0)
    assert trashed(stack) == ["sale-other.jpg", "sale-user.jpg"]


def test_select_all_right_after_typing_selects_what_the_search_finds(page, stack):
    for name in ("sale.jpg", "other.jpg"):
        stored(stack, name)
    visit(page, stack.url)
    # The clock stands still, so that the pause after typing can't end before the click.
    page.clock.install()
    page.clock.pause_at(page.evaluate("Date.now() / 1000 + 5"))

    page.get_by_role("searchbox").fill("sale")
    select_all(page)

    expect(page.locator("#selected")).to_have_text("1 selected")
    page.clock.run_for(1000)
    expect(names(page)).to_have_text(["sale.jpg"])
    expect(page.locator("#selected")).to_have_text("1 selected")


def test_a_reload_keeps_the_search_and_the_tag(page, stack):
    for name, tag in (("a&b.jpg", "red, #1"), ("a&b untagged.jpg", "blue"), ("c.jpg", "red, #1")):
        stored(stack, name, tag=tag, key=f"shop/{name}")
    visit(page, f"{stack.url}/?folder=shop")
    chip = page.locator("#tags").get_by_role("button", name="red, #1")
    chip.click()
    page.get_by_role("searchbox").fill("a&b")
    expect(names(page)).to_have_text(["a&b.jpg"])

    page.reload()
    expect(names(page)).to_have_text(["a&b.jpg"], timeout=10_000)
    expect(page.get_by_role("searchbox")).to_have_value("a&b")
    expect(chip).to_have_attribute("aria-pressed", "true")

    page.locator("#folders").get_by_role("link", name="All pictures").click()
    expect(names(page)).to_have_count(3)
    page.go_back()
    expect(names(page)).to_have_text(["a&b.jpg"])


def test_an_admin_lists_one_accounts_pictures(page, stack):
    visit_as_admin(page, stack)
    page.get_by_role("button", name="One account").click(timeout=10_000)
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Name or id").fill("other")
    expect(dialog.get_by_role("group", name="Accounts").get_by_role("button")).to_have_count(1)
    assert_accessible(page)
    dialog.get_by_role("button", name="other").click()
    expect(names(page)).to_have_text(["sale-other.jpg"])

    visit(page, page.url)
    select_all(page)
    expect(page.locator("#selected")).to_have_text("1 selected")
    page.locator("#tags").get_by_role("button", name="other", pressed=True).click()
    expect(names(page)).to_have_count(2)


def test_an_admin_is_asked_before_deleting_an_opened_picture_of_another_account(page, stack):
    image = stored(stack, "theirs.jpg")
    visit_as_admin(page, stack)
    page.goto(f"{stack.url}/#{image['id']}")

    page.locator("#detail-delete").click()

    expect(page.locator("#question")).to_contain_text("1 picture of", timeout=10_000)
    assert trashed(stack) == []
