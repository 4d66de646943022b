"""What people do with the page: they drop pictures on it, and get them back."""

import io
import json
from typing import Any

import pytest
from PIL import Image
from playwright.sync_api import Page, Route, expect

from tests.browser.actions import CUT_OFF, PHOTO, expect_done, file, row, send, visit
from tests.browser.interception import intercept
from tests.support.files.pictures import stored
from tests.support.running.stack import Stack


@pytest.fixture
def opened(page: Page, stack: Stack) -> Page:
    visit(page, stack.url)
    return page


def test_a_first_visit(page: Page, stack: Stack) -> None:
    page.goto(stack.url)
    page.get_by_label("Demo user").select_option("other")

    page.get_by_role("button", name="Try a sample").click()

    expect(page.locator("#preview-facts")).to_contain_text("800 × 533")
    page.keyboard.press("Escape")
    expect_done(page, "sample.jpg")
    expect(page.get_by_role("button", name="Try a sample")).to_be_hidden()
    page.get_by_role("button", name="Help").click()
    description = page.get_by_role("link", name="API's description").evaluate("(link) => link.href")
    assert "swagger" in stack.http.get(description).text


def test_a_gray_tile_is_explained_only_if_the_default_made_it(page: Page, stack: Stack) -> None:
    def visit_with(name: str, **form: str) -> None:
        stack.final(stack.as_user(), stack.upload(stack.as_user(), PHOTO, name, **form).json()["id"])
        page.goto(stack.url)
        expect_done(page, name)

    def another_default(route: Route) -> None:
        route.fulfill(json=route.fetch().json() | {"default_processing": "resize:100"})

    note = page.locator("#gray-note")
    visit_with("chosen.jpg", processing="resize:100|grayscale")
    expect(note).to_be_hidden()
    visit_with("default.jpg")
    expect(note).to_be_visible()
    expect(note).to_contain_text("DEFAULT_PROCESSING")

    intercept(page, "**/api/v1/processing", another_default, times=1)
    visit_with("colour.jpg", processing="resize:100")
    expect(note).to_be_hidden()

    page.reload()
    note.get_by_role("button", name="Dismiss").click()
    expect(note).to_be_hidden()
    page.reload()
    expect_done(page, "default.jpg")
    expect(note).to_be_hidden()


def test_many_pictures_are_dropped_at_once(opened: Page) -> None:
    names = [f"dropped%20{number}.jpg" for number in range(7)]  # they only look percent-encoded
    drop = """(names) => {
        const data = new DataTransfer()
        const picture = document.createElement("canvas")
        picture.toBlob((blob) => {
            for (const name of names) data.items.add(new File([blob, name], name))
            document.getElementById("drop").dispatchEvent(new DragEvent("drop", { dataTransfer: data, bubbles: true }))
        })
    }"""

    opened.evaluate(drop, names)

    for name in names:
        expect_done(opened, name)
    assert opened.locator(".row .name").all_text_contents()[:7] == names


def test_it_takes_a_screenshot_too_long_for_webp_and_shows_a_file_that_browsers_cannot(opened: Page) -> None:
    screenshot = io.BytesIO()
    Image.new("L", (400, 20_000)).save(screenshot, "PNG")

    send(
        opened,
        {"name": "long.png", "mimeType": "image/png", "buffer": screenshot.getvalue()},
        file("listed.heic", stored("alpha.heic")),
    )

    expect_done(opened, "long.png")
    expect_done(opened, "listed.heic")
    expect(row(opened, "listed.heic").locator("img")).to_be_visible()


def test_a_size_is_checked_while_it_is_typed(opened: Page) -> None:
    opened.get_by_role("button", name="Sizes").click()
    opened.get_by_role("button", name="+ size").click()
    opened.get_by_text("More options").click()
    opened.get_by_label("Name of the size").fill("gray")
    steps = opened.get_by_label("Steps", exact=True)

    steps.press_sequentially("grayscales")
    expect(opened.locator("output")).to_contain_text("unknown step")
    steps.press("Backspace")
    expect(opened.locator("output")).to_have_text("✓")
    steps.press("Enter")

    expect(opened.get_by_role("checkbox", name="gray", exact=True)).to_be_checked()
    for name in ("large", "medium", "thumb"):
        opened.get_by_role("checkbox", name=name, exact=True).uncheck()
    opened.get_by_role("button", name="Done").click()
    with opened.expect_response("**/api/v1/images") as sent:
        send(opened, file("gray.jpg"))
    assert list(sent.value.json()["renditions"]) == ["gray"]


