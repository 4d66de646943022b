"""Where the page chooses a picture for somebody, it takes one that hides what the image's sizes hide, or none."""

import io
import re

import pytest
from PIL import Image
from playwright.sync_api import expect

from tests.browser.actions import file, visit
from tests.browser.detail_view import SMALL, copied, halves, listed, opened, read, stored
from tests.browser.interception import intercept
from tests.support.polling import wait_until

GREEN = (0, 255, 0)
HIDING = "redact:300x200+0+0:00ff00|resize:300|format:png"
UNCOVERS = "This shows what a size of this picture hides."


def plate(stack, name):
    """Stores a picture whose left half is red, until HIDING makes it green."""
    return stored(stack, name, "resize:400|format:png", halves("red", "blue"), key=f"shop/{name}")


def keep(stack, image, name, processing):
    address = f"{image['links']['self']}/renditions/{name}"
    headers = stack.as_user() | {"Prefer": "wait=30"}
    assert stack.http.put(address, headers=headers, json={"processing": processing}).json()["status"] == "completed"


def left_colour(stack, snippet):
    url = re.search(r'http[^\s")]+', snippet)[0]
    return Image.open(io.BytesIO(stack.http.get(url).content)).convert("RGB").getpixel((20, 20))


def copied_from_list(page, button):
    page.evaluate("navigator.clipboard.writeText('')")
    button.click()
    return wait_until(lambda: page.evaluate("navigator.clipboard.readText()"), "the link to be copied", 30)


def show_as(page, name, fields):
    """Gives the page these fields of a rendition, because a real worker doesn't leave it waiting for long."""

    def answer(route):
        response = route.fetch()
        content = response.json()
        for image in content.get("items", [content]):
            image["renditions"][name] |= fields
        route.fulfill(response=response, json=content)

    intercept(page, re.compile(r"/api/v1/images(/[\da-f-]{36})?(\?|$)"), answer)


@pytest.mark.parametrize("state", ["queued", "being remade"])
def test_a_hiding_size_is_copied_before_it_is_made(page, shop, state):
    image = plate(shop, "waiting.png")
    keep(shop, image, "safe", HIDING)
    uncovered = {"processing": image["processing"], "result": image["result"], "remaking": True}
    show_as(page, "safe", {"status": "queued", "result": None} if state == "queued" else uncovered)
    visit(page, shop.url)

    assert left_colour(shop, copied_from_list(page, page.get_by_label("Copy link: waiting.png"))) == GREEN
    page.get_by_label("Select waiting.png").check()
    assert left_colour(shop, copied_from_list(page, page.locator("#copy-selected"))) == GREEN
    opened(page, shop, image)
    for what in ("Link", "<img>", "Markdown", "curl", "Private link"):
        assert left_colour(shop, copied(page, what)) == GREEN, what


def test_a_hiding_size_is_copied_although_the_list_is_older(page, shop):
    image = plate(shop, "untold.png")
    keep(shop, image, "safe", HIDING)
    intercept(
        page,
        re.compile(r"/api/v1/images\?"),
        lambda route: route.fulfill(json=route.fetch().json() | {"items": [image]}),
    )
    visit(page, shop.url)

    assert left_colour(shop, copied_from_list(page, page.get_by_label("Copy link: untold.png"))) == GREEN


def test_a_shape_that_was_chosen_before_hiding_is_forgotten(page, shop):
    image = plate(shop, "shape.png")
    menu = opened(page, shop, image).get_by_label("What to copy")
    menu.select_option("Cropped to 16:9")

    keep(shop, image, "safe", HIDING)

    assert left_colour(shop, copied(page, "Link")) == GREEN
    expect(menu).to_have_value("size safe")
    # The comparison begins with the widest size, which hides nothing.
    page.get_by_role("button", name="Compare", exact=True).click()
    assert left_colour(shop, copied(page, "Link")) == GREEN


def test_a_blurred_first_size_is_copied_but_a_blurred_further_one_is_not(page, stack):
    blurred = stored(stack, "blurred.jpg", "blur:30")
    sharp = stored(stack, "sharp.jpg", rendition="placeholder=resize:20|blur:5")

    opened(page, stack, blurred)
    assert copied(page, "Link") == blurred["result"]["url"]
    opened(page, stack, sharp)
    assert "blur" not in copied(page, "Link")


def test_no_link_is_offered_if_no_size_hides_everything(page, shop):
    image = plate(shop, "two.png")
    keep(shop, image, "left", HIDING)
    keep(shop, image, "right", "redact:300x200+300+0")
    visit(page, shop.url)

    page.get_by_label("Copy link: two.png").click()
    expect(page.get_by_text("none of them hides everything")).to_be_visible()

    detail = opened(page, shop, image)
    expect(page.locator("#copy-note")).to_contain_text("none of them hides everything")
    expect(detail.get_by_role("button", name="Link", exact=True)).to_be_hidden()
    detail.get_by_label("What to copy").select_option("size left")
    assert left_colour(shop, copied(page, "Link")) == GREEN


@pytest.mark.parametrize("hiding", ["redact:20x20+5+5", "blur:30"])
def test_the_playground_starts_with_what_hides_and_recipes_keep_it(page, stack, hiding):
    image = stored(stack, "play.jpg", f"{hiding}|format:png")
    detail = opened(page, stack, image)

    page.locator("#view-playground").click()
    expect(page.locator("#steps")).to_have_value(image["processing"])
    detail.get_by_role("button", name="Screenshot").click()
    expect(page.locator("#steps")).to_have_value(f"{hiding}|resize:1600:down|quality:lossless|format:webp")

    page.locator("#steps").fill("resize:90")
    expect(page.locator("#remarks")).to_contain_text(UNCOVERS)


