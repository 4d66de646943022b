"""Files that are dropped on a folder go into it."""

from playwright.sync_api import expect

from tests.browser.actions import PHOTO, expect_done, visit
from tests.browser.library_view import keys_below, stored


def test_a_file_goes_into_the_folder_that_it_is_dropped_on(page, stack, tmp_path):
    stored(stack, "old.jpg", key="shoes/old.jpg")
    (tmp_path / "new.jpg").write_bytes(PHOTO)
    visit(page, stack.url)
    folder = page.locator("#folders").get_by_role("link", name="shoes")
    box = folder.bounding_box()
    data = {"items": [], "files": [str(tmp_path / "new.jpg")], "dragOperationsMask": 1}
    drag = {"x": box["x"] + 20, "y": box["y"] + 10, "data": data}
    browser = page.context.new_cdp_session(page)

    for step in ("dragEnter", "dragOver"):
        browser.send("Input.dispatchDragEvent", drag | {"type": step})
    expect(page.locator("#drop-here")).to_have_text("Drop to add to shoes")
    expect(folder).to_contain_class("drop-target")
    browser.send("Input.dispatchDragEvent", drag | {"type": "drop"})

    expect_done(page, "new.jpg")
    assert keys_below(stack, "shoes/") == ["new.jpg", "old.jpg"]
    expect(folder).not_to_contain_class("drop-target")
