"""The page shows and changes when a picture is public, and shows the picture outside that time too."""

from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import file, row, send, visit
from tests.browser.detail_view import SMALL, copied, listed, opened, read, stored

LATER = "2090-07-01T16:00:00Z"
PAST = "2020-01-01T00:00:00Z"


def change(stack, image, **fields):
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json=fields).raise_for_status()


def expect_loaded(picture):
    expect(picture).to_have_js_property("complete", True)
    expect(picture).not_to_have_js_property("naturalWidth", 0)


def test_the_owner_sets_and_clears_the_times_in_the_browsers_zone(page, stack):
    image = stored(stack, "embargo.jpg")
    page.context.new_cdp_session(page).send("Emulation.setTimezoneOverride", {"timezoneId": "America/St_Johns"})
    detail = opened(page, stack, image)
    detail.get_by_text("Public always").click()
    detail.get_by_label("Public from").fill("2090-07-01T13:30")
    detail.get_by_label("Public until").fill("2090-01-01T12:00")

    detail.get_by_role("button", name="Save the times").click()

    expect(detail.locator("#window-problem")).to_contain_text("The end must be later than the start.")
    assert read(stack, image)["public_from"] is None
    assert_accessible(page)

    detail.get_by_label("Public until").fill("2091-01-01T12:00")
    detail.get_by_role("button", name="Save the times").click()

    expect(detail.locator("#detail-state")).to_contain_text("Not public until Jul 1, 2090, 1:30")
    expect(detail.locator("#window-problem")).to_be_empty()
    times = [datetime.fromisoformat(read(stack, image)[edge]) for edge in ("public_from", "public_until")]
    assert times == [datetime.fromisoformat(LATER), datetime(2091, 1, 1, 15, 30, tzinfo=UTC)]
    expect_loaded(detail.locator("#large img[src^='blob:']"))
    expect(row(page, "embargo.jpg")).to_contain_text("Not public until")

    detail.get_by_label("Public from").fill("")
    detail.get_by_role("button", name="Save the times").click()
    page.locator("#question").get_by_role("button", name="Make it public").click()
    expect(detail.locator("#window-times")).to_contain_text("until Jan 1, 2091")
    expect(detail.locator("#detail-state")).to_be_empty()
    detail.get_by_role("button", name="Make it always public").click()
    page.locator("#question").get_by_role("button", name="Make it public").click()
    expect(detail.locator("#window-times")).to_have_text("always")
    assert read(stack, image)["public_until"] is None


def test_a_picture_leaves_the_list_of_those_not_public_when_its_embargo_ends(page, stack):
    image = stored(stack, "embargo.jpg", public_from=LATER)
    stored(stack, "later.jpg", content=SMALL + b"later", public_from=LATER)
    visit(page, stack.url)
    chip = page.locator("#tags").get_by_role("button", name="Not public")
    expect(chip).to_have_text("Not public 2")
    change(stack, image, public_from=(datetime.now(UTC) + timedelta(seconds=5)).isoformat())
    chip.click()
    expect(page.locator(".row .name")).to_have_count(2)

    # The periodic check comes later.
    expect(page.locator(".row .name")).to_have_text(["later.jpg"], timeout=15_000)
    expect(chip).to_have_text("Not public 1")


def test_a_picture_that_isnt_public_is_shown_and_its_links_come_with_a_warning(page, stack):
    sized = stored(stack, "sized.jpg", processing="resize:400", public_from=LATER)
    stored(stack, "bare.jpg", processing="none", content=SMALL + b"bare", public_until=PAST)
    assert stack.http.get(sized["result"]["url"]).status_code == 404
    links = []
    page.on("request", lambda request: "/i/" in request.url and links.append(request.url))
    visit(page, stack.url)

    for name, state in (("sized.jpg", "Not public until"), ("bare.jpg", "Not public since")):
        expect(row(page, name).locator(".state")).to_contain_text(state)
        expect(row(page, name).locator("img.loaded")).to_be_visible()
    page.get_by_label("Copy link: bare.jpg").click()
    expect(page.locator("#said")).to_contain_text("Link copied. Not public since")
    page.get_by_role("button", name="Select all").click()
    page.get_by_role("button", name="Copy links").click()
    expect(page.locator("#said")).to_contain_text("2 pictures aren't public")

    detail = opened(page, stack, sized)
    expect_loaded(detail.locator("#large img"))
    copied(page, "Link")
    expect(page.locator("#said")).to_contain_text("Link copied. Not public until")
    copied(page, "Private link")
    expect(page.locator("#said")).to_have_text("Private link copied.")
    detail.get_by_role("button", name="Compare", exact=True).click()
    expect_loaded(detail.locator("#compare .after"))
    with page.expect_download() as download:
        detail.get_by_label("Download default").click()
    assert download.value.path().stat().st_size == sized["result"]["size_bytes"]

    detail.get_by_role("link", name="Playground").click()
    expect(detail.locator("#advice")).to_contain_text("This link is public from")
    expect_loaded(detail.locator("#preview img"))
    copied(page, "Copy")
    expect(page.locator("#said")).to_contain_text("Text copied. Not public until")
    assert links == []


