"""The page as a library: tags, a selection, next and previous, and sizes without the grammar."""

from playwright.sync_api import expect

from tests.browser.test_looks import assert_accessible
from tests.support.pictures import photo_jpeg

SMALL = photo_jpeg(400, 200)
MARKUP = '<img src=x onerror="alert(1)">&amp;'


def stored(stack, name, processing="resize:100", **form):
    user = stack.as_user()
    return stack.final(user, stack.upload(user, SMALL, name, processing=processing, **form).json()["id"])


def test_several_are_tagged_found_copied_and_deleted(page, stack):
    images = [stored(stack, f"several-{number}.jpg") for number in range(4)]
    page.goto(stack.url)
    selection = page.get_by_role("region", name="Selection")
    page.get_by_label("Select several-3.jpg").check()
    page.get_by_label("Select several-1.jpg").click(modifiers=["Shift"])
    expect(selection).to_contain_text("3 selected")
    # The page doesn't know of this tag, and must not remove it.
    stack.http.patch(images[1]["links"]["self"], headers=stack.as_user(), json={"tags": ["meanwhile"]})

    selection.get_by_label("Tag").fill(" Shoes & <B> ")
    selection.get_by_label("Tag").press("Enter")
    page.get_by_role("button", name="shoes & <b> 3").click()

    expect(page.locator(".row")).to_have_count(3)
    assert sorted(stack.final(stack.as_user(), images[1]["id"])["tags"]) == ["meanwhile", "shoes & <b>"]
    page.get_by_role("button", name="List", exact=True).click()
    assert len({each.bounding_box()["x"] for each in page.locator(".row").all()}) == 1
    assert_accessible(page)
    selection.get_by_role("button", name="Copy links").click()
    expect(page.get_by_text("3 links copied.")).to_be_visible()
    assert page.evaluate("navigator.clipboard.readText()").split() == [image["result"]["url"] for image in images[:0:-1]]

    page.get_by_label("Select several-3.jpg").uncheck()
    selection.get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(page.get_by_text("2 pictures deleted.")).to_be_visible()
    page.get_by_label("Select several-3.jpg").check()
    selection.get_by_label("Tag").fill("SHOES & <b>")
    selection.get_by_role("button", name="Untag").click()
    expect(page.get_by_text("No picture matches.")).to_be_visible()
    expect(selection).to_be_hidden()
    assert [stack.http.get(each["links"]["self"], headers=stack.as_user()).status_code for each in images] == [200, 404, 404, 200]


def test_the_page_compares_names_and_tags_as_the_service_does(page, stack):
    stored(stack, "ΡΟΔΟΣ.jpg", tag="İzmir")
    page.goto(stack.url)
    page.get_by_label("Search by name").fill("ροδος")
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpg"])
    stored(stack, "ΡΟΔΟΣ.jpeg", tag="izmir")
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpeg", "ΡΟΔΟΣ.jpg"])

    page.get_by_role("button", name="izmir 1", exact=True).click()
    page.get_by_label("Select ΡΟΔΟΣ.jpg").check()
    selection = page.get_by_role("region", name="Selection")
    selection.get_by_label("Tag").fill("izmir")
    selection.get_by_role("button", name="Untag").click()
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpeg"])
