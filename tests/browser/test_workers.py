"""The view Workers."""

import sqlite3
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import CUT_OFF, LARGE, PHOTO, row
from tests.browser.interception import intercept
from tests.browser.services import emptied
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedServer

MARKUP = "<img src=x>" + "long" * 20
POLL_MILLISECONDS = 3000


@pytest.fixture(scope="module")
def shared_server(tmp_path_factory):
    with closing(ForkedServer(tmp_path_factory.mktemp("workers"), {"MAX_RESULT_BYTES": "20000"})) as stack:
        stack.start()
        yield stack


@pytest.fixture
def server(shared_server):
    return emptied(shared_server)


def test_an_admins_key_shows_the_worker_and_retries_what_can_succeed(page, server):
    user = server.as_user("shop")
    for name, content in {"good.jpg": PHOTO, "cut.jpg": CUT_OFF, "large.jpg": LARGE}.items():
        server.final(user, server.upload(user, content, name, processing="resize:1000:down|quality:70").json()["id"])
    page.set_viewport_size({"width": 320, "height": 660})
    page.goto(server.url)
    page.get_by_label("API key").fill(server.token("admin-user"))
    page.keyboard.press("Enter")
    expect(row(page, "cut.jpg").get_by_text("Owner: shop")).to_be_visible()
    expect(row(page, "cut.jpg").locator("time")).to_be_visible()

    page.get_by_role("link", name="Workers").click()

    expect(page.get_by_role("heading", name="Keeping up")).to_be_visible()
    expect(page.locator("#services li")).to_have_text(["Database ok", "Storage ok"])
    expect(page.locator("#worker-list li")).to_contain_text(["% busy"])
    expect(page.locator("#made-chart rect.completed")).to_be_visible()
    expect(page.locator("[data-name=corrupt-image]")).to_contain_text("Damaged file 1 rendition of 1 picture")
    expect(page.get_by_role("button", name="Retry")).to_have_accessible_name("Retry: Exceeded a limit")
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert_accessible(page)
    page.get_by_role("button", name="Retry").click()
    expect(page.locator("#said")).to_have_text("1 rendition queued again.")


def test_the_demo_user_learns_how_to_see_it(page, stack):
    page.goto(stack.url)
    expect(page.locator("#page")).to_be_visible()
    expect(page.locator("#admin-views")).to_be_hidden()

    page.get_by_role("button", name="Help").click()
    page.get_by_role("link", name="Workers").click()
    page.get_by_role("button", name="Switch to admin-user").click()

    expect(page.get_by_role("heading", name="1 worker")).to_be_visible()


def test_rows_and_the_focus_stay_through_changes_and_an_outage(page, stack):
    """Forty workers and a thousand failures are made up."""
    worker = {
        "host": "one",
        "name": MARKUP,
        "version": "1.12.0",
        "processes": 2,
        "busy": 0.5,
        "differences": ["the extra jxl"],
    }
    overview = stack.http.get("/api/v1/overview", headers=stack.as_user("admin-user")).json() | {
        "workers": [
            worker | {"id": str(number), "is_sandboxed": number > 0, "fault": None if number > 1 else MARKUP}
            for number in range(40)
        ],
        "failures": [{"code": "time-limit", "jobs": 1005, "images": 400}],
    }
    steps = {None: {"jobs": 1000, "next_cursor": "more"}, "more": {"jobs": 5, "next_cursor": None}}
    intercept(page, "**/api/v1/overview", lambda route: route.fulfill(json=overview))
    intercept(
        page, "**/api/v1/retries", lambda route: route.fulfill(json=steps[route.request.post_data_json.get("cursor")])
    )
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    page.clock.install()
    page.goto(f"{stack.url}/?view=workers")
    expect(page.locator("#worker-list strong")).to_have_text([MARKUP] * 40)
    expect(page.locator(".unsandboxed:visible")).to_have_count(1)
    expect(page.locator("#worker-list small").first).to_contain_text("has the extra jxl")
    expect(page.locator(".unfit:visible")).to_have_text([f"It {MARKUP}."] * 2)
    retry = page.get_by_role("button", name="Retry")
    retry.press("Enter")
    expect(page.locator("#said")).to_have_text("1,005 renditions queued again.")

    intercept(page, "**/api/v1/overview*", lambda route: route.abort())
    page.clock.fast_forward(POLL_MILLISECONDS)
    expect(page.get_by_role("heading", name="Not updated since")).to_be_visible()
    overview["workers"] = overview["workers"][:0:-1]
    page.unroute("**/api/v1/overview*")
    page.clock.fast_forward(POLL_MILLISECONDS)

    expect(page.get_by_role("heading", name="39 workers")).to_be_visible()
    expect(page.locator("#worker-list li").first).to_have_attribute("data-name", "1")
    expect(retry).to_be_focused()


