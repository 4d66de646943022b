"""One picture, opened: it is shown, changed, replaced and copied."""

import base64
import html
import io
import json
import re
import subprocess

import pytest
from PIL import Image
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import CUT_OFF, LARGE, PHOTO, file, visit
from tests.browser.detail_view import MARKUP, SMALL, colour_in_a_shop, copied, halves, listed, opened, read, stored
from tests.browser.interception import intercept
from tests.browser.services import emptied, standalone
from tests.support.files import pictures
from tests.support.polling import wait_until
from tests.support.running.stack import PROGRAM

DROP = """(dialog, [name, text]) => {
    const dataTransfer = new DataTransfer()
    dataTransfer.items.add(new File([Uint8Array.from(atob(text), (char) => char.charCodeAt(0))], name))
    dialog.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }))
}"""


def click_at(page, x, y):
    expect(page.locator("#large")).to_be_enabled()
    box = page.locator("#large").bounding_box()
    page.locator("#large").click(position={"x": box["width"] * x, "y": box["height"] * y})


@pytest.fixture(scope="module")
def strict_server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("strict")
    (folder / "origin").mkdir()
    (folder / "origin/fetched.jpg").write_bytes(PHOTO)
    sources = {"shop": {"owner": "user", "public": True, "origin": str(folder / "origin")}}
    presets = {"thumb": "resize:50x50:fill", "web": "Resize:300:down | format:WEBP"}
    with standalone(folder, SOURCES=json.dumps(sources), PRESETS=json.dumps(presets), PRESETS_ONLY="true") as stack:
        yield stack


@pytest.fixture
def strict(strict_server):
    return emptied(strict_server)


def test_the_picture_comes_first_and_the_original_only_for_a_comparison(page, stack):
    asked = []
    page.on("request", lambda request: asked.append(request.url))
    for image in (
        stored(stack, "first.heic", "none", pictures.stored("alpha.heic")),
        stored(stack, "first-gray.jpg", "resize:800|grayscale", LARGE),
        stored(stack, "first.jpg", "resize:1000", LARGE),
    ):
        detail = opened(page, stack, image)
        expect(page.locator("#large img")).to_have_js_property(
            "naturalWidth", 1000 if image["filename"] == "first.jpg" else image["width"]
        )
    assert not [url for url in asked if url.endswith("/original") or f"{image['id']}/links" in url]
    expect(detail.get_by_text(image["id"])).to_be_hidden()

    detail.get_by_role("button", name="Compare", exact=True).click()

    expect(detail.get_by_alt_text("Original")).to_have_js_property("naturalWidth", 1200)
    before = detail.locator(".after").evaluate("(after) => getComputedStyle(after).clipPath")
    detail.get_by_role("slider").press("ArrowRight")
    assert detail.locator(".after").evaluate("(after) => getComputedStyle(after).clipPath") != before
    page.keyboard.press("Escape")
    expect(detail).to_be_hidden()
    expect(page).to_have_url(re.compile("/$"))


