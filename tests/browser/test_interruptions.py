"""What happens to the page when something ends or breaks in the middle.

Nothing is lost, and it says what is the matter.
"""

from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest
from playwright.sync_api import Page, Route, expect

from tests.browser.actions import PHOTO, UPLOADS, expect_done, file, refuse_once, row, send, visit
from tests.browser.interception import intercept
from tests.browser.library_view import stored
from tests.browser.services import standalone
from tests.support.polling import wait_until
from tests.support.running.stack import Stack

TOKENS = "**/protocol/openid-connect/token"
ASK_MILLISECONDS = 3000


@pytest.fixture
def own_stack(tmp_path: Path) -> Iterator[Stack]:
    with standalone(tmp_path) as stack:
        yield stack


def test_an_expired_token_is_renewed(page: Page, stack: Stack) -> None:
    visit(page, stack.url)
    refuse_once(page, UPLOADS)

    with page.expect_request(TOKENS) as renewal:
        send(page, file("renewed.jpg"))

    assert "grant_type=refresh_token" in str(renewal.value.post_data)
    expect_done(page, "renewed.jpg")


@pytest.mark.parametrize(("status", "slug"), [(401, "unauthorized"), (403, "forbidden")])
def test_the_page_stops_asking_when_a_fresh_token_is_refused(page: Page, stack: Stack, status: int, slug: str) -> None:
    streams = list[Route]()
    asked = list[str]()
    page.clock.install()
    intercept(
        page,
        "**/api/v1/events*",
        lambda route: route.continue_() if "json" in route.request.headers["accept"] else streams.append(route),
    )
    visit(page, stack.url)
    # Playwright calls the routes' handlers only during one of its own calls.
    wait_until(lambda: page.title() and streams, "the stream")
    page.on("request", lambda request: asked.append(request.url))
    problem = {"type": f"urn:image-processor:problem:{slug}", "detail": "Not <b>you</b>."}
    intercept(page, "**/api/**", lambda route: route.fulfill(status=status, json=problem))
    streams[0].fulfill(status=status, json=problem)

    expect(page.get_by_text("The service refused your login: Not <b>you</b>.")).to_be_visible()
    page.clock.run_for(60_000)
    expect(page.get_by_role("button", name="Log out")).to_be_visible()
    assert sum(url.endswith("/token") for url in asked) == 1


def test_the_service_becomes_unavailable_and_recovers(page: Page, own_stack: Stack) -> None:
    page.goto(own_stack.url)
    send(page, file("before.jpg"))
    expect_done(page, "before.jpg")

    own_stack.kill()
    expect(page.get_by_role("status").filter(has_text="can't be reached")).to_be_visible()
    send(page, file("meanwhile.jpg"))
    expect(row(page, "meanwhile.jpg")).to_contain_text("Trying again")
    # This draws new icons. And with a new address, the browser looks for the tab's icon again.
    page.get_by_role("button", name="New folder").click()
    page.get_by_label("Name of the folder").fill("new")
    page.keyboard.press("Enter")
    icon = page.get_by_role("navigation", name="Folders").get_by_role("link", name="new").locator("use")
    wait_until(lambda: icon.evaluate("(use) => use.getBBox().width"), "the folder's icon")
    page.go_back()
    own_stack.start()

    expect_done(page, "meanwhile.jpg")
    expect(page.locator("#connection")).to_be_empty()


def test_an_upload_ends_while_events_are_held_back(page: Page, stack: Stack) -> None:
    intercept(
        page,
        "**/api/v1/events*",
        lambda route: route.continue_() if "json" in route.request.headers["accept"] else None,
    )
    visit(page, stack.url)

    send(page, file("unannounced.jpg"))

    expect(page.get_by_role("region", name="Uploads")).to_contain_text("1 picture added", timeout=20_000)
    expect_done(page, "unannounced.jpg")


@pytest.mark.parametrize(("is_the_same", "rows"), [(True, 1), (False, 2)])
def test_an_event_that_comes_before_the_response_adds_no_second_row(
    page: Page, stack: Stack, is_the_same: bool, rows: int
) -> None:
    name = f"early-{rows}.jpg"
    user = stack.as_user()
    held = list[Route]()
    intercept(page, UPLOADS, held.append)
    page.goto(stack.url)
    with page.expect_request(UPLOADS):
        send(page, file(name))

    early = stack.upload(user, PHOTO, name).json()
    expect(page.locator(f'a[href="#{early["id"]}"]')).to_be_attached()
    expect(page.get_by_text(name, exact=True).locator("visible=true")).to_have_count(1)

    held[0].fulfill(status=202, json=early if is_the_same else stack.upload(user, PHOTO, name).json())
    expect(row(page, name).filter(has=page.get_by_text("Copy link"))).to_have_count(rows)
    expect(row(page, name)).to_have_count(rows)


def test_a_further_rendition_costs_no_request(page: Page, stack: Stack) -> None:
    """An admin gets everybody's events.

    With a request for each, one account could keep that page ever further behind.
    """
    user = stack.as_user()
    asked = list[str]()
    page.goto(stack.url)
    image = stack.upload(user, PHOTO, "further.jpg").json()
    expect_done(page, "further.jpg")
    page.on("request", lambda request: asked.append(request.url))

    stack.http.put(
        f"/api/v1/images/{image['id']}/renditions/more",
        headers=user | {"Prefer": "wait=30"},
        json={"processing": "resize:9"},
    )

    # Events come in their order.
    stack.upload(user, PHOTO, "afterwards.jpg")
    expect_done(page, "afterwards.jpg")
    assert not any(url.endswith(image["id"]) for url in asked)


def test_without_a_stream_it_asks_and_events_of_images_that_are_gone_hold_up_nothing(page: Page, stack: Stack) -> None:
    def with_those_events_first(route: Route) -> None:
        if "json" not in route.request.headers["accept"]:
            route.fulfill(status=502, body="<h1>Bad gateway</h1>")
            return
        found = route.fetch().json()
        for kind, key in (("image.completed", "id"), ("rendition.completed", "image_id")):
            found["items"].insert(0, {"id": found["next"], "type": kind, "data": {key: str(uuid4())}})
        route.fulfill(json=found)

    intercept(page, "**/api/v1/events*", with_those_events_first)
    page.clock.install()
    page.goto(stack.url)
    expect(page.get_by_text("Live updates don't get through")).to_be_visible()

    stored(stack, "asked-for.jpg")
    page.clock.fast_forward(ASK_MILLISECONDS)

    expect_done(page, "asked-for.jpg")
    page.unroute_all(behavior="ignoreErrors")


def test_leaving_during_an_upload_asks_first(page: Page, stack: Stack) -> None:
    held: list[Route] = []
    intercept(page, UPLOADS, held.append)
    page.goto(stack.url)
    with page.expect_request(UPLOADS):
        send(page, file("held.jpg"))
    expect(row(page, "held.jpg")).to_have_attribute("data-state", "sending")

    with page.expect_event("dialog") as asked:
        page.close(run_before_unload=True)
    assert asked.value.type == "beforeunload"
    asked.value.dismiss()

    # It also goes on while the list is read again.
    page.get_by_role("searchbox").fill("something else")
    expect(page.get_by_text("No picture matches.")).to_be_visible()
    expect(page.locator(".row")).to_have_count(1)
    held[0].continue_()
    expect_done(page, "held.jpg")
