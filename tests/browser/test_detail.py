"""One picture, opened: it is shown, changed, replaced and copied."""

import json
import re

import pytest
from playwright.sync_api import Page, expect

from tests.browser.test_library import MARKUP, SMALL, stored
from tests.browser.test_looks import assert_accessible
from tests.browser.test_page import LARGE, PHOTO, file, row, send
from tests.support import pictures
from tests.support.stack import Stack


@pytest.fixture
def opened(page, stack):
    page.goto(stack.url)
    return page


def test_an_opened_picture(opened: Page) -> None:
    send(opened, file("opened & <b>.jpg", LARGE))
    expect(row(opened, "opened")).to_contain_text("3 pictures")
    opened.get_by_role("link", name="opened").click()
    detail = opened.get_by_role("dialog")

    # It shows the original beside a result, and the keyboard moves the line between them.
    expect(detail.get_by_alt_text("Original")).to_have_js_property("naturalWidth", 1200)
    expect(detail.locator(".after")).to_have_js_property("complete", True)
    before = detail.locator(".after").evaluate("(after) => getComputedStyle(after).clipPath")
    detail.get_by_role("slider").press("ArrowRight")
    assert detail.locator(".after").evaluate("(after) => getComputedStyle(after).clipPath") != before

    # Other sizes can be added, and copied in every form. A srcset has only those that look alike.
    detail.get_by_text("More options").click()
    for name, steps, made in (("gray", "resize:100|grayscale", "100 × 75"), ("tiny", "resize:64|format:png", "64 × 48 · PNG")):
        detail.get_by_label("Name", exact=True).fill(name)
        detail.get_by_label("Steps").fill(steps)
        detail.get_by_role("button", name="Make").click()
        expect(detail.get_by_role("listitem").filter(has_text=name)).to_contain_text(made)
    for what, pattern in {
        "Link": r"http://localhost:\d+/i/\S+/resize:64/format:png",
        "<img>": r'<img src="http\S+" width="64" height="48" alt="opened &amp; &lt;b>">',
        "srcset": r'<img .* srcset="\S+ 64w, \S+ 800w, \S+ 1200w" sizes=".*',
        "Markdown": r"!\[opened & \\<b>\]\(http\S+\)",
        "curl": r'curl -o "opened-b--tiny.png" "http\S+"',
    }.items():
        detail.get_by_role("button", name=what, exact=True).click()
        expect(opened.get_by_text(f"{what} copied.")).to_be_visible()
        assert re.fullmatch(pattern, opened.evaluate("navigator.clipboard.readText()")), what

    # The address leads to it, and back.
    opened.reload()
    expect(detail.get_by_role("heading", name="opened")).to_be_visible()
    opened.keyboard.press("Escape")
    expect(detail).to_be_hidden()
    expect(opened).to_have_url(re.compile("/$"))


def test_an_original_that_browsers_cannot_show(opened: Page) -> None:
    send(opened, file("from-a-phone.heic", pictures.stored("alpha.heic")))
    expect(row(opened, "from-a-phone.heic")).to_contain_text("3 pictures")

    opened.get_by_role("link", name="from-a-phone.heic").click()

    expect(opened.get_by_alt_text("Original")).not_to_have_js_property("naturalWidth", 0)


def test_a_picture_that_is_finished_while_it_opens(page: Page, stack: Stack) -> None:
    made = stack.final(stack.as_user(), stack.upload(stack.as_user(), PHOTO).json()["id"])
    earlier = made | {"status": "processing", "renditions": {"default": {"status": "processing"}}}
    page.route(f"**/api/v1/images/{made['id']}", lambda route: route.fulfill(json=earlier), times=1)

    page.goto(f"{stack.url}/#{made['id']}")

    expect(page.locator("#renditions")).to_contain_text("800 × 600", timeout=10_000)


def test_the_address_of_the_page_cannot_make_it_ask_for_another_path(page: Page, stack: Stack) -> None:
    with page.expect_request(lambda request: "secret" in request.url and "/api/" in request.url) as asked:
        page.goto(f"{stack.url}/#../secret")

    assert "/api/v1/images/" in asked.value.url