def test_nothing_typed_is_lost_and_it_stays_text(page, stack):
    older = stored(stack, "typed-older.jpg")
    image = stored(stack, "typed.jpg", "none", tag=MARKUP, key=MARKUP, metadata=json.dumps({"<i>": "<b>bold</b>"}))
    detail = opened(page, stack, image)
    name = detail.get_by_label("Name", exact=True)
    alt = detail.get_by_label("Alt text")
    tag = detail.get_by_label("New tag")
    expect(detail.get_by_label("Previous")).to_be_disabled()

    # A live update, and arrow keys in a field.
    alt.fill('A "red" <b> & [more]')
    alt.press("ArrowRight")
    stack.http.put(
        f"/api/v1/images/{image['id']}/renditions/more", headers=stack.as_user(), json={"processing": "resize:9"}
    )
    expect(detail.locator("#made-count")).to_have_text("1")
    expect(alt).to_have_value('A "red" <b> & [more]')
    pattern = (
        r'<img src="(\S+)" srcset="\1 400w" sizes="\(max-width: '
        r'400px\) 100vw, 400px" width="400" height="200" .* alt="(.*)">'
    )
    assert re.fullmatch(pattern, copied(page, "<img>"))[2] == "A &quot;red&quot; &lt;b&gt; &amp; [more]"
    assert re.fullmatch(r'!\[A "red" \\<b> \\& \\\[more\\]]\(http\S+\)', copied(page, "Markdown"))
    assert re.fullmatch(r'curl -o "typed.jpg" "http\S+/format:jpeg"', copied(page, "curl"))

    # A change that the service doesn't take waits with its picture.
    name.fill("pots/pans")
    detail.get_by_label("Next").click()
    expect(name).to_have_value(older["filename"])
    page.keyboard.press("ArrowLeft")
    expect(name).to_have_value("pots/pans")
    expect(detail.get_by_role("alert")).to_contain_text("can't contain /")
    name.fill("<b>pans")
    detail.get_by_label(f"Remove the tag {MARKUP}").click()
    expect(detail.locator("#detail-tags button")).to_have_count(0)
    expect(detail.get_by_role("alert")).to_be_empty()
    detail.get_by_text("Technical details").click()
    expect(detail.locator("dd")).to_contain_text([image["id"], MARKUP, '"<i>": "<b>bold</b>"'])

    # Closing.
    tag.fill("Last")
    with page.expect_response(lambda response: response.request.method == "PATCH"):
        tag.press("Escape")
    saved = read(stack, image)
    assert (saved["filename"], saved["tags"], saved["metadata"]["alt"]) == ("<b>pans", ["last"], 'A "red" <b> & [more]')
    assert read(stack, older) == older


def test_a_shop_sets_the_focus_replaces_the_file_and_copies_the_new_picture(page, shop):
    old = stored(
        shop,
        "pan.png",
        "resize:50",
        halves("red", "blue"),
        key="shop/pots & pans/(1), a.png",
        tag="iron",
        metadata='{"alt": "Pan"}',
    )
    detail = opened(page, shop, old)
    expect(detail).to_contain_text("This address follows the picture")
    assert copied(page, "Link").startswith(f"{shop.url}/s/shop/pots%20%26%20pans/%281%29%2C%20a.png?w=600&")
    detail.get_by_label("What to copy").select_option("Cropped to 1:1")
    assert colour_in_a_shop(page, copied(page, "<img>")) == "red"

    click_at(page, 0.8, 0.5)
    detail.get_by_label("Set the focus").press("ArrowRight")
    expect(detail.locator("#shapes img").first).to_have_css("object-position", "100% 0%")
    assert colour_in_a_shop(page, copied(page, "<img>")) == "blue"
    assert read(shop, old)["focus"] == pytest.approx([0.85, 0.5], abs=0.011)
    detail.get_by_label("Clear the focus").click()
    assert colour_in_a_shop(page, copied(page, "<img>")) == "red"
    assert read(shop, old)["focus"] is None

    for content, why in (
        (CUT_OFF, "damaged or cut off"),
        (b"Buy milk.", "not an image"),
        (halves("red", "blue"), "already has"),
    ):
        page.set_input_files("#replacement", file("new.jpg", content))
        expect(detail.locator("#replacing")).to_contain_text(re.compile(f"{why}.*Nothing has changed"))
        assert [(each["id"], each["key"]) for each in listed(shop, ".")] == [(old["id"], old["key"])]
    assert_accessible(page)

    detail.evaluate(DROP, ["IMG_1.png", base64.b64encode(halves("green", "green")).decode()])

    expect(detail).to_contain_text("Links with /i/ still show the old picture")
    new, _ = listed(shop, ".")
    expect(page).to_have_url(re.compile(new["id"]))
    assert [new[each] for each in ("key", "filename", "tags", "metadata", "processing")] == [
        old["key"],
        "pan.png",
        ["iron"],
        {"alt": "Pan"},
        "resize:50",
    ]
    assert colour_in_a_shop(page, copied(page, "<img>")) == "green"
    expect(page.locator("#large img")).to_have_attribute("src", re.compile(new["id"]))
    page.reload()
    detail.get_by_role("button", name="Delete the old picture").click()
    detail.locator("#replacing").get_by_role("button", name="Undo").click()
    detail.get_by_role("button", name="Delete the old picture").click()
    expect(page.get_by_text("The old picture is in the trash.")).to_be_visible()
    assert [each["id"] for each in listed(shop, ".")] == [new["id"]]


