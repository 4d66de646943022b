"""Searching and tagging on the page, and what its tiles and copied links show."""

from playwright.sync_api import expect

from tests.browser.test_detail import opened, read, stored
from tests.browser.test_library import retag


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
