"""The playground of an opened picture."""

import base64
import html
import io
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from PIL import ExifTags, Image
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import CLIENT, ROOT
from tests.browser.detail_view import MARKUP, SMALL, colour_in_a_shop, copied, halves, listed, opened, read, stored
from tests.browser.interception import intercept
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack
from tests.support.running.node import run_in


def playground(page, stack, image):
    opened(page, stack, image).get_by_text("Playground").click()
    expect(page.locator("#preview")).to_have_attribute("data-state", "shown")
    return page.locator("#playground, #using")


def paste(page, text):
    page.evaluate("(text) => navigator.clipboard.writeText(text)", text)
    page.keyboard.press("ControlOrMeta+V")


def test_controls_and_text_follow_each_other_and_a_size_is_kept_and_deleted(page, shop):
    image = stored(shop, "pan.png", "resize:50", halves("red", "blue"), key="shop/pan.png")
    panel = playground(page, shop, image)
    steps = panel.get_by_label("Steps")
    facts = page.locator("#preview-facts")
    expect(facts).to_have_text(re.compile(rf"\d+ bytes \(original: {image['size_bytes']} bytes\)$"))

    panel.get_by_label("Width").fill("120")
    panel.get_by_label("Shape").select_option("1:1")
    for _ in range(6):
        panel.get_by_label("Click what must stay").press("ArrowRight")

    expect(steps).to_have_value("resize:120x120:fill:0.8x0.5:down|format:webp")
    by_path = copied(page, "Copy")
    expect(facts).to_have_text(re.compile(r"120 × 120 · WebP · \d+ bytes"))
    assert by_path.startswith(f"{shop.url}/s/shop/pan.png?w=120&")
    panel.get_by_role("button", name="<img>").click()
    assert colour_in_a_shop(page, copied(page, "Copy")) == "blue"
    assert read(shop, image) == image
    assert_accessible(page)

    panel.get_by_role("button", name="Watermark").click()
    expect(page.locator("#preview-problem")).to_contain_text("Upload a logo")
    steps.fill("resize:90|blur:1000")
    expect(page.locator("#preview-problem")).to_contain_text("blur")
    expect(panel.get_by_role("button", name="Copy")).to_be_disabled()
    panel.get_by_role("group", name="Blur").get_by_role("spinbutton").fill("2")
    panel.get_by_label("Run Blur earlier").click()
    expect(steps).to_have_value("blur:2|resize:90")
    panel.get_by_label("Keep it as").fill("Soft")
    panel.get_by_role("button", name="Keep").click()
    expect(page.locator("#kept")).to_contain_text("Kept as “soft”")
    steps.fill("resize:60")
    panel.get_by_label("Keep it as").fill("soft")
    panel.get_by_role("button", name="Keep").click()
    expect(page.locator("#kept")).to_contain_text("has a size named “soft”")
    page.get_by_role("link", name="Details").click()
    expect(page.get_by_role("listitem").filter(has_text="soft")).to_contain_text("90 × 30")
    page.get_by_label("Delete the size soft").click()
    expect(page.locator("#made-count")).to_have_text("1")

    page.keyboard.press("Escape")
    paste(page, by_path)
    expect(facts).to_contain_text("120 × 120")
    expect(panel.get_by_label("Focus on")).to_have_value("0.8x0.5")