def test_a_picture_without_a_key_is_replaced(page, stack):
    bare = stored(stack, "keyless-bare.jpg", "none")
    detail = opened(page, stack, bare)
    page.set_input_files("#replacement", file("new.jpg", CUT_OFF))
    page.locator("#question").get_by_role("button", name="Replace").click()
    expect(detail.locator("#replacing")).to_contain_text(re.compile("damaged or cut off.*Nothing has changed"))
    assert listed(stack, "keyless-bare")[0]["id"] == bare["id"]

    old = stored(
        stack, "keyless-sized.jpg", rendition="edge=crop:10x10+380+0", tag="kept", metadata='{"alt": "Kept", "sku": 7}'
    )
    opened(page, stack, old)
    page.set_input_files("#replacement", file("narrower.jpg", PHOTO))
    page.locator("#question").get_by_role("button", name="Replace").click()

    expect(detail.locator("#replacing")).to_contain_text("These sizes can't be made from it: edge.")
    new, _ = listed(stack, "keyless-sized")
    assert (new["width"], new["tags"], new["metadata"], list(new["renditions"])) == (
        240,
        ["kept"],
        old["metadata"],
        ["default"],
    )


def test_with_presets_only_and_pictures_that_are_not_ones_own(page, strict):
    image = stored(strict, "strict.jpg", "@thumb", key="shop/strict.jpg")
    detail = opened(page, strict, image)
    expect(page.locator("#large img")).to_have_js_property("naturalWidth", 300)
    url, size = re.fullmatch(r'<img src="(\S+)" .* (width.*) style=.* alt="strict">', copied(page, "<img>")).groups()
    assert ("/s/shop/strict.jpg?preset=web" in url, size) == (True, 'width="300" height="150"')
    assert strict.http.get(html.unescape(url)).status_code == 200
    detail.get_by_text("Playground").click()
    detail.get_by_role("button", name="@web").click()
    expect(detail.locator("#preview-facts")).to_contain_text("300 × 150 · WebP")
    expect(detail.get_by_label("Another step")).to_be_hidden()
    assert Image.open(io.BytesIO(strict.http.get(copied(page, "Copy")).content)).size == (300, 150)
    detail.get_by_role("link", name="Details").click()
    assert Image.open(io.BytesIO(strict.http.get(copied(page, "Private link")).content)).size == (300, 150)
    page.set_input_files("#replacement", file("new.jpg"))
    expect(detail.locator("#replacing")).to_contain_text("Replaced.")
    assert listed(strict, "strict")[0]["processing"] == image["processing"]

    assert strict.http.get("/s/shop/fetched.jpg?preset=web").status_code == 200
    opened(page, strict, listed(strict, "fetched")[0])
    expect(detail).to_contain_text("change the file there")
    expect(detail.get_by_role("button", name="Replace")).to_be_disabled()

    page.evaluate("sessionStorage.clear(), sessionStorage.setItem('user', 'admin-user')")
    page.goto("about:blank")
    opened(page, strict, listed(strict, "strict")[0])
    expect(detail).to_contain_text("Only its owner can replace it")
    assert "/i/" in copied(page, "Link")
    detail.get_by_text("Technical details").click()
    expect(detail.locator("#facts")).to_contain_text(image["owner"])