def test_a_tile_changes_when_its_window_ends(page, stack):
    stored(stack, "licensed.jpg", public_until=(datetime.now(UTC) + timedelta(minutes=10)).isoformat())
    page.clock.install()
    visit(page, stack.url)
    expect(row(page, "licensed.jpg").locator(".state")).to_be_empty()

    page.clock.fast_forward("11:00")

    expect(row(page, "licensed.jpg").locator(".state")).to_contain_text("Not public since")


def test_a_colleagues_change_of_the_window_shows_when_the_user_returns(page, stack):
    image = stored(stack, "narrowed.jpg")
    visit(page, stack.url)

    change(stack, image, public_from=LATER)
    page.evaluate("dispatchEvent(new Event('focus'))")

    expect(row(page, "narrowed.jpg").locator(".state")).to_contain_text("Not public until")


def test_the_list_is_filtered_by_whether_pictures_are_public(page, stack):
    stored(stack, "open.jpg", public_from=PAST)
    stored(stack, "closed.jpg", public_from=LATER)
    visit(page, stack.url)
    names = page.locator(".row .name")

    page.get_by_role("button", name="Not public 1").click()
    expect(names).to_have_text(["closed.jpg"])
    page.reload()
    expect(names).to_have_text(["closed.jpg"])
    page.get_by_role("button", name="Public", exact=True).click()
    expect(names).to_have_text(["open.jpg"])


@pytest.mark.parametrize("form", [{"key": "news/kept.jpg"}, {"processing": "none"}], ids=["with a key", "without"])
def test_replacing_and_restoring_keep_the_window(page, stack, form):
    old = stored(stack, "kept.jpg", public_from=LATER, **form)
    detail = opened(page, stack, old)

    page.set_input_files("#replacement", file("new.jpg"))
    if not old["key"]:
        page.locator("#question").get_by_role("button", name="Replace").click()

    expect(detail.locator("#replacing")).to_contain_text("Replaced.")
    (new,) = [image for image in listed(stack, "kept") if image["id"] != old["id"]]
    assert new["public_from"] == old["public_from"] is not None
    if not old["key"]:
        return

    change(stack, new, public_until="2095-01-01T00:00:00Z")
    page.goto(f"{stack.url}/#{old['id']}")
    expect(detail.locator("#window-note")).to_contain_text("An earlier version is public when")
    detail.get_by_role("button", name="Restore this version").click()
    expect(page.locator("#said")).to_contain_text("is restored")
    expect(detail.locator("#window-times")).to_contain_text("2090")
    assert read(stack, old)["public_until"].startswith("2095")


def test_refreshing_a_copy_that_isnt_public_doesnt_call_it_missing(page, shop, origin):
    (origin / "embargoed.jpg").write_bytes(SMALL + b"embargoed")
    assert shop.http.get("/s/supplier/embargoed.jpg?w=50").status_code == 200
    (copy,) = listed(shop, "embargoed")
    change(shop, copy, public_from=LATER)
    detail = opened(page, shop, copy)
    expect_loaded(detail.locator("#large img"))

    detail.get_by_role("button", name="Refresh").click()

    expect(page.locator("#said")).to_contain_text("The source has no newer file")


def test_the_owner_makes_a_picture_private_and_still_sees_it(page, stack):
    image = stored(stack, "receipt.jpg")
    detail = opened(page, stack, image)
    detail.get_by_text("Public always").click()

    detail.get_by_role("button", name="Make it private").click()

    expect(detail.locator("#detail-state")).to_contain_text("Private. Only a login and private links show it.")
    expect_loaded(detail.locator("#large img[src^='blob:']"))
    expect(detail.locator("#copy-as")).to_be_hidden()
    expect(detail.get_by_role("button", name="Private link")).to_be_visible()
    expect(row(page, "receipt.jpg")).to_contain_text("Private")
    expect_loaded(row(page, "receipt.jpg").locator("img[src^='blob:']"))
    assert read(stack, image)["private"]
    assert_accessible(page)

    detail.get_by_role("button", name="End its privacy").click()
    page.locator("#question").get_by_role("button", name="Make it public").click()

    expect(detail.locator("#copy-as")).to_be_visible()
    assert not read(stack, image)["private"]


def test_closing_the_picture_saves_a_typed_embargo(page, stack):
    image = stored(stack, "typed.jpg")
    detail = opened(page, stack, image)
    detail.get_by_text("Public always").click()
    detail.get_by_label("Public from").fill("2090-07-01T13:30")

    page.locator("#detail-close").click()

    expect(row(page, "typed.jpg")).to_contain_text("Not public until")
    assert read(stack, image)["public_from"].startswith("2090")