def test_every_recipe_and_step_gives_a_picture_and_the_programs_run(page, stack, tmp_path, capsys):
    logo = stored(stack, "<b>logo.png", "none", halves("red", "blue"), tag="watermark")
    image = stored(stack, "programs.jpg", "none")
    panel = playground(page, stack, image)
    steps = panel.get_by_label("Steps")
    preview = page.locator("#preview")
    for recipe, size in (
        ("Avatar", "256 × 256"),
        ("hero", "1600 × 700"),
        ("Social", "1200 × 630"),
        ("Product", "1000 × 1000"),
    ):
        panel.get_by_role("button", name=recipe).click()
        expect(preview).to_contain_text(size)
    panel.get_by_role("button", name="Watermark").click()
    expect(preview).to_contain_text("400 × 200")
    panel.get_by_role("spinbutton", name="Opacity, %").fill("35")
    expect(steps).to_have_value(re.compile(r":bottom-right:0\.2:0\.35\|quality:80$"))
    steps.fill(f"watermark:{logo['id']}:redact")
    panel.get_by_label("Position").select_option("top")
    expect(steps).to_have_value(f"watermark:{logo['id']}:top:redact")

    # A step that only has a field for its arguments' text has no controls.
    for step in stack.http.get("/api/v1/processing", headers=stack.as_user()).json()["steps"]:
        steps.fill("|".join(step["examples"]))
        expect(panel.locator("#cards > div")).to_have_count(len(step["examples"]))
        assert panel.get_by_label("Arguments").count() == 0, step

    steps.fill("overlay:000000cc:down")
    panel.get_by_role("spinbutton", name="Ends at").fill("0.5")
    expect(steps).to_have_value("overlay:000000cc:down:0:0.5")

    words = MARKUP + ' \\ ä|"'
    steps.fill("format:png")
    panel.get_by_label("Another step").select_option("text")
    panel.get_by_role("button", name="Add").click()
    page.keyboard.insert_text(words)
    expect(panel.get_by_label("Words")).to_have_value(words)
    panel.get_by_label("Font size", exact=True).fill("30")
    panel.get_by_label("Font size: unit").select_option("px")
    panel.get_by_label("Background colour: picker").fill("#ff0000")
    panel.get_by_role("spinbutton", name="Text opacity").fill("20")
    expect(steps).to_have_value(re.compile(r":size=30:color=ffffff33:background=ff000080\|format:png$"))
    link = copied(page, "Copy")
    assert base64.urlsafe_b64decode(re.search(r"text:~([\w-]+)", link)[1] + "==").decode() == words
    assert Image.open(io.BytesIO(stack.http.get(link).content)).size == (400, 200)

    panel.get_by_role("button", name="Python").click()
    with ThreadPoolExecutor(1) as thread:
        thread.submit(exec, copied(page, "Copy"), {}).result()
    assert link in capsys.readouterr().out
    panel.get_by_role("button", name="JavaScript").click()
    (tmp_path / "node_modules").mkdir()
    (tmp_path / "node_modules/image-processor-client").symlink_to(CLIENT)
    (tmp_path / "link.mjs").write_text(copied(page, "Copy"))
    assert run_in(tmp_path, "node", "link.mjs").strip() == link

    steps.fill("")
    paste(page, link)
    expect(panel.get_by_label("Words")).to_have_value(words)


def test_lossless_gamut_and_each_recolor_have_controls(page, stack):
    panel = playground(page, stack, stored(stack, "colours.png", "none", halves("red", "blue")))
    steps = panel.get_by_label("Steps")
    recolor = panel.get_by_role("group", name="Colour effect")
    lossless = panel.get_by_label("Lossless")
    quality = panel.get_by_role("spinbutton", name="Quality")

    panel.get_by_role("button", name="Screenshot").click()
    expect(lossless).to_be_checked()
    expect(quality).to_be_hidden()
    steps.fill("quality:60")
    lossless.check()
    expect(steps).to_have_value("quality:lossless")
    lossless.uncheck()
    expect(steps).to_have_value("quality:60")

    for effect, label, value, first, changed in (
        ("sepia", "Amount, %", "80", "sepia", "sepia:80"),
        ("hue", "Degrees", "-45", "hue:90", "hue:-45"),
        ("gamma", "Gamma", "0.5", "gamma:2.2", "gamma:0.5"),
        ("duotone", "Highlights", "00ff00", "duotone:400060:ffd0a0", "duotone:400060:00ff00"),
    ):
        steps.fill("recolor:invert")
        expect(recolor.locator("input:visible")).to_have_count(0)
        recolor.get_by_label("Effect", exact=True).select_option(effect)
        expect(steps).to_have_value(f"recolor:{first}")
        recolor.get_by_label(label, exact=True).fill(value)
        expect(steps).to_have_value(f"recolor:{changed}")
        steps.fill(f"recolor: {changed.replace(effect, effect.upper())}")
        expect(recolor.get_by_label("Effect", exact=True)).to_have_value(effect)
        expect(recolor.get_by_label(label, exact=True)).to_have_value(value)
    assert_accessible(page)

    recolor.get_by_label("Effect", exact=True).select_option("invert")
    steps.fill(f"resize:500|{steps.input_value()}|quality:lossless|format:webp")
    panel.get_by_label("Another step").select_option("gamut")
    panel.get_by_role("button", name="Add").click()
    expect(steps).to_have_value("resize:500|recolor:invert|quality:lossless|gamut:p3|format:webp")
    made = stack.http.get(copied(page, "Copy")).content
    assert b"VP8L" in made
    assert Image.open(io.BytesIO(made)).convert("RGB").getpixel((0, 0)) == (0, 255, 255)
    panel.get_by_role("button", name="<img>").click()
    assert " 400w" in copied(page, "Copy")


