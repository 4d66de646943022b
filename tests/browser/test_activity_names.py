"""Activity finds entries by the names that a picture had, and by the ids that it shows."""

import re

from playwright.sync_api import expect

from tests.browser.actions import PHOTO
from tests.browser.library_view import stored
from tests.browser.other_views import open_as_admin, search
from tests.browser.services import run_in_thread


def test_an_earlier_file_name_finds_the_deletion(page, stack):
    image = stored(stack, "draft.jpg")
    url, short = image["links"]["self"], image["id"][-8:]
    stack.http.patch(url, headers=stack.as_user(), json={"filename": "final.jpg"}).raise_for_status()
    stack.http.delete(url, headers=stack.as_user()).raise_for_status()

    open_as_admin(page, f"{stack.url}/?view=activity&target=draft.jpg")

    words = [f"Deleted the picture {short} for good", f"Changed the file name of the picture {short}"]
    expect(page.locator("#activity .what")).to_have_text(words)
    expect(page.locator("#activity li").first).to_contain_text("Earlier named draft.jpg")

    search(page, "Picture or key", short)

    expect(page.locator("#activity li").first).not_to_contain_text("draft.jpg")
    expect(page.locator("#activity .what")).to_have_text(words)


def test_a_person_is_found_by_the_short_id_and_by_the_whole_label(page, stack):
    image = stored(stack, "short.jpg")
    stack.http.delete(image["links"]["self"], headers=stack.as_user()).raise_for_status()
    short = image["owner"][:8]
    open_as_admin(page, f"{stack.url}/?view=activity&target={image['id']}")
    who = page.locator("#activity .who")
    expect(who).to_have_text(f"User user ({short})")

    for label in ("Done by", "Account"):
        for text in (short, f"user ({short})"):
            search(page, label, text)
            expect(page.locator("#activity [role=status]")).to_have_text("1 entry")
            expect(who).to_have_text(f"User user ({short})")


def test_two_pictures_that_had_one_name_are_told_apart(page, stack):
    first = stored(stack, "twice.jpg")
    stack.http.delete(first["links"]["self"], headers=stack.as_user()).raise_for_status()
    second = stored(stack, "twice.jpg")
    stack.http.delete(second["links"]["self"], headers=stack.as_user("admin-user")).raise_for_status()

    open_as_admin(page, f"{stack.url}/?view=activity&target=twice.jpg")

    expect(page.locator("#activity [role=status]")).to_have_text("2 entries about 2 different pictures")
    for entry, image in zip(page.locator("#activity li").all(), (second, first), strict=True):
        expect(entry).to_contain_text(f"Picture {image['id'][-8:]}, added ")
        expect(entry.locator("small time")).to_have_attribute("datetime", re.compile(image["created_at"][:10]))


def test_an_earlier_version_in_the_trash_names_who_trashed_its_successor(page, stack):
    earlier = stored(stack, "earlier.jpg", key="versioned.jpg")
    user = stack.as_user()
    current = stack.upload(user, PHOTO, "current.jpg", key="versioned.jpg", replace="true").json()
    stack.final(user, current["id"])
    trashing = stack.http.patch(current["links"]["self"], headers=stack.as_user("admin-user"), json={"trashed": True})
    trashing.raise_for_status()

    open_as_admin(page, f"{stack.url}/?view=activity&target={earlier['id']}")

    expect(page.locator("#activity .what").first).to_have_text("Put the picture earlier.jpg into the trash")
    expect(page.locator("#activity .who").first).to_contain_text("User admin-user")


def test_an_api_key_comes_before_a_picture_of_its_name(page, stack):
    added = run_in_thread("keys", "add", "nightly", "--data", str(stack.folder / "data"))
    assert added.returncode == 0, added.stderr
    image = stored(stack, "nightly")
    stack.http.delete(image["links"]["self"], headers=stack.as_user()).raise_for_status()
    what = page.locator("#activity .what")

    open_as_admin(page, f"{stack.url}/?view=activity&target=nightly")

    expect(what).to_have_text([re.compile("API key nightly")])
    page.get_by_role("link", name="The picture nightly").click()
    expect(what).to_have_text(["Deleted the picture nightly for good"])
