"""*Refresh* shows a source's changed file, whoever owns the source."""

from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.browser.actions import visit
from tests.browser.detail_view import SMALL, opened
from tests.browser.interception import intercept
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack

CHANGED = photo_jpeg(300, 100)


class WithFolder(ForkedStack):
    def command(self):
        return ["standalone", "--source", f"photos={self.folder / 'photos'}"]


@pytest.fixture(scope="module")
def trial(tmp_path_factory):
    folder = tmp_path_factory.mktemp("trial")
    (folder / "photos").mkdir()
    # An empty folder counts as a drive that isn't mounted.
    (folder / "photos/other.jpg").write_bytes(SMALL)
    with closing(WithFolder(folder, {}, None)) as stack:
        stack.start()
        yield stack


def listed(stack, name):
    """The demo user can open the copies of `--source`, but only an admin's list has them."""
    return stack.http.get("/api/v1/images", params={"name": name}, headers=stack.as_user("admin-user")).json()["items"]


def fetched(stack, source, file):
    file.write_bytes(SMALL)
    assert stack.http.get(f"/s/{source}/{file.name}?w=50").status_code == 200
    (copy,) = listed(stack, file.name)
    return copy


def expect_changed_picture(page):
    expect(page.locator("#detail-size")).to_contain_text("300 × 100")
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    expect(page.locator("#large img")).to_have_js_property("naturalWidth", 300)


@pytest.mark.xdist_group("browser.trial")
def test_a_copy_of_a_source_without_an_owner_is_refreshed_without_a_question(page, trial):
    file = trial.folder / "photos/heron.jpg"
    detail = opened(page, trial, fetched(trial, "photos", file))
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    file.write_bytes(CHANGED)

    detail.get_by_role("button", name="Refresh").click()

    expect(page.locator("#said")).to_have_text("heron.jpg is refreshed.")
    expect_changed_picture(page)
    file.unlink()
    detail.get_by_role("button", name="Refresh").click()
    expect(page.locator("#said")).to_have_text("The source no longer has heron.jpg.")


@pytest.mark.xdist_group("browser.trial")
def test_opening_a_copy_whose_file_has_changed_shows_the_new_file(page, trial):
    file = trial.folder / "photos/stork.jpg"
    copy = fetched(trial, "photos", file)
    file.write_bytes(CHANGED)

    opened(page, trial, copy)

    expect_changed_picture(page)


@pytest.mark.xdist_group("browser.trial")
@pytest.mark.parametrize("since", ["nothing", "purged", "linked-and-fetched", "fetched"])
def test_a_bookmark_shows_the_paths_new_file(page, trial, since):
    file = trial.folder / f"photos/crane-{since}.jpg"
    copy = fetched(trial, "photos", file)
    user = trial.as_user()
    if since == "linked-and-fetched":
        link = {"processing": "resize:20"}
        trial.http.post(f"{copy['links']['self']}/links", headers=user, json=link).raise_for_status()
    file.write_bytes(CHANGED)
    if since != "nothing":
        purge = {"key": copy["key"], "fetch": since != "purged"}
        trial.http.post("/api/v1/purges", headers=user, json=purge).raise_for_status()

    visit(page, f"{trial.url}/#{copy['id']}/playground?key={copy['key']}&steps=resize:90")

    expect(page.locator("#preview-facts")).to_contain_text("90 × 30")


@pytest.mark.xdist_group("browser.trial")
def test_the_playground_takes_a_sources_picture_down(page, trial):
    (trial.folder / "photos/egret.jpg").write_bytes(photo_jpeg(77, 55))
    visit(page, trial.url)
    page.locator("#search").fill(f"{trial.url}/s/photos/egret.jpg?w=50")
    page.keyboard.press("Enter")
    expect(page.locator("#preview")).to_have_attribute("data-state", "shown")

    page.locator("#detail").get_by_role("button", name="Take down").click()
    page.locator("#takedown-dialog").get_by_role("button", name="Take down").click()

    expect(page.locator("#taken-title")).to_contain_text("is taken down")
    assert trial.http.get("/s/photos/egret.jpg?w=50").status_code == 404


def test_the_new_file_is_shown_even_if_the_page_learns_first_that_the_old_copy_is_gone(page, shop, origin):
    file = origin / "ibis.jpg"
    copy = fetched(shop, "supplier", file)
    file.write_bytes(CHANGED)
    held = []
    intercept(page, f"**/images/{copy['id']}/original", held.append)
    visit(page, f"{shop.url}/#{copy['id']}")
    wait_until(lambda: page.title() and held, "the request for the original", 30)
    # That request makes the service discard the copy.
    with page.expect_response(lambda response: response.url.endswith(copy["id"]) and response.status == 404):
        refusal = held[0].fetch()

    held[0].fulfill(response=refusal)

    expect_changed_picture(page)


def test_an_admin_is_asked_before_another_accounts_copy_is_refreshed(page, shop, origin):
    file = origin / "crane.jpg"
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    detail = opened(page, shop, fetched(shop, "supplier", file))
    expect(page.locator("#stage")).to_have_attribute("data-picture", "whole")
    file.write_bytes(CHANGED)
    purges = []
    page.on("request", lambda request: request.url.endswith("/purges") and purges.append(request))
    question = page.locator("#question")

    detail.get_by_role("button", name="Refresh").click()
    expect(question).to_contain_text("1 picture of ")
    question.get_by_role("button", name="Cancel").click()
    detail.get_by_role("button", name="Refresh").click()
    question.get_by_role("button", name="Refresh").click()

    expect_changed_picture(page)
    assert len(purges) == 1