def test_no_slip_ends_an_embargo(page, stack):
    image = stored(stack, "guarded.jpg", public_from=LATER)
    detail = opened(page, stack, image)

    detail.get_by_role("button", name="Make it always public").click()
    expect(page.locator("#question")).to_contain_text("So far it is public only from Jul")
    page.locator("#question").get_by_role("button", name="Cancel").click()
    detail.get_by_label("Public from").press("Backspace")
    page.locator("#detail-close").click()
    expect(page.locator("#said")).to_contain_text("A time is incomplete.")

    row(page, "guarded.jpg").locator(".name").click()
    expect(detail.locator("#window-problem")).to_be_in_viewport()
    detail.get_by_role("button", name="Discard the times").click()
    expect(detail.locator("#window-times")).to_contain_text("from Jul")
    assert read(stack, image)["public_from"] == image["public_from"]


def test_the_upload_itself_has_the_window_that_was_chosen_before(page, stack):
    visit(page, stack.url)
    dialog = page.locator("#window-dialog")

    def uploaded(name):
        with page.expect_response(lambda each: each.request.method == "POST" and each.url.endswith("/images")) as sent:
            send(page, file(name))
        return sent.value.json()

    page.get_by_role("button", name="When new pictures are public").click()
    dialog.get_by_label("Only for a time").check()
    dialog.get_by_label("Start").fill("2090-07-01T13:30")
    assert_accessible(page)
    dialog.get_by_role("button", name="Save").click()
    expect(page.locator("#upload-window")).to_be_visible()
    visit(page, stack.url)
    expect(page.locator("#upload-window")).to_contain_text("New pictures are public from Jul 1, 2090")
    assert uploaded("launch.jpg")["public_from"].startswith("2090")

    page.locator("#change-upload-window").click()
    dialog.get_by_label("Never: private").check()
    dialog.get_by_role("button", name="Save").click()
    expect(page.locator("#upload-window")).to_contain_text("New pictures are private.")
    assert uploaded("payslip.jpg")["private"]


def choose_for_uploads(page, choice, start=None):
    dialog = page.locator("#window-dialog")
    page.get_by_role("button", name="When new pictures are public").click()
    dialog.get_by_label(choice).check()
    if start:
        dialog.get_by_label("Start").fill(start)
    dialog.get_by_role("button", name="Save").click()


def upload_response(page):
    return page.expect_response(lambda each: each.request.method == "POST" and each.url.endswith("/images"))


def test_a_past_choice_ends_no_embargo_of_the_picture_that_an_upload_replaces(page, stack):
    stored(stack, "launch.jpg", key="launch.jpg", public_from=LATER)
    visit(page, stack.url)
    choose_for_uploads(page, "Only for a time", "2020-01-01T00:00")

    send(page, file("launch.jpg"))
    with upload_response(page) as sent:
        page.get_by_role("dialog").get_by_role("button", name="Replace", exact=True).click()

    assert sent.value.json()["public_from"].startswith("2090")


def test_a_replacement_in_the_opened_picture_is_private_if_new_pictures_are(page, stack):
    image = stored(stack, "payslip.jpg")
    visit(page, stack.url)
    choose_for_uploads(page, "Never: private")
    opened(page, stack, image)

    with upload_response(page) as sent:
        page.set_input_files("#replacement", file("new.jpg"))
        page.locator("#question").get_by_role("button", name="Replace").click()

    assert sent.value.json()["private"]


def test_a_file_that_still_waits_follows_a_change_to_private(page, stack):
    visit(page, stack.url)
    checks = []
    page.route("**/api/v1/images?*sha256=*", lambda route: checks.append(route))
    with page.expect_request("**/api/v1/images?*sha256=*"):
        send(page, file("payslip.jpg"))
    choose_for_uploads(page, "Never: private")

    with upload_response(page) as sent:
        checks[0].continue_()

    assert sent.value.json()["private"]


def test_a_selection_gets_a_window_and_is_published_only_after_a_question(page, stack):
    images = [stored(stack, name, content=SMALL + name.encode()) for name in ("one.jpg", "two.jpg")]
    visit(page, stack.url)
    dialog = page.locator("#window-dialog")
    page.get_by_role("button", name="Select all").click()
    expect(page.locator("#selected")).to_have_text("2 selected")
    for width in (320, 360, 390, 768, 1024):
        page.set_viewport_size({"width": width, "height": 800})
        expect(page.locator("html")).to_have_js_property("clientWidth", width)
        expect(page.locator("#delete-selected")).to_be_in_viewport(ratio=1)
        assert page.locator("#selected").evaluate("(count) => count.scrollWidth <= count.clientWidth"), width

    page.locator("#window-selected").click()
    dialog.get_by_label("Only for a time").check()
    dialog.get_by_label("Start").fill("2090-07-01T13:30")
    dialog.get_by_role("button", name="Save").click()

    expect(page.locator("#said")).to_contain_text("2 pictures made public from Jul 1, 2090")
    assert [read(stack, image)["public_from"][:4] for image in images] == ["2090", "2090"]

    page.locator("#window-selected").click()
    dialog.get_by_label("Always").check()
    dialog.get_by_role("button", name="Save").click()
    expect(page.locator("#question")).to_contain_text("That makes 2 pictures public now")
    page.locator("#question").get_by_role("button", name="Change").click()
    expect(page.locator("#said")).to_have_text("2 pictures made public always.")
    assert [read(stack, image)["public_from"] for image in images] == [None, None]
