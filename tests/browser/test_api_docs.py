"""/docs in a real browser."""

import io

from PIL import Image
from playwright.sync_api import expect

from tests.browser.actions import file
from tests.browser.other_views import STOP_ANIMATIONS


def execute(operation):
    with operation.page.expect_response("**/api/v1/images") as upload:
        operation.get_by_role("button", name="Execute").click()
    assert upload.value.status == 202, upload.value.text()
    return upload.value.json()


def enter_list(operation, name, items):
    row = operation.locator(f"tr[data-property-name={name}]")
    inputs = row.locator("input[type=text]")
    for left in reversed(range(inputs.count())):
        row.locator(".json-schema-form-item-remove").last.click()
        expect(inputs).to_have_count(left)
    for index, item in enumerate(items):
        row.locator(".json-schema-form-item-add").click()
        inputs.nth(index).fill(item)
        inputs.nth(index).blur()  # otherwise Swagger UI takes the text only after a delay


def test_the_docs_begin_with_an_upload_whose_examples_and_lists_work(page, stack):
    page.set_extra_http_headers(stack.as_user())
    page.goto(f"{stack.url}/docs")
    page.evaluate(STOP_ANIMATIONS)
    first = page.locator(".opblock-tag-section").first
    expect(first.locator(".opblock-summary-description")).to_have_text(
        ["Upload or import a picture", "Read its status", "Download the result"]
    )

    first.get_by_text("Upload or import a picture").click()
    first.get_by_role("button", name="Try it out").click()
    first.locator("input[type=file]").set_input_files(file("cat.jpg"))

    image_id = execute(first)["id"]
    stack.final(stack.as_user(), image_id)
    result = stack.http.get(f"/api/v1/images/{image_id}/content", headers=stack.as_user())
    assert Image.open(io.BytesIO(result.content)).format == "WEBP"

    enter_list(first, "rendition", ["thumb=resize:200x200:fill", "large=resize:1600"])
    enter_list(first, "tag", ["paris, france", "2026"])
    several = execute(first)
    assert (set(several["renditions"]), several["tags"]) == ({"default", "thumb", "large"}, ["paris, france", "2026"])

    enter_list(first, "rendition", [])
    enter_list(first, "tag", [])
    none = execute(first)
    assert (set(none["renditions"]), none["tags"]) == ({"default"}, [])


def test_the_docs_resolve_an_operation_without_reading_the_others(page, stack):
    """Reading them all blocks the page for seconds, just when *Authorize* appears."""
    page.goto(f"{stack.url}/docs")
    resolve = """async () => {
        const spec = await (await fetch("/openapi.json")).json()
        let reads = 0
        spec.paths["/other"] = { get summary() { reads++; return "Other" } }
        await ui.fn.resolveSubtree(spec, ["components", "securitySchemes"])
        const health = await ui.fn.resolveSubtree(spec, ["paths", "/health", "get"])
        return [reads, health.spec.responses[200].content["application/json"].schema.required]
    }"""

    assert page.evaluate(resolve) == [0, ["status"]]
