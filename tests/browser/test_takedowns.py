"""The page takes pictures down, lists the hidden files, and lifts them."""

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import row, visit
from tests.browser.detail_view import MARKUP, SMALL, listed, opened, read, stored
from tests.browser.interception import intercept
from tests.browser.other_views import open_as_admin

HIDDEN_FILES = "/api/v1/hidden-files"


def hidden_files(stack):
    query = {"owner": "*", "limit": 100}
    return stack.http.get(HIDDEN_FILES, params=query, headers=stack.as_user("admin-user")).json()["items"]


def lift_all(stack):
    admin = stack.as_user("admin-user")
    for hidden in hidden_files(stack):
        stack.http.delete(f"{HIDDEN_FILES}/{hidden['image_id']}", headers=admin).raise_for_status()


@pytest.fixture
def stack(stack):
    """Other tests share the server, and may upload the same bytes."""
    lift_all(stack)
    yield stack
    lift_all(stack)


@pytest.fixture
def shop(shop):
    yield shop
    lift_all(shop)


def take_down(stack, image, user="user", **body):
    stack.http.post(f"{image['links']['self']}/takedown", headers=stack.as_user(user), json=body).raise_for_status()


def agree(page):
    page.locator("#takedown-dialog").get_by_role("button", name="Take down").click()


def test_a_takedown_asks_once_and_shows_what_ended_and_what_remains(page, stack):
    image = stored(stack, "first.jpg", key="news/first.jpg")
    twin = stored(stack, "twin.jpg", key="news/<b>twin.jpg")
    marked = stored(stack, "marked.jpg", processing=f"watermark:{image['id']}", content=SMALL + b"marked")
    detail = opened(page, stack, image)
    detail.get_by_role("button", name="Take down").click()
    page.get_by_role("button", name="Cancel").click()
    assert not read(stack, image)["trashed"]

    detail.get_by_role("button", name="Take down").click()
    page.get_by_label("Reason").fill("Court order")
    assert_accessible(page)
    with page.expect_response("**/takedown") as response:
        agree(page)

    takedown = response.value.json()
    outcome = page.get_by_role("dialog", name="“first.jpg” is taken down")
    for key in (image["key"], twin["key"]):
        expect(outcome.locator("#taken-ended")).to_contain_text(f"{key} is in the trash.")
    expect(outcome.locator("#taken-remaining")).to_contain_text(takedown["remaining"][0]["detail"])
    expect(outcome.get_by_role("link")).to_have_attribute("href", f"./#{marked['id']}")
    expect(outcome.locator("#taken-tags")).to_have_text(" ".join(takedown["tags"]))
    assert_accessible(page)
    outcome.get_by_role("button", name="Done").click()
    expect(page.locator(".row .name")).to_have_text(["marked.jpg"])
    assert [hidden["reason"] for hidden in hidden_files(stack)] == ["Court order"]


def test_a_sources_copies_are_taken_down_in_place_of_deleted(page, shop, origin):
    contents = {"gone-a.jpg": b"a", "gone-b.jpg": b"same", "gone-c.jpg": b"same", "gone-d.jpg": b"d"}
    for name, content in contents.items():
        (origin / name).write_bytes(SMALL + content)
        assert shop.http.get(f"/s/supplier/{name}?w=50").status_code == 200
    upload = stored(shop, "upload.jpg")
    detail = opened(page, shop, listed(shop, "gone-a")[0])
    expect(detail.get_by_role("button", name="Take down")).to_be_visible()
    expect(detail.locator("#detail-delete")).to_be_hidden()
    page.keyboard.press("Escape")
    selection = page.get_by_role("region", name="Selection", exact=True)
    outcome = page.locator("#taken-dialog")

    page.get_by_label("Take down: gone-a.jpg").click()
    agree(page)
    expect(outcome).to_contain_text("gone-a.jpg was a source's copy, and is deleted.")
    outcome.get_by_role("button", name="Done").click()

    for name in ("gone-b.jpg", "gone-c.jpg"):
        page.get_by_label(f"Select {name}").check()
    selection.get_by_role("button", name="Take down").click()
    agree(page)
    expect(outcome).to_contain_text("2 pictures are taken down")
    outcome.get_by_role("button", name="Done").click()

    page.get_by_role("button", name="Select all").click()
    expect(selection).to_contain_text("2 selected")
    selection.get_by_role("button", name="Delete").click()
    expect(page.locator("#takedown-title")).to_have_text("Take “gone-d.jpg” down?")
    agree(page)
    expect(outcome).to_be_visible()

    assert read(shop, upload)["trashed"]
    assert upload["sha256"] not in [hidden["sha256"] for hidden in hidden_files(shop)]
    assert [shop.http.get(f"/s/supplier/{name}?w=60").status_code for name in contents] == [404] * 4

    outcome.get_by_role("button", name="Done").click()
    page.get_by_role("button", name="Hidden files").click()
    expect(page.locator("#hidden-list li", has_text="gone-a.jpg")).to_contain_text("Lift")
    expect(page.locator("#hidden-list")).not_to_contain_text("source:")


