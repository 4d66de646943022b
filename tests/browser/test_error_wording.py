"""The page words the service's errors for its own controls, and shows them where they are seen."""

from playwright.sync_api import expect

from tests.browser.actions import file, row, send, visit
from tests.browser.detail_view import SMALL, opened, stored

REFUSAL = """async ([path, options]) => {
  const { service } = await import("./static/api.js")
  return service.read(path, options).then(() => "accepted", ({ message }) => message)
}"""
COVERED = """async () => {
  const { confirmed, say } = await import("./static/dom.js")
  confirmed("Sure?", "Yes")
  await new Promise(requestAnimationFrame)
  say("It failed.")
}"""
REPORTED = """async () => {
  const { Report } = await import("./static/report.js")
  new Report("Moves").ended("0 of 1 moved", "", [{ title: "Failed", lines: [["a.jpg", "It is taken."]] }])
}"""


def test_refusals_name_no_field_and_no_route(page, stack):
    image = stored(stack, "worded.jpg")
    stored(stack, "holder.jpg", content=SMALL + b"holder", key="holder.jpg")
    own = f"api/v1/images/{image['id']}"
    visit(page, stack.url)

    def refusal(path, **options):
        return page.evaluate(REFUSAL, [path, options])

    def of_change(**fields):
        return refusal(own, method="PATCH", json=fields)

    assert of_change(key="holder.jpg") == "Another picture has this path. Choose another name or folder."
    assert of_change(key="a" * 600).startswith("The folder and the name together may have 512 characters")
    assert of_change(tags=["a" * 65]).startswith("A tag must have 1 to 64 characters")
    assert of_change(metadata={"alt": "a" * 5000}).endswith("Shorten the alt text.")
    assert refusal("api/v1/images", query={"owner": "a\tb"}).startswith("The account's name is too long, or has")
    assert refusal(f"{own}/renditions/gone", method="DELETE") == "This size doesn't exist any more."
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"trashed": True}).raise_for_status()
    assert refusal(f"{own}/retry", method="POST") == "This picture is in the trash. Restore it first."


def test_the_upload_of_a_file_that_was_taken_down_names_the_pages_way_back(page, stack):
    detail = opened(page, stack, stored(stack, "banned.jpg", content=SMALL + b"banned"))
    detail.get_by_role("button", name="Take down").click()
    page.locator("#takedown-dialog").get_by_role("button", name="Take down").click()
    page.locator("#taken-dialog").get_by_role("button", name="Done").click()

    send(page, file("again.jpg", SMALL + b"banned"))

    expect(row(page, "again.jpg")).to_contain_text("Use another file, or lift that in Hidden files.")


def test_a_message_shows_in_the_uppermost_dialog_and_outlasts_it(page, stack):
    opened(page, stack, stored(stack, "covered.jpg"))

    page.evaluate(COVERED)
    expect(page.locator("#question > #said")).to_have_text("It failed.")
    page.keyboard.press("Escape")
    expect(page.locator("#detail > #said")).to_be_visible()

    page.evaluate(REPORTED)
    expect(page.locator("#detail > #said")).to_have_text("0 of 1 moved. a.jpg: It is taken.")
