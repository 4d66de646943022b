"""The sizes of the opened picture: they are added, deleted, copied, and made again for a new file."""

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import file
from tests.browser.detail_view import copied, listed, opened, read, stored
from tests.support.files.pictures import photo_jpeg

LARGER = file("larger.jpg", photo_jpeg(800, 400))
AREA = "redact:20x20+5+5:000000"


def keep(stack, image, name, processing):
    address = f"{image['links']['self']}/renditions/{name}"
    headers = stack.as_user() | {"Prefer": "wait=30"}
    assert stack.http.put(address, headers=headers, json={"processing": processing}).json()["status"] == "completed"


def sizes_of(page, stack, image):
    sizes = opened(page, stack, image).locator("#made")
    sizes.locator("summary").first.click()
    return sizes


@pytest.mark.parametrize(
    ("processing", "form", "left_out", "made"),
    [
        ("resize:100", {"rendition": f"plate={AREA}|resize:200"}, "plate", ["default"]),
        (AREA, {}, "default", []),
    ],
    ids=["beside another", "alone"],
)
def test_a_size_with_a_hidden_area_is_left_out_of_a_replacement(page, stack, processing, form, left_out, made):
    detail = opened(page, stack, stored(stack, "car.jpg", processing, key="cars/car.jpg", **form))

    page.set_input_files("#replacement", LARGER)
    if left_out == "default":  # the first size binds the path
        expect(detail.locator("#replacing")).to_contain_text("its path would show them again. Nothing has changed.")
        assert len(listed(stack, "car")) == 1
        detail.get_by_role("button", name="Replace anyway").click()

    expect(detail.locator("#replacing")).to_contain_text("Replaced.")
    new, _ = listed(stack, "car")
    assert (new["width"], list(new["renditions"])) == (800, made)
    expect(detail.locator("#replacing")).to_contain_text(f"may be elsewhere in the new file: {left_out}.")


def test_a_size_that_hides_an_area_of_its_crop_is_copied_as_it_was_kept(page, stack):
    image = stored(stack, "cropped.jpg", f"resize:60x60:fill|{AREA}", rendition=f"large=resize:120x120:fill|{AREA}")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.2, 0.5]})
    kept = stack.http.get(image["result"]["url"]).content

    opened(page, stack, image).get_by_label("What to copy").select_option("default, 60 × 60")

    for what in ("Link", "Private link"):
        assert stack.http.get(copied(page, what)).content == kept
    # In the larger size, the same area covers another part.
    assert "120x120" not in copied(page, "<img>")


def test_a_double_click_deletes_one_size(page, stack):
    image = stored(stack, "many.jpg")
    for name, width in (("a", 10), ("b", 20), ("c", 30)):
        keep(stack, image, name, f"resize:{width}")
    sizes = sizes_of(page, stack, image)
    deleted = []
    page.on("request", lambda request: request.method == "DELETE" and deleted.append(request.url.rpartition("/")[2]))

    sizes.get_by_label("Delete the size a").click()
    expect(page.locator("#made-count")).to_have_text("3")
    # The second click finds the next size's button under the pointer.
    sizes.get_by_label("Delete the size b").hover()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    sizes.get_by_label("Delete the size c").press("Enter")

    expect(page.locator("#said")).to_have_text("The size “c” is deleted.")
    assert deleted == ["a", "c"]


def test_each_size_but_the_uploads_first_can_be_deleted(page, stack):
    image = stored(stack, "two.jpg", rendition="small=resize:50")
    sizes = sizes_of(page, stack, image)

    sizes.get_by_label("Delete the size small").click()

    expect(page.locator("#made-count")).to_have_text("1")
    assert sizes.get_by_label("Delete the size default").count() == 0


def test_a_picture_without_sizes_gets_one_around_its_focus_and_a_taken_name_is_refused(page, stack):
    image = stored(stack, "bare.jpg", "none")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.2, 0.5]})
    sizes = sizes_of(page, stack, image)

    def add():
        sizes.get_by_role("button", name="Add a size").click()
        sizes.get_by_label("Width", exact=True).fill("80")
        sizes.get_by_label("Shape").select_option("1:1")
        sizes.get_by_role("button", name="Add", exact=True).click()

    add()
    expect(page.locator("#renditions")).to_contain_text("80 × 80")
    add()

    expect(sizes).to_contain_text("has a size named “webp-80-1x1”")
    assert_accessible(page)
    [size] = read(stack, image)["renditions"].values()
    assert size["processing"] == "resize:80x80:fill:0.2x0.5:down|format:webp"


def test_the_page_says_beforehand_that_a_picture_without_a_key_gets_no_earlier_version(page, stack):
    detail = opened(page, stack, stored(stack, "keyless.jpg"))
    question = page.locator("#question")

    page.set_input_files("#replacement", LARGER)
    expect(question).to_contain_text("no earlier version to restore")
    question.evaluate("box => { window.closing = new Promise(done => box.addEventListener('close', () => done())) }")
    question.get_by_role("button", name="Cancel").click()
    # The event comes a frame later, and would answer the next question too.
    page.evaluate("window.closing")
    page.set_input_files("#replacement", LARGER)
    question.get_by_role("button", name="Replace").click()

    expect(detail.locator("#replacing")).to_contain_text("Replaced.")
    assert [each["width"] for each in listed(stack, "keyless")] == [800, 400]


@pytest.mark.parametrize("hiding", [AREA, "redact:faces"])
def test_a_size_that_hides_something_is_copied_unless_the_whole_picture_is_chosen(page, stack, hiding):
    other = stored(stack, "other.jpg")
    image = stored(stack, "hidden.jpg", f"{hiding}|resize:300", key="h/car.jpg")
    url = image["result"]["url"]
    page.goto(stack.url)

    page.get_by_label("Copy link: hidden.jpg").click()
    expect(page.get_by_text("Link copied.")).to_be_visible()
    assert page.evaluate("navigator.clipboard.readText()") == url

    # What was chosen for another picture doesn't uncover this one.
    opened(page, stack, other).get_by_label("What to copy").select_option("Whole picture")
    sizes = sizes_of(page, stack, image)
    assert copied(page, "Link") == url
    assert f'src="{url}" srcset="{url} 300w"' in copied(page, "<img>")
    page.get_by_label("What to copy").select_option("Whole picture")
    assert "redact" not in copied(page, "Link")

    sizes.get_by_role("button", name="Add a size").click()
    expect(sizes).to_contain_text("The new size shows what is hidden")
