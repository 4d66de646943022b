"""Deletes and moves pictures on the web page, and changes them behind its back."""

from playwright.sync_api import expect


def change(stack, image, **fields):
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json=fields).raise_for_status()


def in_trash(stack):
    found = stack.http.get("/api/v1/images", params={"trashed": True}, headers=stack.as_user())
    return sorted(image["trashed_key"] for image in found.json()["items"])


def move(page, *names):
    for name in names:
        page.get_by_label(f"Select {name}").check()
    page.get_by_role("region", name="Selection", exact=True).get_by_role("button", name="Move").click()
    page.get_by_role("dialog").get_by_role("textbox", name="Folder").fill("to")
    page.keyboard.press("Enter")
    return page.get_by_role("region", name="Moving")


def delete(page, name):
    page.get_by_label(f"Delete: {name}").click()
    expect(page.locator("#undo")).to_contain_text(f"“{name}” is in the trash.")
