"""The page shows what files say about themselves, and finds, sorts and filters by that."""

from html import escape

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import visit
from tests.browser.detail_view import MARKUP, opened, read, stored
from tests.support.files.credited_files import saved, xmp
from tests.support.polling import wait_until


def photo(stack, name, *, taken="", caption="", by="", credit="", keywords=(), **form):
    items = "".join(f"<r:li>{escape(each)}</r:li>" for each in keywords)
    fields = f"<d:description>{escape(caption)}</d:description><d:creator>{escape(by)}</d:creator>"
    date = f'xmlns:p="http://ns.adobe.com/photoshop/1.0/" p:DateCreated="{taken}" p:Credit="{credit}"'
    content = saved("JPEG", xmp=xmp(f"{fields}<d:subject><r:Bag>{items}</r:Bag></d:subject>", date))
    return stored(stack, name, content=content, **form)


def names(page):
    return page.locator(".row .name")


def test_a_keyword_a_name_and_the_day_become_searches_and_markup_stays_text(page, stack):
    facts = {"taken": "2024-05-31T23:30:00-07:00", "by": "Ann Lee", "keywords": ("harbour", MARKUP)}
    image = photo(stack, "boat.jpg", caption=MARKUP, key="sea/boat.jpg", **facts)
    photo(stack, "crane.jpg", keywords=("harbour",), taken="2024-06-01T06:30:00+00:00")
    photo(stack, "hill.jpg", by="Ann Lee")
    photo(stack, "tree.jpg", by="Lee Annan")
    section = opened(page, stack, image).locator("#embedded")

    expect(section.locator("dd")).to_have_text(
        [MARKUP, "Ann Lee", "May 31, 2024, 23:30 (UTC-07:00)", f"harbour{MARKUP}"]
    )
    expect(section.locator("img")).to_have_count(0)
    assert_accessible(page)

    for clicked, found in (
        ("harbour", ["crane.jpg", "boat.jpg"]),
        ("Ann Lee", ["hill.jpg", "boat.jpg"]),
        ("May 31", ["boat.jpg"]),
    ):
        section.get_by_role("button", name=clicked).click()
        expect(page.locator("#detail")).to_be_hidden()
        expect(names(page)).to_have_text(found)
        names(page).filter(has_text="boat.jpg").click()


def test_a_click_lists_only_the_photos_with_that_fact_until_its_filter_is_removed(page, stack):
    photo(stack, "boat.jpg", by="Bo Ek; Ann Lee", credit="AP", keywords=("R&D #1",))
    photo(stack, "crane.jpg", by="ann lee", credit="ap", keywords=("r&d #1",))
    photo(stack, "japan.jpg", caption="Ann Lee in Japan, R&D #1", by="Ann Leeds", keywords=("AP",))
    visit(page, stack.url)

    for label, text in (("Keyword", "R&D #1"), ("By", "Ann Lee"), ("Credit", "AP")):
        names(page).filter(has_text="boat.jpg").click()
        page.locator("#embedded").get_by_role("button", name=text, exact=True).click()
        expect(page.get_by_role("button", name=f"{label}: {text}", pressed=True)).to_be_visible()
        expect(names(page)).to_have_text(["crane.jpg", "boat.jpg"])

    visit(page, page.url)
    expect(names(page)).to_have_text(["crane.jpg", "boat.jpg"])
    photo(stack, "other.jpg", credit="APA")
    photo(stack, "later.jpg", credit="AP")
    expect(names(page)).to_have_text(["later.jpg", "crane.jpg", "boat.jpg"])
    assert_accessible(page)

    page.get_by_role("button", name="Credit: AP").click()
    expect(names(page)).to_have_count(5)
    assert "credit" not in page.url


def test_an_opened_picture_shows_its_headline_place_position_and_camera(page, stack):
    image = photo(stack, "boat.jpg")
    position = {"latitude": -33.8568, "longitude": 0}
    facts = {"headline": MARKUP, "place": "Bergen, Norway", "position": position, "camera": "Canon EOS R5"}

    def with_facts(route):
        response = route.fetch()
        route.fulfill(response=response, json=response.json() | {"embedded": facts})

    page.route(f"**/api/v1/images/{image['id']}", with_facts)
    section = opened(page, stack, image).locator("#embedded")

    expect(section.locator("dt")).to_have_text(["Headline", "Place", "Position", "Camera"])
    expect(section.locator("dd")).to_have_text([MARKUP, "Bergen, Norway", "33.85680° S, 0.00000° E", "Canon EOS R5"])
    expect(section.locator("img, a")).to_have_count(0)


def test_the_caption_becomes_the_alt_text_only_when_asked(page, stack):
    image = photo(stack, "boat.jpg", caption="A boat\nat dawn")
    offer = opened(page, stack, image).get_by_role("button", name="Use the file's caption")
    expect(offer).to_be_visible()
    expect(page.get_by_label("Alt text", exact=True)).to_have_value("")
    assert read(stack, image)["metadata"] == {}

    offer.click()

    wait_until(lambda: read(stack, image)["metadata"] == {"alt": "A boat at dawn"}, "the alt text", 30)
    expect(offer).to_be_hidden()


def test_photos_are_sorted_and_filtered_by_the_day_taken(page, stack):
    days = {"may-end": "2024-05-31T23:30:00", "undated": "", "june": "2024-06-01", "may-start": "2024-05-01T00:00:00"}
    for name, taken in days.items():
        photo(stack, f"{name}.jpg", taken=taken)
    page.set_viewport_size({"width": 320, "height": 660})
    visit(page, stack.url)

    page.get_by_label("Order").select_option("By date taken")
    expect(names(page)).to_have_text(["june.jpg", "may-end.jpg", "may-start.jpg", "undated.jpg"])
    expect(page.locator(".row .facts")).to_contain_text(["Taken Jun 1, 2024", "Taken May 31, 2024, 23:30", "No date"])
    page.get_by_role("button", name="Date taken").click()
    page.get_by_label("Month").fill("2024-05")
    assert_accessible(page)
    page.get_by_role("dialog").get_by_role("button", name="List").click()
    expect(names(page)).to_have_text(["may-end.jpg", "may-start.jpg"])
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")

    visit(page, page.url)
    photo(stack, "april.jpg", taken="2024-04-30T12:00:00")
    photo(stack, "may-middle.jpg", taken="2024-05-15T12:00:00")
    expect(names(page)).to_have_text(["may-end.jpg", "may-middle.jpg", "may-start.jpg"])
    page.get_by_role("button", name="May 2024").click()
    expect(names(page)).to_have_count(6)


def test_the_workers_view_has_each_sources_cached_bytes(page, shop):
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")

    page.goto(f"{shop.url}/?view=workers")

    expect(page.locator("#source-list [data-name=signed]")).to_contain_text("0 bytes of 10 GB cached")
