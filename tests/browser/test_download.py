"""A selection downloads as one ZIP."""

import zipfile

from playwright.sync_api import expect

from tests.browser.interception import intercept
from tests.browser.library_view import SMALL, stored


def test_a_selection_downloads_as_one_zip(page, stack):
    for name, key in (("Zipkäfer", "zipped/1.jpg"), ("zipped-red.jpg", "zipped/shoes/2.jpg")):
        stored(stack, name, key=key)
    page.goto(stack.url)
    page.get_by_label("Select Zipkäfer").check()
    page.get_by_label("Select zipped-red.jpg").check()
    button = page.get_by_role("region", name="Selection", exact=True).get_by_role("button", name="Download")

    with page.expect_download() as started:
        button.click()

    expect(page.get_by_text("Downloading 2 pictures as a ZIP")).to_be_visible()
    assert started.value.suggested_filename == "zipped.zip"
    with zipfile.ZipFile(started.value.path()) as archive:
        assert {name: archive.read(name) for name in archive.namelist()} == {
            "Zipkäfer.jpg": SMALL,
            "shoes/zipped-red.jpg": SMALL,
        }

    intercept(page, "**/api/v1/archives", lambda route: route.abort())
    button.click()
    expect(page.get_by_text("Nothing was downloaded.")).to_be_visible()
