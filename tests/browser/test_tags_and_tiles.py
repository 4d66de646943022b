"""Searching and tagging on the page, and what its tiles and copied links show."""

import io

from PIL import Image
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import file, row, send
from tests.browser.detail_view import copied, opened, read, stored
from tests.browser.library_view import retag
from tests.support.files.pictures import photo_jpeg

RED = (255, 0, 0)
BLUE = (0, 0, 255)
SVG = b"""<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 300 200">
<rect width="40" height="200" fill="#f00"/><rect x="260" width="40" height="200" fill="#00f"/></svg>"""


def logo(width, height, kind, ground="white"):
    """Its first letter is red and its last is blue.

    A square from its middle has neither.
    """
    picture = Image.new("RGB" if kind == "JPEG" else "RGBA", (max(width, height), min(width, height)), ground)
    content = io.BytesIO()
    long, short = picture.size
    for colour, left in ((RED, long // 20), (BLUE, long * 17 // 20)):
        picture.paste(colour, (left, short // 4, left + long // 10, short * 3 // 4))
    (picture if width > height else picture.rotate(90, expand=True)).save(content, kind)
    return content.getvalue()


def shows_both_ends(element):
    colours = [colour for _, colour in Image.open(io.BytesIO(element.screenshot())).convert("RGB").getcolors(2**24)]
    return all(
        any(max(abs(a - b) for a, b in zip(each, end, strict=True)) < 40 for each in colours) for end in (RED, BLUE)
    )


def test_commas_separate_tags(page, stack):
    image = stored(stack, "commas.jpg", "resize:400", tag="one, slip")
    detail = opened(page, stack, image)
    detail.get_by_label("New tag").fill("insects, Red,, red ,")
    detail.get_by_label("New tag").press("Enter")
    expect(detail.get_by_text("✓ Saved")).to_be_visible()
    assert sorted(read(stack, image)["tags"]) == ["insects", "one, slip", "red"]

    page.keyboard.press("Escape")
    page.get_by_label("Select commas.jpg").check()
    # Together they are longer than a tag may be. A tag that has a comma can still be removed.
    for text, action in ((f"{'a' * 40}，{'b' * 40}", "Add"), ("one, slip", "Remove"), ("red, insects", "Remove")):
        with page.expect_response(lambda response: response.request.method == "PATCH"):
            retag(page, text, action)
        expect(page.get_by_role("region", name="Work on the selection")).to_be_hidden()
    assert sorted(read(stack, image)["tags"]) == ["a" * 40, "b" * 40]


def test_words_are_found_in_names_folders_tags_and_alt_texts(page, stack):
    stored(stack, "w-folder.jpg", key="print/Große Placards/2024/1.jpg")
    stored(stack, "w-tag.jpg", tag="old placards")
    stored(stack, "w-alt.jpg", metadata='{"alt": "Two placards on a wall"}')
    other = stored(stack, "w-other.jpg", key="w" * 300, metadata='{"note": "placards"}')
    page.goto(stack.url)
    search = page.get_by_role("searchbox")
    names = page.locator(".row .name")
    for text, found in (
        ("wall  PLACARDS", "w-alt.jpg"),
        (other["result"]["url"], "w-other.jpg"),
        ("2024 grosse", "w-folder.jpg"),
        (other["key"], "w-other.jpg"),
        ("w-tag - t a g . j p o l d c r s pl ac w", "w-tag.jpg"),
    ):
        search.fill(text)
        expect(names).to_have_text([found])

    expect(page.get_by_text("Only the first 16 words and 255 characters are searched.")).to_be_visible()

    search.fill("Placards")
    expect(names).to_have_text(["w-alt.jpg", "w-tag.jpg", "w-folder.jpg"])
    stored(stack, "w-unrelated.jpg")
    stored(stack, "w-live.jpg", metadata='{"alt": "More placards"}')
    expect(names).to_have_text(["w-live.jpg", "w-alt.jpg", "w-tag.jpg", "w-folder.jpg"])
    page.locator("#bar").get_by_role("button", name="Select all").click()
    expect(page.locator("#selected")).to_have_text("4 selected")

    offered = page.get_by_role("group", name="Matching folders").get_by_role("button")
    expect(offered).to_have_text(["print/Große Placards/2024"])
    assert_accessible(page)
    offered.click()
    expect(page.locator("#path a")).to_have_text(["All pictures", "print", "Große Placards", "2024"])
    expect(offered).to_have_count(0)


def test_a_refused_file_is_listed_only_where_it_matches(page, stack):
    stored(stack, "accepted.jpg", tag="accepted")
    page.goto(stack.url)
    expect(row(page, "accepted.jpg")).to_be_visible()
    send(page, file("refused.txt", b"Buy milk."))
    expect(row(page, "refused.txt")).to_have_attribute("data-state", "failed")
    search = page.get_by_role("searchbox")
    names = page.locator(".row .name")

    search.fill("accepted")
    expect(names).to_have_text(["accepted.jpg"])
    search.fill("refused.t")
    expect(names).to_have_text(["refused.txt"])
    expect(page.get_by_text("No picture matches.")).to_be_hidden()
    search.fill("")
    page.locator("#tags").get_by_role("button", name="accepted").click()
    expect(names).to_have_text(["accepted.jpg"])
    send(page, file("later.txt", b"Buy tea."))
    expect(page.get_by_role("region", name="Uploads")).to_contain_text("later.txt")
    expect(names).to_have_text(["accepted.jpg"])


def test_a_tags_count_is_what_a_click_shows(page, stack):
    stored(stack, "counted.jpg", key="counted.jpg", tag="counted")
    stored(stack, "counted.jpg", content=photo_jpeg(300, 200), key="counted.jpg", replace="true")
    page.goto(stack.url)
    chip = page.locator("#tags").get_by_role("button", name="counted")

    expect(chip).to_have_text("counted 1")
    chip.click()
    expect(page.locator(".row")).to_have_count(1)
    # The service can't count within a search.
    page.get_by_role("searchbox").fill("something else")
    expect(chip).to_have_text("counted")


def test_a_tile_shows_a_logo_whole_and_is_filled_by_a_photo(page, stack):
    logos = {
        "wide.png": ("resize:200x200:fill", logo(600, 200, "PNG")),
        "tall.jpg": ("resize:200", logo(200, 600, "JPEG")),
        "plain.jpg": ("none", logo(600, 400, "JPEG")),
        "clear.webp": ("none", logo(600, 400, "WEBP", (0, 0, 0, 0))),
        "clear.png": ("resize:200x200:fill", logo(600, 400, "PNG", (0, 0, 0, 0))),
        "drawn.svg": ("none", SVG),
    }
    Image.open(io.BytesIO(photo_jpeg(600, 400))).save(png := io.BytesIO(), "PNG")
    photos = {"photo.jpg": ("none", photo_jpeg(600, 400)), "photo.png": ("none", png.getvalue())}
    for name, (processing, content) in (logos | photos).items():
        stored(stack, name, processing, content, key=f"logos/{name}")
    page.goto(f"{stack.url}/?folder=logos")
    expect(page.locator(".thumb .loaded")).to_have_count(8)

    assert [name for name in logos if not shows_both_ends(row(page, name).locator(".thumb"))] == []
    for name in photos:
        expect(row(page, name).locator("img")).to_have_css("object-fit", "cover")
    assert (
        len(
            {
                (round(box["width"]), round(box["height"]))
                for each in page.locator(".thumb").all()
                if (box := each.bounding_box())
            }
        )
        == 1
    )


def test_the_list_copies_the_link_that_the_opened_picture_does(page, stack):
    link = copied(opened(page, stack, stored(stack, "same-link.jpg", "resize:400|format:webp")).page, "Link")
    page.keyboard.press("Escape")
    page.evaluate("navigator.clipboard.writeText('')")
    page.get_by_label("Select same-link.jpg").check()
    page.locator("#copy-selected").click()

    expect(page.get_by_text("1 link copied.")).to_be_visible()
    assert (page.evaluate("navigator.clipboard.readText()"), link.endswith("/format:auto")) == (link, True)


def test_a_copied_img_takes_the_shape_of_a_replacement(page, shop):
    opened(page, shop, stored(shop, "shape.jpg", "resize:400", key="shop/shape.jpg"))
    markup = copied(page, "<img>")
    stored(shop, "shape.jpg", content=photo_jpeg(400, 600), key="shop/shape.jpg", replace="true")

    page.goto(f"{shop.url}/health")
    page.set_content(markup)

    assert page.locator("img").evaluate("(img) => [img.width, img.height]") == [400, 600]


def test_the_notice_says_which_links_follow_a_replacement(page, shop):
    for key, words in (
        (
            "shop/notice.jpg",
            ["Links by its path, with /s/shop/, show the new picture", "Links with /i/ still show the old picture"],
        ),
        ("signed/notice.jpg", ["with /s/signed/, show the new picture", "move the picture into the folder “shop”"]),
        (
            "notice.jpg",
            ["Links that were copied earlier still show the old picture", "move the picture into the folder “shop”"],
        ),
    ):
        stored(shop, key.replace("/", "-"), "resize:400", key=key)
        new = stored(shop, key.replace("/", "-"), "resize:300", photo_jpeg(300, 200), key=key, replace="true")
        notice = opened(page, shop, new).locator("#replacing")
        for each in words:
            expect(notice).to_contain_text(each)
        assert ("show the new picture" in notice.inner_text()) == ("/" in key)