def test_the_address_keeps_the_steps_of_a_query_and_a_private_link_expires(page, stack):
    page.set_viewport_size({"width": 320, "height": 640})
    image = stored(stack, "kept.jpg", "none")
    panel = playground(page, stack, image)
    steps = panel.get_by_label("Steps")
    facts = page.locator("#preview-facts")

    steps.fill("w=100&h=80&fit=crop&format=webp")
    expect(facts).to_contain_text("100 × 80 · JPEG")
    expect(page.locator("#remarks")).to_contain_text("format: use fm")
    expect(panel.get_by_label("Height")).to_have_value("80")
    typed = 'resize:90|text:"50 % + #1 & ä"'
    steps.fill(typed)
    expect(facts).to_contain_text("90 × 45")
    page.reload()
    expect(steps).to_have_value(typed)
    expect(facts).to_contain_text("90 × 45")
    assert page.locator("#detail").evaluate("(dialog) => dialog.scrollWidth <= dialog.clientWidth")
    assert_accessible(page)

    expect(page.locator("#advice")).to_contain_text("never expires")
    panel.get_by_role("button", name="Private link").click()
    page.reload()
    expect(facts).to_contain_text("90 × 45")
    links = {copied(page, "Copy"): (90, 45)}
    page.go_back()
    page.get_by_label("What to copy").select_option("1:1")
    links[copied(page, "Private link")] = (200, 200)
    for link, size in links.items():
        response = stack.http.get(link)
        assert (Image.open(io.BytesIO(response.content)).size, "private" in response.headers["Cache-Control"]) == (
            size,
            True,
        )
        assert 3000 < int(re.search(r"expires:(\d+):private$", link)[1]) - time.time() < 3700


def test_the_playground_says_why_a_url_gives_another_picture(page, shop):
    steps = playground(page, shop, stored(shop, "pan.jpg", "none", key="shop/pan.jpg")).get_by_label("Steps")

    steps.fill(f"{shop.url}/s/shop/pan.jpg?w=900&fit=cover")

    remarks = ["Ignored fit=cover: use crop.", re.compile("900 pixels .* unsigned URLs enlarge only")]
    expect(page.locator("#remarks p")).to_have_text(remarks)


def test_a_url_in_the_search_opens_and_leaves_the_library_unfiltered(page, shop):
    stored(shop, "pan.jpg", "none", key="shop/pan.jpg")
    page.goto(shop.url)
    search = page.locator("#search")
    tile = page.get_by_role("link", name="pan.jpg")
    url = f"{shop.url}/s/shop/pan.jpg?w=100"
    expect(tile).to_be_visible()
    search.fill(url)
    expect(page.locator("#nothing")).to_contain_text("Press Enter to open this URL.")

    for send in (lambda: search.press("Enter"), lambda: paste(page, url)):
        search.focus()
        send()
        expect(page.locator("#preview-facts")).to_contain_text("100 × 50")
        page.keyboard.press("Escape")
        expect(page.locator("#detail")).to_be_hidden()
        expect(search).to_have_value("")
        expect(tile).to_be_visible()


class WithSamples(ForkedStack):
    def command(self):
        return ["standalone", "--source", f"photos={ROOT / 'samples'}"]