def test_an_original_alone_is_found_and_its_facts_stay_text(page, stack):
    image = stored(stack, "alone.jpg", "none", tag=MARKUP, key=MARKUP, metadata=json.dumps({"<i>": "<b>bold</b>"}))
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    page.goto(stack.url)
    for text, found in (("no such", []), (MARKUP, ["alone.jpg"]), ("no such", []), (image["id"], ["alone.jpg"])):
        page.get_by_label("Search by name").fill(text)
        expect(page.locator(".row .name")).to_have_text(found)
    expect(row(page, "alone.jpg").locator("img")).to_have_js_property("naturalWidth", 200)

    page.get_by_role("link", name="alone.jpg").click()

    expect(page.locator("dd")).to_have_text([image["id"], MARKUP, image["owner"], '{ "<i>": "<b>bold</b>" }'])
    with page.expect_download() as download:
        page.get_by_role("button", name="Download the original").click()
    assert (download.value.suggested_filename, download.value.path().read_bytes()) == ("alone.jpg", SMALL)
    page.get_by_label("New tag").fill("new")
    page.get_by_label("New tag").press("Enter")
    expect(page.locator("#detail-tags button")).to_have_text([MARKUP, "new"])
    page.get_by_label(f"Remove the tag {MARKUP}").click()
    expect(page.locator("#detail-tags button")).to_have_text(["new"])


def test_a_download_ends_as_its_content_type_says(page, stack):
    image = stored(stack, "Öl's holiday.html")
    page.goto(f"{stack.url}/#{image['id']}")
    for role, label, name in (
        ("button", "Download the original", "Öl's holiday.html.jpg"),
        ("link", "Download", "Öl-s-holiday-default.jpg"),
    ):
        with page.expect_download() as download:
            page.get_by_role(role, name=label, exact=True).click()
        assert download.value.suggested_filename == name


def test_the_arrow_keys_go_through_the_pictures_except_in_a_field(page, stack):
    for name in ("third", "second", "newest"):
        stored(stack, f"arrow-{name}.jpg")
    page.goto(stack.url)
    page.get_by_role("link", name="arrow-newest").click()
    expect(page.get_by_label("Previous")).to_be_disabled()

    for key, name in (("ArrowRight", "second"), ("ArrowRight", "third"), ("ArrowLeft", "second")):
        page.keyboard.press(key)
        expect(page.locator("#detail-name")).to_contain_text(name)
    page.get_by_label("New tag").press("ArrowRight")
    page.get_by_label("Previous").click()
    expect(page.locator("#detail-name")).to_contain_text("newest")
    page.go_back()
    expect(page.get_by_role("dialog")).to_be_hidden()


def test_a_watermark_an_automatic_crop_and_more_effort_need_no_grammar(page, stack):
    page.goto(f"{stack.url}/#{stored(stack, 'marked.jpg')['id']}")
    expect(page.get_by_text("Upload a logo")).to_be_visible()
    logo = stored(stack, "<b>logo.jpg", "none", tag="watermark")

    page.get_by_label("Shape").select_option("1:1")
    page.get_by_label("Automatic crop").check()
    page.get_by_role("combobox", name="Watermark").focus()
    page.get_by_role("combobox", name="Watermark").select_option(label=logo["filename"])
    page.get_by_label("Place").select_option("Top left")
    page.get_by_label("Opacity").fill("57")
    page.get_by_label("Smaller file").check()
    page.get_by_role("button", name="Make").click()

    made = page.get_by_role("listitem").filter(has_text="webp-800-1x1-auto-marked")
    expect(made).to_contain_text("200 × 200 · WebP")
    expect(made).to_contain_text(f"resize:800x800:fill:auto:down|watermark:{logo['id']}:top-left:0.2:0.57|format:webp|effort:high")
    assert_accessible(page)


def test_a_square_is_made_by_clicks_and_shown_beside_its_original(page, stack):
    image = stored(stack, "square.jpg")
    page.goto(f"{stack.url}/#{image['id']}")
    expect(page.get_by_role("slider")).to_be_visible()

    page.get_by_label("Width").fill("120")
    page.get_by_label("Shape").select_option("1:1")
    page.get_by_label("Format").select_option("PNG")
    picker = page.get_by_label("What must stay")
    expect(picker).to_be_visible()
    box = picker.locator("img").bounding_box()
    picker.click(position={"x": box["width"] * 0.75, "y": box["height"] * 0.5})
    picker.press("ArrowRight")
    page.get_by_role("button", name="Make").click()

    made = page.get_by_role("listitem").filter(has_text="png-120-1x1")
    expect(made).to_contain_text(re.compile(r"120 × 120 · PNG · \d+ KB.*resize:120x120:fill:0.8x0.(49|5)"))
    assert set(stack.final(stack.as_user(), image["id"])["renditions"]) == {"default", "png-120-1x1"}
    expect(page.get_by_role("slider")).to_be_hidden()
    before, after = page.locator(".before").bounding_box(), page.locator(".after").bounding_box()
    assert before["x"] + before["width"] <= after["x"]
    assert_accessible(page)
