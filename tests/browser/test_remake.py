"""A size of the opened picture is made again."""

import hashlib
import sqlite3
from contextlib import closing

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.detail_view import SMALL, opened, stored
from tests.browser.interception import intercept
from tests.support.files.pictures import photo_jpeg


def overwrite(stack, bucket, image, content):
    """Changes the image's only file in the bucket."""
    path = stack.folder / "data/blobs" / bucket / image["id"]
    [blob] = [path] if path.is_file() else path.iterdir()
    blob.write_bytes(content)


def make_again(page, stack, image):
    opened(page, stack, image).locator("#made summary").click()
    return page.get_by_role("button", name="Make again: default")


def test_the_new_picture_takes_the_place_of_the_cached_one(page, stack):
    # given a result that another release has drawn differently
    image = stored(stack, "old.jpg", "resize:380")
    old = photo_jpeg(360, 180)
    overwrite(stack, "processed-images", image, old)
    with closing(sqlite3.connect(stack.folder / "data/images.db", timeout=30)) as database, database:
        change = (
            "UPDATE renditions SET result_sha256 = ?, result_size_bytes = ?, version = version + 1 "
            "WHERE image_id IN (SELECT id FROM images WHERE filename = 'old.jpg')"
        )
        database.execute(change, (hashlib.sha256(old).hexdigest(), len(old)))
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"tags": ["uncached"]})
    button = make_again(page, stack, image)
    pictures = [page.locator("#large img"), page.locator(".row", has_text="old.jpg").locator("img")]
    for picture in pictures:
        expect(picture).to_have_js_property("naturalWidth", 360)

    button.click()

    expect(page.locator("#said")).to_have_text("The size “default” of old.jpg is made again.")
    for picture in pictures:
        expect(picture).to_have_js_property("naturalWidth", 380)
    expect(button).to_be_focused()
    page.reload()
    expect(pictures[0]).to_have_js_property("naturalWidth", 380)


def test_hidden_faces_need_a_yes_and_a_failure_leaves_the_old_picture(page, stack):
    image = stored(stack, "faces.jpg", "resize:100|redact:faces", SMALL + b"faces")
    held = []
    button = make_again(page, stack, image)
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    page.get_by_role("button", name="Compare", exact=True).click()
    overwrite(stack, "raw-images", image, bytes(image["size_bytes"]))
    intercept(
        page,
        "**/renditions/default",
        lambda route: held.append(route) if route.request.method == "PUT" else route.fallback(),
    )

    button.click()
    page.keyboard.press("Escape")
    button.click()
    page.locator("#question").get_by_role("button", name="Make again").click()

    expect(page.locator("#renditions")).to_contain_text("Making it again")
    expect(button).to_be_disabled()
    assert_accessible(page)
    [request] = held
    request.continue_()
    expect(page.locator("#said")).to_contain_text("isn't made again")
    expect(page.locator("#renditions")).to_contain_text("Not made again")
    expect(page.get_by_alt_text("default")).to_have_js_property("naturalWidth", 100)
    expect(button).to_be_enabled()


def test_a_remake_that_began_elsewhere_is_followed_to_its_end(page, stack):
    image = stored(stack, "elsewhere.jpg")
    image["renditions"]["default"]["remaking"] = True
    intercept(page, f"**/images/{image['id']}", lambda route: route.fulfill(json=image))
    button = make_again(page, stack, image)
    expect(button).to_be_disabled()

    page.unroute_all()

    expect(button).to_be_enabled()
