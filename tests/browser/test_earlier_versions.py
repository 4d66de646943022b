"""The ways to a picture's earlier versions."""

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import PHOTO, visit
from tests.browser.detail_view import opened, stored


def versions(stack, key, *names):
    return [stored(stack, name, "none", PHOTO + name.encode(), key=key, replace="true") for name in names]


def test_an_opened_picture_leads_to_its_earlier_versions(page, stack):
    *_, current = versions(stack, "shoes/red.jpg", "first.jpg", "second.jpg", "third.jpg")
    versions(stack, "shoes/blue.jpg", "unrelated.jpg", "blue.jpg")
    detail = opened(page, stack, current)
    links = detail.locator("#versions").get_by_role("link")

    detail.get_by_text("Earlier versions", exact=True).click(timeout=10_000)
    expect(links).to_have_text(["second.jpg", "first.jpg"])
    links.last.scroll_into_view_if_needed()
    expect(detail.locator("#versions img.loaded")).to_have_count(2)
    assert_accessible(page)
    links.last.click()
    detail.get_by_role("button", name="Restore this version").click()
    page.locator("#question").get_by_role("button", name="Restore").click()

    expect(page.get_by_text("first.jpg is restored.")).to_be_visible()
    expect(links).to_have_text(["third.jpg", "second.jpg"])


def test_a_folder_lists_its_own_earlier_versions(page, stack):
    first, _ = versions(stack, "shoes/red.jpg", "first.jpg", "second.jpg")
    versions(stack, "hats/red.jpg", "old-hat.jpg", "hat.jpg")
    # A restored first version has replaced nothing, so the folder's pictures don't tell of any version.
    restoring = {"key": "shoes/red.jpg", "replace": True}
    stack.http.patch(first["links"]["self"], headers=stack.as_user(), json=restoring).raise_for_status()
    visit(page, f"{stack.url}/?folder=shoes")

    page.locator("#tags").get_by_role("button", name="Earlier versions").click(timeout=10_000)

    expect(page.locator(".row .name")).to_have_text(["second.jpg"])


def test_a_deleted_version_leaves_the_opened_picture(page, stack):
    first, _, current = versions(stack, "shoes/red.jpg", "first.jpg", "second.jpg", "third.jpg")
    detail = opened(page, stack, current)
    links = detail.locator("#versions").get_by_role("link")
    detail.get_by_text("Earlier versions", exact=True).click(timeout=10_000)
    expect(links).to_have_count(2)

    stack.http.delete(first["links"]["self"], headers=stack.as_user()).raise_for_status()

    expect(links).to_have_text(["second.jpg"], timeout=15_000)


def test_the_versions_of_a_deleted_picture_leave_the_list(page, stack):
    _, current = versions(stack, "shoes/red.jpg", "first.jpg", "second.jpg")
    visit(page, stack.url)
    page.locator("#tags").get_by_role("button", name="Earlier versions").click(timeout=10_000)
    expect(page.locator(".row .name")).to_have_text(["first.jpg"])

    stack.http.delete(current["links"]["self"], headers=stack.as_user()).raise_for_status()

    # The periodic check comes later.
    expect(page.locator(".row .name")).to_have_count(0, timeout=15_000)
