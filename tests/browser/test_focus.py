"""The focus, and what the playground keeps when its picture changes."""

import io
import re

import pytest
from PIL import Image
from playwright.sync_api import expect

from tests.browser.detail_view import SMALL, copied, halves, listed, opened, read, stored
from tests.support.files import pictures
from tests.support.polling import wait_until

USUAL = "resize:800:down|format:webp"


def playground(page, stack, image):
    opened(page, stack, image).get_by_text("Playground").click()
    expect(page.locator("#preview")).to_have_attribute("data-state", "shown")
    return page.locator("#playground, #using")


def test_an_admin_is_asked_before_another_accounts_focus_changes(page, stack):
    image = stored(stack, "theirs.jpg")
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    picture = opened(page, stack, image).get_by_label("Set the focus")
    question = page.locator("#question")

    picture.click()
    expect(question).to_contain_text(image["owner"][:8])
    question.get_by_role("button", name="Cancel").click()
    expect(page.locator("#point")).to_be_hidden()
    assert read(stack, image)["focus"] is None

    picture.press("ArrowRight")
    question.get_by_role("button", name="Change the focus").click()
    expect(page.locator("#focus-note")).to_contain_text("55 % from the left")
    picture.press("ArrowRight")
    wait_until(lambda: page.title() and read(stack, image)["focus"] == [0.6, 0.5], "the focus")


def test_the_playgrounds_shapes_keep_the_focus(page, stack):
    image = stored(stack, "shaped.png", "none", halves("red", "blue"))
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.9, 0.5]})
    panel = playground(page, stack, image)
    steps = panel.get_by_label("Steps")

    panel.get_by_label("Shape").select_option("1:1")
    expect(steps).to_have_value("resize:800x800:fill:focus:down|format:webp")
    panel.get_by_label("Focus on").select_option("Center")
    panel.get_by_label("Shape").select_option("4:3")
    expect(steps).to_have_value("resize:800x600:fill:middle:down|format:webp")
    panel.get_by_role("button", name="hero").click()
    expect(steps).to_have_value(re.compile(r"^resize:1600x700:fill:focus\|"))

    # The point is elsewhere after a turn, and an area would slide off its subject.
    for before, after in (("mirror|", ""), ("", "|redact:9x9+0+0")):
        steps.fill(f"{before}resize:100x100{after}")
        panel.get_by_label("Fit", exact=True).select_option("Crop")
        expect(steps).to_have_value(f"{before}resize:100x100:fill{after}")


def test_keeping_an_automatic_format_stores_the_previews_bytes(page, stack):
    image = stored(stack, "auto.jpg", "none")
    panel = playground(page, stack, image)

    with page.expect_response(re.compile(r"preview\?.*quality")) as preview:
        panel.get_by_label("Steps").fill("resize:300|format:auto|quality:80")
    panel.get_by_label("Keep it as").fill("kept")
    panel.get_by_role("button", name="Keep").click()

    expect(page.locator("#kept")).to_contain_text("Kept as")
    result = wait_until(lambda: read(stack, image)["renditions"]["kept"]["result"], "the size")
    assert result["size_bytes"] == int(preview.value.headers["content-length"])


def test_each_picture_has_its_own_steps(page, stack):
    stored(stack, "older.jpg", "none")
    panel = playground(page, stack, stored(stack, "newer.jpg", "none"))
    steps = panel.get_by_label("Steps")
    steps.fill("redact:9x9+0+0|resize:90")
    expect(page.locator("#preview-facts")).to_contain_text("90 × 45")

    page.locator("#next").click()
    expect(page.locator("#detail-name")).to_have_text("older.jpg")
    expect(steps).to_have_value(USUAL)

    page.locator("#previous").click()
    expect(steps).to_have_value("redact:9x9+0+0|resize:90")


def test_a_refreshed_copy_keeps_its_bookmarks(page, shop, origin):
    (origin / "owl.jpg").write_bytes(SMALL)
    assert shop.http.get("/s/supplier/owl.jpg").status_code == 200
    panel = playground(page, shop, listed(shop, "owl")[0])
    facts = page.locator("#preview-facts")
    panel.get_by_label("Steps").fill("resize:90")
    expect(facts).to_contain_text("90 × 45")
    plain = page.url
    panel.get_by_label("Steps").fill("redact:9x9+0+0|resize:60")
    expect(facts).to_contain_text("60 × 30")
    hiding = page.url
    page.get_by_role("link", name="Details").click()
    details = page.url
    (origin / "owl.jpg").write_bytes(pictures.photo_jpeg(300, 100))

    page.get_by_role("button", name="Refresh").click()

    expect(page.locator("#detail-size")).to_contain_text("300 × 100")
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    page.goto(plain)
    expect(facts).to_contain_text("90 × 30")
    page.goto("about:blank")
    page.goto(details)
    expect(page.locator("#detail-size")).to_contain_text("300 × 100")
    page.goto(hiding)
    expect(page.locator("#said")).to_contain_text("Draw the hidden areas again")
    expect(panel.get_by_label("Steps")).to_have_value(USUAL)