def test_the_playground_warns_if_one_of_two_areas_is_shown(page, stack):
    image = stored(stack, "both.jpg", "redact:10x10+0+0|redact:10x10+20+20")
    opened(page, stack, image)
    page.locator("#view-playground").click()
    expect(page.locator("#preview")).to_have_attribute("data-state", "shown")
    expect(page.locator("#remarks")).to_be_empty()

    page.locator("#steps").fill("redact:10x10+0+0")

    expect(page.locator("#remarks")).to_contain_text(UNCOVERS)
    page.locator("#copy-preview").click()
    expect(page.locator("#said")).to_have_text(f"Text copied. {UNCOVERS}")


def test_a_choice_that_shows_a_hidden_area_says_so_before_and_after_it_is_copied(page, shop):
    image = plate(shop, "warned.png")
    keep(shop, image, "safe", HIDING)
    menu = opened(page, shop, image).get_by_label("What to copy")
    warning, said = page.locator("#copy-uncovers"), page.locator("#said")

    for choice, what in ("1:1", "Link"), ("whole", "Private link"), ("size default", "Markdown"):
        menu.select_option(choice)
        expect(warning).to_be_visible()
        copied(page, what)
        expect(said).to_have_text(f"{what} copied. {UNCOVERS}")

    menu.select_option("size safe")
    copied(page, "Link")
    expect(said).to_have_text("Link copied.")
    expect(warning).to_be_hidden()


def test_a_covered_path_is_copied_without_a_warning_but_its_private_link_with_one(page, shop):
    image = stored(shop, "bound.png", HIDING, halves("red", "blue"), key="shop/bound.png")
    opened(page, shop, image).get_by_label("What to copy").select_option("whole")

    copied(page, "Link")
    expect(page.locator("#said")).to_have_text("Link copied.")
    copied(page, "Private link")
    expect(page.locator("#said")).to_have_text(f"Private link copied. {UNCOVERS}")


def test_a_hiding_size_is_deleted_only_if_the_user_agrees_and_its_link_keeps_working(page, stack):
    image = stored(stack, "asked.png", "none", halves("red", "blue"))
    keep(stack, image, "safe", HIDING)
    link = read(stack, image)["renditions"]["safe"]["result"]["url"]
    opened(page, stack, image)
    page.locator("#made summary").click()

    page.get_by_label("Delete the size safe").click()

    expect(page.locator("#question")).to_contain_text("It hides something")
    expect(page.locator("#question")).to_contain_text("keep working")
    assert "safe" in read(stack, image)["renditions"]
    page.get_by_role("button", name="Delete the size", exact=True).click()
    expect(page.locator("#said")).to_have_text("The size “safe” is deleted.")
    assert left_colour(stack, link) == GREEN


def test_the_same_file_does_not_replace_a_picture_with_a_hidden_area(page, stack):
    image = stored(stack, "same.jpg", "redact:20x20+5+5", key="cars/same.jpg", rendition="small=resize:50")
    notice = opened(page, stack, image).locator("#replacing")

    page.set_input_files("#replacement", file("again.jpg", SMALL))

    expect(notice).to_contain_text("the file that the picture already has, and it would show the hidden area")
    expect(notice).not_to_contain_text(image["id"])
    assert [each["id"] for each in listed(stack, "same")] == [image["id"]]


def test_a_version_that_shows_the_area_is_restored_only_if_the_user_agrees(page, stack):
    old = plate(stack, "door.png")
    stored(stack, "door.png", HIDING, halves("red", "white"), key="shop/door.png", replace="true")
    opened(page, stack, old)

    page.get_by_role("button", name="Restore this version").click()

    expect(page.locator("#question")).to_contain_text("its path would show them again")
    assert read(stack, old)["key"] is None
    page.get_by_role("button", name="Restore anyway").click()
    expect(page.get_by_text("door.png is restored.")).to_be_visible()
    assert read(stack, old)["key"] == "shop/door.png"


def test_an_upload_of_the_same_name_uncovers_only_if_the_user_agrees(page, stack):
    old = stored(stack, "gate.png", HIDING, halves("red", "blue"), key="gate.png")
    page.goto(stack.url)
    expect(page.locator(".row .name")).to_have_text(["gate.png"])

    page.set_input_files("#files", file("gate.png", halves("red", "white")))
    page.get_by_role("button", name="Replace", exact=True).click()

    anyway = page.get_by_role("button", name="Replace anyway").first
    expect(anyway).to_be_visible()
    assert [each["id"] for each in listed(stack, "gate")] == [old["id"]]
    anyway.click()
    wait_until(lambda: read(stack, old)["former_key"] == "gate.png", "the replacement")


def test_a_replacement_keeps_its_blurred_first_size_if_another_size_does_not_fit(page, stack):
    image = stored(stack, "wide.png", "blur:30", halves("red", "blue"), key="w.png", rendition="end=crop:50x50+550+0")
    notice = opened(page, stack, image).locator("#replacing")

    page.set_input_files("#replacement", file("narrow.jpg", SMALL))

    expect(notice).to_contain_text("Replaced.")
    assert read(stack, listed(stack, "wide")[0])["hides"] == ["detail"]
