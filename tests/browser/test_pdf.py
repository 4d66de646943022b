"""A document on the page: its first page is shown, and how many it has."""

from playwright.sync_api import expect

from tests.browser.actions import expect_done, file, row, send, visit
from tests.browser.detail_view import copied, opened, stored
from tests.support.files.pictures import coloured_pdf

MANUAL = coloured_pdf("red", "blue", "blue")
IS_RED = """(picture) => {
    const context = new OffscreenCanvas(1, 1).getContext("2d")
    context.drawImage(picture, 0, 0, 1, 1)
    const [red, , blue] = context.getImageData(0, 0, 1, 1).data
    return red > 200 && blue < 50
}"""


def test_a_pdf_is_shown_by_its_first_page(page, stack):
    visit(page, stack.url)

    send(page, file("manual.pdf", MANUAL))

    expect_done(page, "manual.pdf")
    expect(row(page, "manual.pdf")).to_contain_text("3 pages")
    assert row(page, "manual.pdf").locator(".thumb.whole img.loaded").evaluate(IS_RED)
    row(page, "manual.pdf").locator("a.name").click()
    expect(page.locator("#detail-size")).to_contain_text("3 pages · PDF ·")
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    assert page.locator("#large img").evaluate(IS_RED)


def test_no_path_is_offered_in_a_source_without_pdf(page, shop):
    opened(page, shop, stored(shop, "manual.pdf", content=MANUAL, key="shop/manual.pdf"))

    link = copied(page, "Link")

    assert ("/i/" in link, shop.http.get(link).status_code) == (True, 200)
