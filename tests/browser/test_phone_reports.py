"""Reports leave room for the pictures on a phone."""

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import visit
from tests.browser.library_view import stored

PHONE = {"width": 360, "height": 640}
SHOW_REPORTS = """async () => {
    const { Report } = await import("./static/report.js")
    const { notify } = await import("./static/notice.js")
    const lines = Array.from({ length: 9 }, (_, at) => [`kitchen/pan-${at}.jpg`, "The service can't be reached."])
    for (const label of ["Uploads", "Work on the selection", "Moving"]) {
        const report = new Report(label)
        report.ended("3 of 21 pictures done", "9 failed", [{ title: "Failed", lines }, { title: "Skipped", lines }])
        report.offer([["Undo", () => {}]])
    }
    notify("2 pictures are in the trash.", ["Undo", () => {}])
}"""


def test_a_phone_shows_one_report_at_a_time_and_leads_to_the_others(page, stack):
    stored(stack, "cat.jpg")
    page.set_viewport_size(PHONE)
    visit(page, stack.url)
    shown = page.locator(".report:visible")

    page.evaluate(SHOW_REPORTS)

    assert page.locator("#dock").bounding_box()["height"] < PHONE["height"] / 2
    expect(shown).to_have_attribute("aria-label", "Moving")
    expect(shown.get_by_role("button", name="Undo")).to_be_in_viewport(ratio=1)
    assert_accessible(page)
    shown.get_by_role("button", name="2 more reports").click()
    expect(shown).to_have_attribute("aria-label", "Work on the selection")
    expect(shown.get_by_role("button", name="2 more reports")).to_be_focused()
    shown.get_by_role("button", name="Close").click()
    expect(shown).to_have_attribute("aria-label", "Uploads")
    expect(shown.get_by_role("button", name="1 more report")).to_be_visible()

    page.set_viewport_size({"width": 1280, "height": 900})
    expect(shown).to_have_count(2)
    expect(page.get_by_role("button", name="more report")).to_have_count(0)
