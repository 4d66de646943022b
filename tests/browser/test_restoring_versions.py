"""The page makes an earlier version the current picture again."""

import pytest
from playwright.sync_api import expect

from tests.browser.detail_view import halves, opened, read, stored


def version(stack, name, key, colour, **form):
    return stored(stack, name, content=halves(colour, "white"), key=key, **form)


def change(stack, image, **fields):
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json=fields).raise_for_status()


def test_a_restored_version_keeps_its_id_labels_sizes_and_links(page, stack):
    key = "again/door.png"
    old = version(stack, "red-door.png", key, "red", tag="red", metadata='{"alt": "A red door"}')
    new = version(stack, "blue-door.png", key, "blue", tag="blue", metadata='{"alt": "A blue door"}', replace="true")
    page.goto(f"{stack.url}/?folder=again/")
    names = page.locator(".row .name")
    expect(names).to_have_text(["blue-door.png"])
    names.first.click()
    expect(page.get_by_role("button", name="Delete the old picture")).to_be_visible()
    page.evaluate("id => location.hash = id", old["id"])

    page.get_by_role("button", name="Restore this version").click()

    expect(page.get_by_text("red-door.png is restored.")).to_be_visible()
    restored = read(stack, old)
    kept = ("key", "tags", "metadata", "renditions")
    assert [restored[name] for name in kept] == [old[name] for name in kept]
    assert read(stack, new)["former_key"] == key
    expect(page.get_by_role("button", name="Restore this version")).to_have_count(0)
    expect(names).to_have_text(["red-door.png"])

    # The offer to delete the old picture would now delete the current one.
    page.evaluate("id => location.hash = id", new["id"])
    expect(page.locator("#detail-name")).to_have_text("blue-door.png")
    expect(page.get_by_role("button", name="Delete the old picture")).to_have_count(0)
    page.get_by_role("button", name="Restore this version").click()
    expect(names).to_have_text(["blue-door.png"])


def test_it_asks_before_it_displaces_an_unrelated_picture(page, stack):
    key = "unrelated/door.png"
    old = version(stack, "old-door.png", key, "maroon")
    change(stack, version(stack, "new-door.png", key, "navy", replace="true"), key=None)
    unrelated = version(stack, "window.png", key, "green")
    restore = opened(page, stack, old).get_by_role("button", name="Restore this version")
    question = page.locator("#question")

    restore.click()
    expect(question).to_contain_text("“window.png”")
    question.get_by_role("button", name="Cancel").click()
    expect(restore).to_be_enabled()
    assert read(stack, unrelated)["key"] == key

    restore.click()
    question.get_by_role("button", name="Restore").click()
    expect(page.get_by_text("old-door.png is restored.")).to_be_visible()
    assert (read(stack, old)["key"], read(stack, unrelated)["former_key"]) == (key, key)


def test_a_hidden_original_stays_an_earlier_version(page, stack):
    key = "plates/car.png"
    old = version(stack, "car.png", key, "orchid")
    new = version(stack, "car.png", key, "black", replace="true")
    stack.http.put(f"/api/v1/hidden-files/{old['id']}", headers=stack.as_user()).raise_for_status()

    opened(page, stack, old).get_by_role("button", name="Restore this version").click()

    expect(page.get_by_text("or an area was hidden in it")).to_be_visible()
    assert read(stack, new)["key"] == key


@pytest.mark.parametrize("restored", ["a", "b"])
def test_a_restored_version_does_not_offer_to_delete_another(page, stack, restored):
    key = f"thrice-{restored}/door.png"
    colours = {"a": "red", "b": "green", "c": "blue"}
    versions = {name: version(stack, f"{name}.png", key, colour, replace="true") for name, colour in colours.items()}
    version(stack, "old-wall.png", f"{key}.wall", "grey")
    wall = version(stack, "new-wall.png", f"{key}.wall", "pink", replace="true")
    detail = opened(page, stack, versions[restored])
    detail.get_by_role("button", name="Restore this version").click()
    if restored == "a":
        page.locator("#question").get_by_role("button", name="Restore").click()
    expect(page.get_by_text(f"{restored}.png is restored.")).to_be_visible()

    page.reload()

    expect(page.locator("#detail-name")).to_have_text(f"{restored}.png")
    # An offer takes some requests. That of a picture which is opened later shows that they have ended.
    notice = opened(page, stack, wall).locator("#replacing")
    expect(notice).to_contain_text("Delete the old picture")
    offer = notice.inner_text()
    opened(page, stack, versions[restored])
    assert notice.text_content() == ""
    assert "“old-wall.png”" in offer