def test_failures_say_why_and_pictures_are_found_by_name_and_state(opened: Page) -> None:
    send(
        opened,
        file("needle.jpg"),
        file("hay.jpg"),
        file("rotten-needles.jpg", CUT_OFF),
        file("notes.txt", b"Buy milk."),
    )
    expect_done(opened, "needle.jpg")
    expect(row(opened, "rotten-needles.jpg")).to_have_attribute("data-state", "failed")
    expect(row(opened, "rotten-needles.jpg")).to_contain_text("damaged or cut off")
    expect(row(opened, "notes.txt")).to_contain_text("not an image of an allowed format")
    row(opened, "notes.txt").get_by_role("button", name="Remove").click()
    expect(row(opened, "notes.txt")).to_have_count(0)

    opened.get_by_role("searchbox").fill("NEEDLE")
    expect(opened.locator(".row")).to_have_count(2)
    opened.get_by_role("button", name="Failed").click()
    expect(opened.locator(".row")).to_have_count(1)
    opened.get_by_role("searchbox").fill("nothing of that name")
    expect(opened.get_by_text("No picture matches.")).to_be_visible()


def test_what_others_send_appears_by_itself(opened: Page, stack: Stack) -> None:
    expect(opened.locator("#connection")).to_be_empty()

    image_id = stack.upload(stack.as_user(), PHOTO, "from-elsewhere.jpg").json()["id"]

    expect_done(opened, "from-elsewhere.jpg")
    stack.http.delete(f"/api/v1/images/{image_id}", headers=stack.as_user())
    expect(row(opened, "from-elsewhere.jpg")).to_have_count(0)


def test_an_admin_sees_everybodys_pictures_and_retries(opened: Page, stack: Stack) -> None:
    image_id = stack.upload(stack.as_user(), PHOTO, "of-a-user.jpg").json()["id"]
    stack.final(stack.as_user(), image_id)

    def failed(route: Any) -> None:
        """As if it had failed through no fault of its own, which is hard to bring about."""
        reply = route.fetch()
        content = reply.json()
        for image in content["items"]:
            if image["id"] == image_id:
                image |= {"status": "failed", "error": {"code": "attempts-exhausted", "detail": "Every worker died."}}
                image["renditions"]["default"] |= {"status": "failed", "result": None}
        route.fulfill(response=reply, body=json.dumps(content))

    intercept(opened, "**/api/v1/images?*", failed)
    opened.get_by_label("Demo user").select_option("admin-user")

    picture = row(opened, "of-a-user.jpg")
    expect(picture).to_contain_text("Every worker died.")
    picture.get_by_role("button", name="Try again").click()
    with opened.expect_response(f"**/{image_id}/retry") as retried:
        opened.locator("#question").get_by_role("button", name="Try again").click()
    assert retried.value.ok
    expect_done(opened, "of-a-user.jpg")


def test_an_upload_that_keeps_stalling_can_be_tried_again(opened: Page) -> None:
    problem = {"code": "stalled-body", "detail": "The body stopped."}
    intercept(opened, "**/api/v1/images", lambda route: route.fulfill(status=400, json=problem), times=2)
    send(opened, file("in-a-lift.jpg"))

    row(opened, "in-a-lift.jpg").get_by_role("button", name="Try again").click()

    expect_done(opened, "in-a-lift.jpg")


def test_an_upload_that_waits_is_cancelled_at_once(opened: Page) -> None:
    intercept(opened, "**/api/v1/images", lambda route: route.abort())
    send(opened, *(file(f"waits-{number}.jpg") for number in range(4)))

    opened.get_by_label("Cancel: waits-0.jpg").click()

    assert row(opened, "waits-").count() == 3
    report = opened.get_by_role("region", name="Uploads")
    expect(report).to_contain_text("Uploading 1 of 3")
    report.get_by_role("button", name="Cancel").click()
    expect(row(opened, "waits-")).to_have_count(0)


def test_deleting_can_be_undone_and_a_long_name_fits_into_the_notice(opened: Page) -> None:
    send(opened, file("long" * 40 + ".jpg"))
    expect_done(opened, "longlong")

    opened.get_by_label("Delete: longlong").click()

    expect(row(opened, "longlong")).to_have_count(0)
    expect(opened.locator("#undo")).to_contain_text("longlong")
    assert opened.locator("#undo").evaluate("(notice) => notice.scrollWidth === notice.clientWidth")
    opened.get_by_role("button", name="Undo").click()
    expect_done(opened, "longlong")