def test_a_newcomer_tries_the_sources_picture_and_gets_an_avatar_without_the_face_models(page, tmp_path):
    with closing(WithSamples(tmp_path, {"MODELS_DIR": str(tmp_path / "none")}, None)) as stack:
        stack.start()
        page.emulate_media(color_scheme="dark")
        page.goto(stack.url)
        expect(page.get_by_role("button", name="Try your source's picture")).to_be_visible()
        assert_accessible(page)
        page.get_by_role("button", name="Try your source's picture").click()
        steps = page.locator("#steps")
        facts = page.locator("#preview-facts")
        advice = page.locator("#advice")
        expect(facts).to_contain_text("400 × 267")

        url = f"{stack.url}/s/photos/sample.jpg?w=400&h=300&fit=crop&auto=format"
        steps.fill(url)
        assert copied(page, "Copy") == url
        expect(advice).to_be_empty()
        steps.fill(f"{stack.url.removeprefix('http://')}/s/photos/sample.jpg?w=600&txt=Hello world")
        expect(facts).to_contain_text("600 × 400")
        steps.fill(f"{url}&blur=20")
        expect(advice).to_contain_text(
            "In production, this URL needs a signature. To get one, run image-processor sign URL"
        )

        page.keyboard.press("Escape")
        playground(page, stack, stored(stack, "me.jpg", "none")).get_by_role("button", name="Avatar").click()
        expect(page.locator("#preview-problem")).to_contain_text("models install")
        expect(page.get_by_alt_text("Preview")).to_be_hidden()
        expect(page.locator("#copy-preview")).to_be_disabled()
        assert_accessible(page)
        page.get_by_role("button", name="Crop automatically instead").click()
        avatar = Image.open(io.BytesIO(stack.http.get(copied(page, "Copy")).content))
        assert (avatar.size, avatar.getpixel((0, 0))[3], avatar.getpixel((128, 128))[3]) == ((256, 256), 0, 255)
        page.goto("about:blank")


def test_a_newer_preview_replaces_a_waiting_one_and_a_copy_gets_no_link_by_itself(page, shop, origin):
    (origin / "dog.jpg").write_bytes(SMALL)
    assert shop.http.get("/s/supplier/dog.jpg").status_code == 200
    held = []
    asked = []
    page.on("request", lambda request: asked.append(request.method) if "/api/" in request.url else None)
    panel = playground(page, shop, listed(shop, "dog")[0])
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    expect(page.locator("main img[src^='blob:']").first).to_be_attached()  # its tile
    intercept(page, "**/preview?*", lambda route: held.append(route), times=1)
    panel.get_by_label("Width").fill("100")
    wait_until(lambda: page.title() and held, "the first preview")

    with page.expect_event("requestfailed"):
        panel.get_by_label("Width").fill("60")

    expect(page.locator("#preview-facts")).to_contain_text("60 × 30")
    panel.get_by_role("button", name="Link", exact=True).click()
    expect(panel.get_by_label("What is copied")).to_have_attribute("placeholder", re.compile("Copy makes the link"))
    assert set(asked) == {"GET"}
    assert copied(page, "Copy").endswith("/resize:60:down/format:webp")


def drag(page, start, end, *, by_touch=False):
    """Drags between two points of the picture to draw on, given as fractions of its sides."""
    box = page.get_by_alt_text("The original").bounding_box()
    points = [{"x": box["x"] + x * box["width"], "y": box["y"] + y * box["height"]} for x, y in (start, end)]
    if by_touch:
        session = page.context.new_cdp_session(page)
        for kind, touches in (("touchStart", points[:1]), ("touchMove", points[1:]), ("touchEnd", [])):
            session.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": touches})
    else:
        for point, action in zip(points, (page.mouse.down, page.mouse.up), strict=True):
            page.mouse.move(**point)
            action()
    expect(page.get_by_alt_text("The original")).to_have_count(0)


@pytest.mark.parametrize("width", [1280, 320], ids=["mouse", "touch"])
def test_drawn_areas_hide_what_was_dragged_over(page, stack, width):
    page.set_viewport_size({"width": width, "height": 700})
    content = io.BytesIO()
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    Image.new("RGB", (1200, 2400), "white").save(content, "JPEG", exif=exif)
    panel = playground(page, stack, stored(stack, "turned.jpg", "resize:50", content.getvalue()))
    panel.get_by_label("Steps").fill(
        "resize:400|crop:300x200+100+0|redact:9x9+0+0:ff0000|redact:9x9+0+0:0000ff|format:png"
    )

    for start, end in (((0.5, 0.25), (0.75, 0.5)), ((0.9, 0.9), (0.8, 0.6))):
        panel.get_by_role("button", name="Draw the area").last.click()
        drag(page, start, end, by_touch=width == 320)

    made = Image.open(io.BytesIO(stack.http.get(copied(page, "Copy")).content)).convert("RGB")
    without_red, _, without_blue = (band.point(lambda value: 255 * (value < 128)) for band in made.split())
    assert without_red.getbbox() == pytest.approx((100, 50, 200, 100), abs=2)
    assert without_blue.getbbox() == pytest.approx((220, 120, 260, 180), abs=2)