def test_another_version_is_taken_down_from_the_outcome(page, stack):
    earlier = stored(stack, "earlier.jpg", key="versions.jpg")
    user = stack.as_user()
    current = stack.upload(user, SMALL + b"new", "current.jpg", key="versions.jpg", replace="true").json()
    stack.final(user, current["id"])
    opened(page, stack, current).get_by_role("button", name="Take down").click()
    page.get_by_label("Reason").fill("Court order")
    agree(page)

    page.get_by_role("button", name="Take it down too: earlier.jpg").click()
    agree(page)

    expect(page.locator("#taken-title")).to_have_text("2 pictures are taken down")
    expect(page.locator("#taken-remaining li")).to_have_count(0)
    reasons = {hidden["image_id"]: hidden["reason"] for hidden in hidden_files(stack)}
    assert reasons == {earlier["id"]: "Court order", current["id"]: "Court order"}


def test_a_refused_restore_leads_to_the_list_which_lifts_the_takedown(page, stack):
    image = stored(stack, "back.jpg", key="<i>back.jpg")
    take_down(stack, image, reason=MARKUP)
    visit(page, f"{stack.url}/?view=trash")

    page.get_by_label("Restore: back.jpg").click()

    expect(page.locator("#undo")).to_contain_text("“back.jpg” is taken down or hidden")
    page.get_by_role("button", name="Open hidden files").click()
    files = page.get_by_role("dialog", name="Hidden files")
    expect(files.locator("li strong")).to_have_text("back.jpg")
    expect(files.locator("li small")).to_contain_text("Path <i>back.jpg")
    expect(files.locator("li p")).to_have_text(MARKUP)
    expect(files.locator("li time")).to_be_visible()
    assert_accessible(page)

    files.get_by_role("button", name="Lift").click()
    page.locator("#question").get_by_role("button", name="Lift").click()
    expect(files.get_by_role("status")).to_contain_text("is allowed again")
    files.get_by_role("button", name="Done").click()
    page.get_by_label("Restore: back.jpg").click()
    expect(row(page, "back.jpg")).to_have_count(0)
    assert not read(stack, image)["trashed"]


def test_only_an_admin_lifts_an_admins_takedown_and_sees_all_accounts(page, stack):
    take_down(stack, stored(stack, "bound.jpg", key="bound.jpg"), "admin-user")
    visit(page, stack.url)
    files = page.get_by_role("dialog", name="Hidden files")

    page.get_by_role("button", name="Hidden files").click()
    expect(files.locator("li")).to_contain_text("only an admin can lift it")
    expect(files.get_by_role("button", name="Lift")).to_have_count(0)
    files.get_by_role("button", name="Done").click()

    page.get_by_label("Demo user").select_option("admin-user")
    expect(page.locator("body.admin #page")).to_be_visible()
    page.get_by_role("button", name="Hidden files").click()
    files.get_by_label("Lift: bound.jpg").click()
    page.locator("#question").get_by_role("button", name="Lift").click()
    expect(files.get_by_role("status")).to_contain_text("is allowed again")
    expect(files.locator("li")).to_have_count(0)
    assert hidden_files(stack) == []


def test_the_list_is_paged_and_has_the_files_of_hide(page, stack):
    user = stack.as_user()
    images = [stored(stack, f"{number}.jpg", processing="none", content=SMALL + bytes([number])) for number in range(3)]
    for image in images:
        stack.http.put(f"{HIDDEN_FILES}/{image['id']}", headers=user).raise_for_status()
    intercept(
        page, "**/hidden-files?*", lambda route: route.continue_(url=route.request.url.replace("limit=50", "limit=2"))
    )
    page.set_viewport_size({"width": 360, "height": 700})
    visit(page, stack.url)
    page.get_by_role("button", name="Menu").click()
    page.get_by_role("button", name="Hidden files").click()
    files = page.get_by_role("dialog", name="Hidden files")
    expect(files.locator("li")).to_have_count(2)

    files.get_by_role("button", name="Show more").click()

    expect(files.locator("li")).to_have_count(3)
    assert set(files.locator("strong").all_inner_texts()) == {image["filename"] for image in images}
    expect(files.get_by_role("button", name="Show more")).to_be_hidden()


def test_activity_names_windows_and_takedowns(page, stack):
    image = stored(stack, "story.jpg")
    window = {"public_until": "2090-01-01T00:00:00Z"}
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json=window).raise_for_status()
    take_down(stack, image)

    open_as_admin(page, f"{stack.url}/?view=activity&target={image['id']}")

    for words in ("Changed when the picture story.jpg is public", "Took the picture story.jpg down"):
        expect(page.locator("#activity .what", has_text=words)).to_be_visible()