def colours(page, stack, image, name="thumb"):
    """Returns the colours at the left and the right of a size, once it is made."""
    page.title()
    result = read(stack, image)["renditions"][name]["result"]
    made = result and Image.open(io.BytesIO(stack.http.get(result["url"]).content)).convert("RGB")
    pixels = [made.getpixel((x, made.height // 2)) for x in (5, made.width - 5)] if made else []
    return ["red" if red > blue else "blue" for red, _, blue in pixels]


def click_at(picture, part):
    expect(picture).to_be_enabled()
    picture.click(position={"x": part * picture.bounding_box()["width"], "y": 20})


def test_the_thumbnail_of_an_upload_follows_the_focus_without_the_page(page, stack):
    page.goto(stack.url)
    with page.expect_file_chooser() as chooser:
        page.get_by_role("button", name="Choose files").first.click()
    chooser.value.set_files({"name": "square.png", "mimeType": "image/png", "buffer": halves("red", "blue")})
    [image] = wait_until(lambda: page.title() and listed(stack, "square"), "the upload")

    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.9, 0.5]})

    wait_until(lambda: colours(page, stack, image) == ["blue", "blue"], "the thumbnail")


def test_the_pages_fixed_crops_follow_from_the_next_click_on(page, stack):
    image = stored(stack, "square.png", None, halves("red", "blue"), rendition=f"medium={USUAL}")
    kept = {"hiding": "resize:60x60:fill|redact:9x9+0+0", "chosen": "resize:90x90:fill:0.1x0.5:down|format:png"}
    fixed = {"thumb": "resize:200x200:fill:0.1x0.3|format:webp", "square": "resize:80x80:fill"}
    for name, steps in (kept | fixed).items():
        headers = stack.as_user() | {"Prefer": "wait=20"}
        stack.http.put(f"{image['links']['self']}/renditions/{name}", headers=headers, json={"processing": steps})
    before = read(stack, image)["renditions"]
    picture = opened(page, stack, image).get_by_label("Set the focus")

    click_at(picture, 0.9)
    wait_until(lambda: all(colours(page, stack, image, name) == ["blue", "blue"] for name in fixed), "the crops")
    page.goto("about:blank")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": None})

    wait_until(lambda: all(colours(page, stack, image, name) == ["red", "blue"] for name in fixed), "the middle")
    after = read(stack, image)["renditions"]
    assert [after[name]["processing"] for name in kept] == [before[name]["processing"] for name in kept]


def test_a_size_kept_at_the_center_is_neither_copied_nor_remade_at_the_focus(page, stack):
    image = stored(stack, "centred.png", "none", halves("red", "blue"))
    panel = playground(page, stack, image)
    panel.get_by_label("Steps").fill("resize:80x80:fill|format:png")
    for name, choice in (("plain", None), ("centred", "Center")):
        if choice:
            panel.get_by_label("Focus on").select_option(choice)
        panel.get_by_label("Keep it as").fill(name)
        panel.get_by_role("button", name="Keep").click()
        expect(page.locator("#kept")).to_contain_text(f"Kept as “{name}”")
    page.get_by_role("link", name="Details").click()

    click_at(page.get_by_label("Set the focus"), 0.9)

    wait_until(lambda: colours(page, stack, image, "plain") == ["blue", "blue"], "the crop without a choice")
    assert colours(page, stack, image, "centred") == ["red", "blue"]
    page.get_by_label("What to copy").select_option("size centred")
    assert copied(page, "Link").endswith("/resize:80x80:fill:middle/format:png")


def test_a_pasted_crop_keeps_following_the_focus(page, shop):
    image = stored(shop, "kite.png", "none", halves("red", "blue"), key="shop/kite.png")
    shop.http.patch(image["links"]["self"], headers=shop.as_user(), json={"focus": [0.1, 0.5]})
    url = f"{shop.url}/s/shop/kite.png?w=50&h=50&fit=crop"
    panel = playground(page, shop, image)

    panel.get_by_label("Steps").fill(url)

    expect(panel.get_by_label("Focus on")).to_have_value("focus")
    assert copied(page, "Copy") == url


def test_a_click_leaves_a_programs_first_size_and_its_own_point(page, stack):
    asked = ["first=resize:90x90:fill", "thumb=resize:200x200:fill:0.1x0.3|format:webp", "square=resize:80x80:fill"]
    image = stored(stack, "square.png", None, halves("red", "blue"), rendition=asked)

    click_at(opened(page, stack, image).get_by_label("Set the focus"), 0.9)

    wait_until(lambda: colours(page, stack, image, "square") == ["blue", "blue"], "the crop")
    after = read(stack, image)["renditions"]
    assert [after[name]["focus_processing"] for name in ("first", "thumb")] == [None, None]


@pytest.mark.parametrize("position", ["focus", "0.9x0.5"])
def test_a_new_files_thumbnail_drops_the_old_point(page, stack, position):
    thumb = f"thumb=resize:200x200:fill:{position}|format:webp"
    image = stored(stack, "old.png", None, halves("blue", "red"), rendition=thumb, key="old.png")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.9, 0.5]})
    wait_until(lambda: colours(page, stack, image) == ["red", "red"], "the old thumbnail")
    with page.expect_file_chooser() as chooser:
        opened(page, stack, image).get_by_role("button", name="Replace").click()

    chooser.value.set_files({"name": "new.png", "mimeType": "image/png", "buffer": halves("red", "blue")})

    expect(page.locator("#detail")).to_contain_text("Set the focus again")
    [new] = [each for each in listed(stack, "old") if each["id"] != image["id"]]
    assert colours(page, stack, new) == ["red", "blue"]
    stack.http.patch(new["links"]["self"], headers=stack.as_user(), json={"focus": [0.1, 0.5]})
    wait_until(lambda: colours(page, stack, new) == ["red", "red"], "the new thumbnail")