def test_a_copy_is_refreshed_by_the_page_and_by_the_command(page, shop, origin, tmp_path):
    original = origin / "cat.jpg"
    path = "/s/supplier/cat.jpg"
    original.write_bytes(SMALL)
    assert shop.http.get(path).status_code == 200
    detail = opened(page, shop, listed(shop, "cat")[0])
    detail.get_by_role("button", name="Refresh").click()
    expect(page.get_by_text("The source has no newer file")).to_be_visible()
    original.write_bytes(pictures.photo_jpeg(300, 100))

    detail.get_by_role("button", name="Refresh").click()

    expect(page.locator("#detail-size")).to_contain_text("300 × 100")
    page.goto("about:blank")

    tags = shop.http.get(path).headers["Surrogate-Key"]
    original.write_bytes(pictures.photo_jpeg(200, 100))
    command = [PROGRAM, "purge", "--url", shop.url, f"{shop.url}/s/none/cat.jpg", shop.url + path]
    ended = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, timeout=60)
    assert (ended.returncode, ended.stdout) == (1, f"{shop.url}{path} {tags}\n")
    assert f"Not purged: {shop.url}/s/none/cat.jpg: None of your sources" in ended.stderr
    assert Image.open(io.BytesIO(shop.http.get(path).content)).size == (200, 100)


def test_only_a_forced_purge_shows_a_trashed_file_again(shop, origin, tmp_path):
    path = "/s/supplier/closed.jpg"
    (origin / "closed.jpg").write_bytes(SMALL)
    image = stored(shop, "closed.jpg", key="supplier/closed.jpg")
    shop.http.patch(image["links"]["self"], headers=shop.as_user(), json={"trashed": True}).raise_for_status()

    for options, status in (((), 404), (("--force",), 200)):
        command = [PROGRAM, "purge", "--url", shop.url, shop.url + path, *options]
        subprocess.run(command, check=True, capture_output=True, cwd=tmp_path, timeout=60)
        assert shop.http.get(path).status_code == status


def test_with_presets_only_the_list_retries(page, strict):
    image = stored(strict, "failed.jpg", "@thumb")
    image |= {"status": "failed", "error": {"code": "attempts-exhausted", "detail": "Every worker died."}}
    image["renditions"][image["rendition"]] |= {"status": "failed", "result": None}
    intercept(page, "**/api/v1/images?*", lambda route: route.fulfill(json=route.fetch().json() | {"items": [image]}))
    page.goto(strict.url)

    with page.expect_response("**/retry") as retried:
        page.get_by_role("button", name="Try again").click()

    assert retried.value.status == 200


def test_a_size_is_copied_around_the_focus_unless_it_is_shown(page, stack):
    image = stored(stack, "cropped.jpg", "resize:60x60:fill")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.2, 0.5]})
    detail = opened(page, stack, image)
    detail.get_by_label("What to copy").select_option("default, 60 × 60")
    assert copied(page, "Link").endswith("/resize:60x60:fill:0.2x0.5")

    # While a size is shown, that is what is copied.
    detail.get_by_label("What to copy").select_option("Whole picture")
    detail.get_by_role("button", name="Compare", exact=True).click()
    assert copied(page, "Link").endswith("/resize:60x60:fill")
    expect(detail.get_by_label("What to copy")).to_have_value("size default")
    detail.get_by_label("What to copy").select_option("Cropped to 1:1")
    expect(page.locator("#compare")).to_be_hidden()
    assert "/resize:200x200:fill:" in copied(page, "Link")
    detail.get_by_role("button", name="Compare", exact=True).click()
    before = page.locator(".before").bounding_box()
    after = page.locator(".after").bounding_box()
    assert before["x"] + before["width"] <= after["x"]