def test_the_headline_names_the_database_although_the_overview_needs_it(page, stack):
    checks = {"database": "unavailable", "object_store": "ok"}
    intercept(page, "**/api/v1/overview", lambda route: route.abort())
    intercept(page, "**/health/ready", lambda route: route.fulfill(status=503, json={"checks": checks}))
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    page.goto(f"{stack.url}/?view=workers")

    expect(page.get_by_role("heading", name="The database is unavailable")).to_be_visible()
    expect(page.locator("#summary-advice")).to_contain_text("No figures yet")


@pytest.mark.parametrize("width", [1280, 320])
def test_the_navigation_stays_in_one_place(page, stack, width):
    page.set_viewport_size({"width": width, "height": 700})
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    page.goto(stack.url)
    views = page.get_by_role("navigation", name="Views")
    corners = set()
    for name in ("Workers", "Activity", "Pictures"):
        views.get_by_role("link", name=name).click()
        expect(views.locator("[aria-current]")).to_have_text(name)
        expect(page.locator("main > :visible")).to_have_count(1)
        box = views.bounding_box()
        corners.add((box["x"], box["y"]))
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert len(corners) == 1


def test_an_outage_does_not_say_that_the_workers_keep_up(page, stack):
    overview = stack.http.get("/api/v1/overview", headers=stack.as_user("admin-user")).json()
    overview["summary"] = {"state": "keeping-up", "text": "Keeping up", "advice": None}
    overview["services"]["database"] = "unavailable"
    intercept(page, "**/api/v1/overview", lambda route: route.fulfill(json=overview))
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    page.goto(f"{stack.url}/?view=workers")

    expect(page.get_by_role("heading", name="The database is unavailable")).to_be_visible()
    assert page.locator("#summary-advice").inner_text() == "image-processor doctor says what to do."


def test_a_failed_jobs_row_says_what_came_of_its_retry(page, server):
    user = server.as_user("shop")
    server.final(user, server.upload(user, LARGE, "large.jpg", processing="resize:1000:down|quality:70").json()["id"])
    page.add_init_script(f"sessionStorage.setItem('key', '{server.token('admin-user')}')")
    page.goto(f"{server.url}/?view=workers&jobs=failed")
    expect(page.locator("#job-list")).to_contain_text("large.jpg")
    retry = page.get_by_role("button", name="Retry: large.jpg")
    assert retry.is_visible()

    retry.click()
    expect(page.locator("#said")).to_have_text("large.jpg is queued again.")

    intercept(page, "**/retries", lambda route: route.fulfill(status=202, json={"jobs": 0, "next_cursor": None}))
    retry.click()
    expect(page.locator("#said")).to_contain_text("This job of large.jpg is no longer a failed one.")


def test_a_locked_database_is_not_taken_for_a_missing_worker(page, server):
    page.add_init_script(f"sessionStorage.setItem('key', '{server.token('admin-user')}')")
    with closing(sqlite3.connect(server.folder / "data/images.db", timeout=30, isolation_level=None)) as database:

        def lock_after_the_last_report():
            """The reports are aged, so that the test needn't wait until they are overdue."""
            aged = database.execute("UPDATE worker_reports SET seen_at = '2026-01-01 00:00:00.000000'").rowcount
            database.execute("BEGIN IMMEDIATE")
            if aged and not database.execute("SELECT 1 FROM worker_reports WHERE seen_at > '2026-01-02'").fetchall():
                return True
            database.rollback()
            return False

        wait_until(lock_after_the_last_report, "a lock without a fresh report")
        page.goto(f"{server.url}/?view=workers")

        expect(page.locator("#summary h2")).to_contain_text("The database is locked")
        expect(page.locator("#summary")).not_to_contain_text("No worker is running")
        expect(page.locator("#services li").first).to_have_text("Database locked")
