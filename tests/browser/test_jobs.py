"""The jobs in the view Workers.

No worker runs, so each job stays as the test leaves it.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from uuid import UUID

import pytest
from playwright.sync_api import expect

from cli.access.keys.add_api_key import add_api_key
from cli.installation import run_with_ports
from common.config.settings import load
from common.domain.accounts.principal import Role
from common.domain.images.rendition import AskedBy
from common.usecases.announce import announce
from tests.browser.accessibility import assert_accessible
from tests.browser.actions import PHOTO, row
from tests.browser.interception import intercept
from tests.browser.services import emptied, migrated_services
from tests.support.rows.builders import cause, rendition_of, several
from tests.support.rows.image_stores import FAILURE
from tests.support.running.forked import ForkedStack

pytestmark = pytest.mark.xdist_group("browser.jobs")

MARKUP = "<img src=x>" + "long" * 20
REASON = "The object store was unavailable."
HOUR = timedelta(hours=1)


class Gateway(ForkedStack):
    def with_ports(self, work):
        settings = load(
            **{name.lower(): value for name, value in self.environment.items() if name.endswith(("_URL", "S3_PREFIX"))}
        )
        with ThreadPoolExecutor(1) as thread:  # Playwright's event loop runs in this one
            return thread.submit(run_with_ports, settings, work).result()

    def add_keys(self, **roles):
        async def add(ports):
            return {name: await add_api_key(ports.api_keys, name, name, Role(role)) for name, role in roles.items()}

        self.keys = self.with_ports(add)

    def token(self, user="user"):
        return self.keys[user.removesuffix("-user")]

    def add(self, owner, name):
        return self.upload(self.as_user(owner), PHOTO, name, processing="resize:100").raise_for_status().json()["id"]

    def claim(self, *image_ids, delayed_by=None):
        async def claim(ports):
            for image_id in image_ids:
                job = await ports.jobs.claim(UUID(image_id), HOUR)
                if delayed_by:
                    job = await ports.jobs.requeue(job.id, job.fence, HOUR, cause(delayed_by), outage=True)
                await announce(ports, job)

        self.with_ports(claim)

    def names(self, state):
        response = self.http.get("/api/v1/jobs", params={"state": state}, headers=self.as_user("admin"))
        return {job["filename"] for job in response.raise_for_status().json()["items"]}


@pytest.fixture(scope="module")
def shared_gateway(settings, tmp_path_factory):
    folder = tmp_path_factory.mktemp("jobs")
    own = {"RATE_LIMIT": "off"}
    with (
        migrated_services(settings) as environment,
        closing(Gateway(folder, environment | own, settings.issuer)) as gateway,
    ):
        gateway.start(workers=0)
        gateway.add_keys(admin="admin", shop="user", blog="user")
        yield gateway


@pytest.fixture
def gateway(shared_gateway, page):
    page.add_init_script(f"sessionStorage.setItem('key', '{shared_gateway.token('admin')}')")
    return emptied(shared_gateway)


def button(page, name):
    return page.get_by_role("button", name=name)


def assert_usable(page):
    page.evaluate("scrollTo(0, 0)")  # axe takes a button that is half under the header for a small one
    assert page.evaluate(
        "[...document.querySelectorAll('html, #workers ul')].every((it) => it.scrollWidth <= it.clientWidth)"
    )
    assert_accessible(page)


def test_a_batch_is_cancelled_and_undone_by_keyboard_at_a_phones_width(page, gateway):
    gateway.add("shop", "earlier.jpg")
    gateway.http.post(
        "/api/v1/cancellations", json={"owner": "shop"}, headers=gateway.as_user("admin")
    ).raise_for_status()
    for owner, name in ("shop", "a.jpg"), ("shop", "b.jpg"), ("blog", "other.jpg"):
        gateway.add(owner, name)
    page.set_viewport_size({"width": 320, "height": 660})
    page.goto(f"{gateway.url}/?view=workers&jobs=failed")
    expect(page.locator("#account-list p")).to_have_text(["shop2 waiting", "blog1 waiting"])

    button(page, "Cancel waiting jobs: shop").press("Enter")
    expect(button(page, "Keep them")).to_be_focused()
    page.keyboard.press("Enter")
    expect(button(page, "Cancel waiting jobs: shop")).to_be_enabled()
    assert gateway.names("failed") == {"earlier.jpg"}
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("Cancel 2 waiting or delayed jobs of shop?")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")

    expect(page.get_by_text("shop: 2 jobs cancelled.")).to_be_in_viewport()
    expect(page.locator("#job-list li")).to_have_count(3)
    assert gateway.names("waiting") == {"other.jpg"}
    assert_usable(page)
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.get_by_text("shop: 2 jobs queued again.")).to_be_focused()
    expect(page.locator("#job-list a")).to_have_text(["earlier.jpg"])
    expect(button(page, "Undo")).to_be_hidden()
    button(page, "Retry: Cancelled").press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("of all accounts?")


def test_activity_undoes_a_cancellation_from_elsewhere_and_shows_that(page, gateway):
    for owner in "blog", "shop":
        gateway.add(owner, f"{owner}.jpg")
        cancelled = gateway.http.post("/api/v1/cancellations", json={"owner": owner}, headers=gateway.as_user("admin"))
        cancelled.raise_for_status()
    page.goto(f"{gateway.url}/?view=activity")

    button(page, "Queue again: cancelled jobs of shop").first.click()
    button(page, "Queue 1 job").click()

    expect(page.locator("#activity .what").first).to_have_text("Queued cancelled jobs again")
    assert gateway.names("waiting") == {"shop.jpg"}


def test_a_delayed_job_gives_its_reason_leads_to_its_picture_and_is_retried(page, gateway):
    owners = {"a.jpg": "shop", "b.jpg": "shop", "c.jpg": "shop", "other.jpg": "blog"}
    gateway.claim(*(gateway.add(owner, name) for name, owner in owners.items()), delayed_by=REASON)
    page.goto(f"{gateway.url}/?view=workers")
    expect(page.locator("#workers.loaded")).to_be_visible()

    button(page, "Delayed").click()
    job = page.locator("#job-list li", has_text="a.jpg")
    for text in "resize:100", REASON, "Next attempt at":
        expect(job).to_contain_text(text)
    button(job, "shop").click()
    job.get_by_role("link").click()
    expect(page.locator("#detail-state")).to_contain_text(REASON)
    button(page, "Retry now").click()
    button(page.locator("#question"), "Try again").click()
    expect(page.locator("#detail-state")).to_contain_text("The next attempt is due now.")
    page.go_back()

    button(page, "Retry now: b.jpg").click()
    expect(page.locator("#said")).to_have_text("b.jpg is queued again.")
    expect(page.locator("#job-list a")).to_have_text(["c.jpg"])
    button(page, "Retry all now").click()
    expect(page.get_by_text("There are no delayed jobs.")).to_be_visible()
    assert gateway.names("delayed") == {"other.jpg"}


def test_a_tile_and_the_opened_picture_learn_of_a_delay(page, gateway):
    opened = gateway.add("shop", "a.jpg")
    other = gateway.add("shop", "b.jpg")
    page.goto(f"{gateway.url}/#{opened}")
    expect(page.locator(".row .state")).to_have_text(["Waiting …"] * 2)

    gateway.claim(opened, other, delayed_by=REASON)

    expect(page.locator("#detail-state")).to_contain_text(REASON)
    page.keyboard.press("Escape")
    expect(row(page, "b.jpg")).to_contain_text(f"Delayed. {REASON}")


def test_a_list_has_pages_and_shows_any_text(page, gateway):
    def with_markup(route):
        listed = route.fetch().json()
        listed["items"][0] |= dict.fromkeys(["filename", "owner", "processing", "last_error", "worker"], MARKUP)
        route.fulfill(json=listed)

    ids = [gateway.add("shop", f"{number}.jpg") for number in range(27)]
    gateway.claim(ids[0])
    intercept(page, "**/jobs?state=running*", with_markup)
    page.set_viewport_size({"width": 320, "height": 660})
    page.goto(f"{gateway.url}/?view=workers&jobs=waiting")
    for name, rows in ("Next page", 1), ("Previous page", 25):
        button(page, name).click()
        expect(page.locator("#job-list li")).to_have_count(rows)

    button(page, "Running").press("Enter")
    expect(page.get_by_text(MARKUP)).to_have_count(5)
    assert_usable(page)
    page.keyboard.press("Escape")
    expect(page.locator("#jobs")).to_be_hidden()
    expect(button(page, "Running")).to_be_focused()


def test_a_long_cancellation_shows_progress_and_survives_an_error_and_a_reload(page, gateway):
    """The 1,250 jobs are made up."""
    held = []
    started_at = "2026-01-01T10:00:00.123456Z"
    ended_at = "2026-01-01T10:00:09.123456Z"

    def respond(route):
        body = route.request.post_data_json
        if not body.get("cursor"):
            route.fulfill(json={"jobs": 1000, "next_cursor": "more", "started_at": started_at, "ended_at": started_at})
        elif body.get("dry_run") or held:
            route.fulfill(json={"jobs": 250, "next_cursor": None, "started_at": started_at, "ended_at": ended_at})
        else:
            held.append(route)

    intercept(page, "**/cancellations", respond)
    intercept(page, "**/retries", respond)
    page.goto(f"{gateway.url}/?view=workers&jobs=waiting&owner=shop")
    page.locator("#cancel-listed").click()
    with page.expect_request(lambda request: request.post_data_json == {"owner": "shop", "cursor": "more"}):
        button(page, "Cancel 1,250 jobs").click()
    expect(page.get_by_role("progressbar")).to_have_attribute("value", "0.8")
    held[0].fulfill(status=403, json={"detail": "Not now."})
    expect(page.locator("#cancellations")).to_contain_text("At least 1,000 jobs cancelled. Not now.")

    page.reload()
    button(page, "Continue: shop").click()
    expect(page.locator("#cancellations")).to_contain_text("1,250 jobs cancelled.")
    with page.expect_request(lambda request: "/retries" in request.url and "dry" not in request.post_data) as undone:
        button(page, "Undo").click()

    assert undone.value.post_data_json == {
        "owner": "shop",
        "code": "cancelled",
        "failed_since": started_at,
        "failed_until": ended_at,
    }
    expect(page.locator("#cancellations")).to_contain_text("1,250 jobs queued again.")
    button(page, "Dismiss").click()
    expect(page.locator("#cancellations")).to_be_hidden()


def assert_uncovered(control):
    control.page.wait_for_function(
        """(it) => {
          const { x, width, top, bottom } = it.getBoundingClientRect()
          return [top + 1, bottom - 1].every((y) => document.elementFromPoint(x + width / 2, y) === it)
        }""",
        arg=control.element_handle(),
    )


@pytest.mark.parametrize(("listed", "anchoring"), [("waiting", "auto"), ("waiting", "none"), ("failed", "auto")])
def test_undo_stays_in_sight_on_a_phone_while_the_list_changes(page, gateway, listed, anchoring):
    for number in range(6):
        gateway.add("shop", f"{number}.jpg")
    page.set_viewport_size({"width": 320, "height": 660})
    page.goto(f"{gateway.url}/?view=workers&jobs={listed}")
    page.evaluate("(it) => { document.body.style.overflowAnchor = it }", anchoring)  # Safari has none
    expect(page.locator("#job-list li")).to_have_count(6 if listed == "waiting" else 0)

    button(page, "Cancel waiting jobs: shop").click()
    button(page, "Cancel 6 jobs").click()

    expect(page.locator("#job-list li")).to_have_count(0 if listed == "waiting" else 6)
    assert_uncovered(button(page, "Undo"))


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_each_cancellation_has_an_undo_of_its_own(page, gateway, is_interrupted):
    def lose_second_page(route):
        body = route.request.post_data_json
        if body.get("dry_run"):
            route.continue_()
        elif body.get("cursor"):
            route.fetch(post_data={"owner": "shop"})
            route.fulfill(status=403, json={"detail": "Lost."})
        else:
            route.fulfill(json=route.fetch(post_data=body | {"dry_run": True}).json() | {"next_cursor": "more"})

    if is_interrupted:
        intercept(page, "**/cancellations", lose_second_page, times=4)
    page.set_viewport_size({"width": 320, "height": 660})
    page.goto(f"{gateway.url}/?view=workers&jobs=waiting&owner=shop")
    for count, name in enumerate(["a.jpg", "b.jpg"], 1):
        gateway.add("shop", name)
        page.locator("#cancel-listed").click()
        button(page, "Cancel 1 job").click()
        expect(button(page, "Undo")).to_have_count(count)
        assert_uncovered(button(page, "Undo").last)
    expect(button(page, "Continue")).to_be_hidden()
    gateway.add("shop", "later.jpg")
    gateway.http.post(
        "/api/v1/cancellations", json={"owner": "shop"}, headers=gateway.as_user("admin")
    ).raise_for_status()
    page.reload()

    for left, waiting in (1, {"a.jpg"}), (0, {"a.jpg", "b.jpg"}):
        button(page, "Undo").first.click()
        expect(page.get_by_text("1 job queued again.")).to_have_count(2 - left)
        assert gateway.names("waiting") == waiting


def test_each_view_names_the_owner_and_is_one_click_away(page, gateway):
    gateway.add("shop", "a.jpg")
    label = f"{MARKUP} (shop)"
    intercept(
        page, "**/api/v1/names?id=shop", lambda route: route.fulfill(json={"items": [{"id": "shop", "name": MARKUP}]})
    )
    page.set_viewport_size({"width": 1240, "height": 900})
    page.goto(f"{gateway.url}/?view=activity")

    page.get_by_role("link", name="Workers").click()
    page.locator("#account-list").get_by_role("button", name=label, exact=True).click()
    expect(page.locator("#job-list .account")).to_have_text([label])
    made, waiting = page.locator(".chart").evaluate_all(
        "(charts) => charts.map((each) => each.getBoundingClientRect().bottom)"
    )
    assert made == waiting
    page.locator("#cancel-listed").click()
    expect(page.get_by_role("dialog")).to_contain_text(f"of {label}?")
    page.keyboard.press("Escape")

    page.get_by_role("link", name="Activity").click()
    expect(page.get_by_role("link", name="Activity")).to_have_attribute("aria-current", "page")
    page.get_by_role("link", name="Pictures").click()
    expect(page.locator(".row .owner")).to_have_text([f"Owner: {label}"])
    page.get_by_role("link", name="a.jpg").click()
    expect(page.locator("#detail-size")).to_contain_text(f"Owner: {label}")


def lose_responses(page, path, lose):
    """Lets the service make the first change, and gives its route to `lose`."""
    lost = []

    def respond(route):
        if lost or route.request.post_data_json.get("dry_run"):
            route.continue_()
        else:
            lost.append(route.fetch())
            lose(route)

    intercept(page, f"**/{path}", respond)


def cancel_two_beside_an_earlier_one(page, gateway):
    gateway.add("shop", "earlier.jpg")
    gateway.http.post(
        "/api/v1/cancellations", json={"owner": "shop"}, headers=gateway.as_user("admin")
    ).raise_for_status()
    for name in "a.jpg", "b.jpg":
        gateway.add("shop", name)
    page.goto(f"{gateway.url}/?view=workers&jobs=waiting&owner=shop")
    page.locator("#cancel-listed").click()
    button(page, "Cancel 2 jobs").click()


def test_the_counts_are_right_although_the_responses_were_lost(page, gateway):
    for path in "cancellations", "retries":
        lose_responses(page, path, lambda route: route.abort())

    cancel_two_beside_an_earlier_one(page, gateway)

    expect(page.locator("#cancellations")).to_contain_text("2 jobs cancelled.")
    button(page, "Undo").click()
    expect(page.locator("#cancellations")).to_contain_text("2 jobs queued again.")
    assert gateway.names("failed") == {"earlier.jpg"}


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_a_cancellation_without_any_response_has_an_unknown_count_and_can_be_undone(page, gateway, is_reloaded):
    held = []
    lose_responses(page, "cancellations", held.append)
    page.on("dialog", lambda dialog: dialog.accept())
    cancel_two_beside_an_earlier_one(page, gateway)
    expect(page.get_by_text("There are no waiting jobs.")).to_be_visible()

    if is_reloaded:
        page.reload()
    else:
        held[0].fulfill(status=500, json={"detail": "Lost."})

    expect(page.locator("#cancellations")).to_contain_text("The number of cancelled jobs is unknown.")
    button(page, "Undo").click()
    expect(page.locator("#cancellations")).to_contain_text("2 jobs queued again.")
    assert gateway.names("failed") == {"earlier.jpg"}


def test_a_rows_retry_queues_that_job_and_no_other(page, gateway):
    image = several("flip", "mirror", owner="shop")

    async def fail_two_sizes_and_a_link(ports):
        await ports.images.add(image, HOUR)
        linked = rendition_of(await ports.images.job(image.id), "grayscale", asked_by=AskedBy.LINK)
        await ports.renditions.add_rendition(linked, None, HOUR, 5)
        for each in (*image.renditions, linked):
            held = await ports.jobs.claim(each.id, HOUR)
            await ports.jobs.fail(each.id, held.fence, FAILURE, HOUR)

    gateway.with_ports(fail_two_sizes_and_a_link)
    page.goto(f"{gateway.url}/?view=workers&jobs=failed")

    for steps, left in ("grayscale", ["mirror", "flip"]), ("flip", ["mirror"]):
        button(page.locator("#job-list li", has_text=steps), "Retry").click()
        expect(page.locator("#said")).to_contain_text("is queued again.")
        expect(page.locator("#job-list code")).to_have_text(left)