def test_a_download_ends_as_its_content_type_says(page, stack):
    detail = opened(page, stack, stored(stack, "Öl's holiday.html"))
    detail.locator("#made summary").click()
    for label, name in (
        ("Download default", "Öl-s-holiday.html-default.jpg"),
        ("Download the original", "Öl's holiday.html.jpg"),
    ):
        with page.expect_download() as download:
            detail.get_by_label(label).click()
        assert download.value.suggested_filename == name
    assert download.value.path().read_bytes() == SMALL


def test_a_picture_that_is_finished_while_it_opens(page, stack):
    made = stored(stack, "meanwhile.jpg")
    earlier = made | {"status": "processing", "renditions": {"default": {"status": "processing", "hides": []}}}
    intercept(page, f"**/api/v1/images/{made['id']}", lambda route: route.fulfill(json=earlier), times=1)

    opened(page, stack, made)

    expect(page.locator("#large img")).to_have_js_property("naturalWidth", 400)
    expect(page.locator("#renditions")).to_contain_text("100 × 50")


def test_a_late_response_does_not_undo_a_newer_one(page, stack):
    image = stored(stack, "overtaken.jpg")
    held = []
    address = f"**/api/v1/images/{image['id']}"
    # Opening asks twice. The later route is used first.
    intercept(page, address, lambda route: held.append(route), times=1)
    intercept(page, address, lambda route: route.fulfill(json=image), times=1)
    visit(page, f"{stack.url}/#{image['id']}")
    wait_until(lambda: page.title() and held, "the second request")
    stack.http.put(
        f"/api/v1/images/{image['id']}/renditions/more", headers=stack.as_user(), json={"processing": "resize:9"}
    )
    expect(page.locator("#made-count")).to_have_text("2")

    with page.expect_response(
        lambda response: response.url.endswith(image["id"]) and response.request != held[0].request
    ):
        held[0].fulfill(json=image)

    assert page.locator("#made-count").text_content() == "2"


def test_it_goes_on_after_the_service_was_unavailable(page, stack):
    image = stored(stack, "unavailable.jpg", "resize:400")
    parts = re.compile(f"/i/|{image['id']}/(links|original)")
    intercept(page, parts, lambda route: route.fulfill(status=400, body="{}"))
    detail = opened(page, stack, image)
    expect(detail).to_contain_text("The picture can't be loaded.")
    page.unroute(parts)
    detail.get_by_role("button", name="Try again").click()
    expect(page.locator("#large img")).to_have_js_property("naturalWidth", 400)

    intercept(page, f"**/{image['id']}", lambda route: route.fulfill(status=400, json={"detail": "Not now."}), times=1)
    detail.get_by_label("Alt text").fill("Kept")
    detail.get_by_label("Alt text").press("Enter")
    detail.get_by_role("button", name="Save again").click()
    expect(detail.get_by_text("✓ Saved")).to_be_visible()
    assert read(stack, image)["metadata"] == {"alt": "Kept"}


def test_the_address_of_the_page_cannot_make_it_ask_for_another_path(page, stack):
    with page.expect_request(lambda request: "secret" in request.url and "/api/" in request.url) as asked:
        page.goto(f"{stack.url}/#../secret")

    assert "/api/v1/images/" in asked.value.url


def test_an_svg_is_shown_and_its_original_gets_no_address_that_opens(page, stack):
    content = (
        b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 200 100">'
        b'<rect width="200" height="100" fill="red"/></svg>'
    )
    image = stored(stack, "logo.svg", processing="resize:20", content=content)
    detail = opened(page, stack, image)
    page.evaluate(
        "() => { const old = URL.createObjectURL; URL.createObjectURL = (b) => (window.type = b.type, old(b)) }"
    )

    expect(detail.locator("#stage")).to_have_attribute("data-picture", "whole")
    expect(detail.locator("#detail-size")).to_contain_text("200 × 100 · SVG ·")
    with page.expect_download() as download:
        detail.locator("#download-original").click()

    assert (download.value.suggested_filename, download.value.path().read_bytes()) == ("logo.svg", content)
    assert page.evaluate("window.type") == "application/octet-stream"