def test_enter_keeps_a_drawn_area_and_esc_ends_only_the_drawing(page, stack):
    panel = playground(page, stack, stored(stack, "sign.jpg", "none"))
    steps, draw = panel.get_by_label("Steps"), panel.get_by_role("button", name="Draw the area")
    steps.fill("redact:9x9+0+0")
    draw.click()
    drag(page, (0.2, 0.2), (0.6, 0.6))
    drawn = steps.input_value()

    page.keyboard.press("Enter")
    expect(steps).to_have_value(drawn)
    draw.click()
    expect(page.get_by_alt_text("The original")).to_be_visible()
    page.keyboard.press("Escape")

    expect(page.get_by_alt_text("The original")).to_have_count(0)
    expect(draw).to_be_focused()
    expect(steps).to_have_value(drawn)
    draw.click()
    drag(page, (0.1, 0.1), (0.3, 0.3))
    page.keyboard.press("Escape")
    expect(steps).to_be_focused()


def test_hide_has_fields_and_warns_about_missed_faces(page, stack):
    panel = playground(page, stack, stored(stack, "street.jpg", "none"))
    steps = panel.get_by_label("Steps")
    hide = panel.get_by_role("group", name="Hide")
    panel.get_by_label("Another step").select_option(label="Hide")
    panel.get_by_role("button", name="Add").click()

    hide.get_by_label("From the left").fill("30")
    hide.get_by_label("Style").select_option("Colour")
    hide.get_by_label("Colour: picker").fill("#ff0000")
    expect(steps).to_have_value("redact:200x200+30+10:ff0000|resize:800:down|format:webp")
    expect(hide.get_by_text("Some faces are missed")).to_be_hidden()
    expect(hide.get_by_text("changes only this picture")).to_be_visible()
    assert_accessible(page)
    hide.get_by_label("What").select_option("Faces")
    hide.get_by_label("Style").select_option("Pixelate")
    expect(steps).to_have_value("redact:faces:pixelate|resize:800:down|format:webp")
    expect(hide.get_by_text("Some faces are missed")).to_be_visible()


def test_recipes_keep_what_is_hidden_and_an_area_outside_gets_a_warning(page, stack):
    panel = playground(page, stack, stored(stack, "plates.jpg", "none"))
    steps = panel.get_by_label("Steps")
    remarks = page.locator("#remarks p")
    steps.fill("redact:9x9+400+0")
    expect(page.locator("#preview-problem")).to_contain_text(re.compile("400 ?[x×] ?200"))
    # After a trim, the service doesn't know the size beforehand, so only the page can warn.
    hidden = "redact:9x9+399+0|trim|resize:100|redact:9x9+0+50|redact:9x9+0+49"
    steps.fill(f"format:png|{hidden}|blur:2")

    panel.get_by_role("button", name="Screenshot").click()

    expect(steps).to_have_value(f"{hidden}|resize:1600:down|quality:lossless|format:webp")
    expect(remarks).to_have_text([re.compile(r"\+50 hides nothing.*100 × 50")])
    steps.fill("blur:2")
    panel.get_by_role("button", name="Hide faces").click()
    panel.get_by_label("Style").select_option("Pixelate")
    panel.get_by_role("button", name="Hide faces").click()
    expect(steps).to_have_value("redact:faces:pixelate|resize:1200:down|format:webp|quality:80")
    expect(page.locator("#preview")).to_have_attribute("data-state", "shown")
    expect(remarks).to_have_count(0)


def test_every_width_of_a_srcset_hides_the_area(page, shop):
    panel = playground(page, shop, stored(shop, "plate.png", "none", halves("red", "blue"), key="shop/plate.png"))
    panel.get_by_role("button", name="<img>").click()
    panel.get_by_label("Steps").fill("redact:300x200+0+0:00ff00|resize:500")

    urls = re.findall(r"(http[^ \"]+) \d+w", html.unescape(copied(page, "Copy")))

    made = [Image.open(io.BytesIO(shop.http.get(url).content)).convert("RGB") for url in urls]
    assert [(each.width, each.getpixel((each.width // 2 - 9, 9))) for each in made] == [
        (400, (0, 255, 0)),
        (500, (0, 255, 0)),
    ]
    panel.get_by_label("Steps").fill("resize:500|redact:250x200+0+0")
    assert " 400w" not in copied(page, "Copy")
