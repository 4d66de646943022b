"""/docs sends the examples that the service gives it. tests/unit/pages/test_sending_examples.py sends all of them."""

from tests.browser.library_view import stored
from tests.browser.other_views import STOP_ANIMATIONS


def execute(page, operation_id, **parameters):
    operation = page.locator(f".opblock[id$=-{operation_id}]")
    operation.locator(".opblock-summary-control").click()
    operation.get_by_role("button", name="Try it out").click()
    for name, value in parameters.items():
        operation.get_by_placeholder(name, exact=True).fill(value)
        operation.get_by_placeholder(name, exact=True).blur()
    with page.expect_response("**/api/v1/**") as response:
        operation.get_by_role("button", name="Execute").click()
    return response.value


def test_the_examples_give_a_lasting_link_a_ticket_and_the_usual_quota(page, stack):
    image = stored(stack, "cat.jpg")
    page.set_extra_http_headers(stack.as_user("admin-user"))
    page.goto(f"{stack.url}/docs")
    page.evaluate(STOP_ANIMATIONS)

    link = execute(page, "make_link", id=image["id"])
    ticket = execute(page, "issue_ticket")
    quota = execute(page, "patch_account", account="somebody")

    assert [link.ok, ticket.ok, quota.ok] == [True, True, True]
    assert link.json()["expires_at"] is None
    assert "max_stored_bytes" not in quota.json()
