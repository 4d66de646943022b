"""Fills the web page's library through the API."""

from tests.support.files.pictures import photo_jpeg

SMALL = photo_jpeg(400, 200)


def stored(stack, name, processing="resize:100", **form):
    user = stack.as_user()
    return stack.final(user, stack.upload(user, SMALL, name, processing=processing, **form).json()["id"])


def retag(page, tag, action):
    page.get_by_role("region", name="Selection", exact=True).get_by_role("button", name="Tags").click()
    page.get_by_label("Name of the tag").fill(tag)
    page.get_by_role("dialog").get_by_role("button", name=action, exact=True).click()


def keys_below(stack, prefix):
    found = stack.http.get("/api/v1/images", params={"key_prefix": prefix, "limit": 100}, headers=stack.as_user())
    return sorted(image["key"].removeprefix(prefix) for image in found.json()["items"])


def choose(page, action):
    page.get_by_role("button", name="This folder").click()
    page.get_by_role("button", name=action).click()


def type_folder(page, text):
    page.get_by_role("dialog").get_by_role("textbox", name="Folder").fill(text)
    page.keyboard.press("Enter")
