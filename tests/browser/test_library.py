"""The page as a library: folders, many files at once, search, tags and a selection."""

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import CUT_OFF, PHOTO, expect_done, file, row, send
from tests.browser.interception import intercept
from tests.browser.library_view import keys_below, retag, stored

MARKUP = '<img src=x onerror="alert(1)">&amp;'


def test_a_folder_is_uploaded_with_a_report(page, stack, tmp_path):
    contents = {
        "pans/large.jpg": PHOTO + bytes(11 * 2**20),
        "pans/wok.jpg": PHOTO + b"wok",
        "sale/wok.jpg": PHOTO + b"wok",
        "damaged.jpg": CUT_OFF + b"!",
        "huge.jpg": bytes(50 * 2**20 + 1),
        "Thumbs.db": b"no",
        ".cache/hidden.jpg": PHOTO,
        "#snapshot/monday/wok.jpg": PHOTO,
        "My.photoslibrary/resources/preview.jpg": PHOTO,
    }
    for path, content in contents.items():
        (tmp_path / "kitchen" / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "kitchen" / path).write_bytes(content)
    page.goto(stack.url)
    page.get_by_role("button", name="New folder").click()
    page.get_by_label("Name of the folder").fill(" <b>shop & co#1 / ")
    page.keyboard.press("Enter")
    expect(page.get_by_text("This folder is empty")).to_be_visible()

    page.set_input_files("#folder-files", tmp_path / "kitchen")

    report = page.get_by_role("region", name="Uploads")
    top = "<b>shop & co#1/kitchen/"
    expect(report).to_contain_text("2 pictures added")
    expect(report.get_by_role("listitem")).to_contain_text(
        [
            f"{top}damaged.jpgThe file is damaged",
            "huge.jpgThis file is larger than 50 MB",
            f"You have it already, as {top}pans/wok.jpg",
        ]
    )
    assert keys_below(stack, top) == ["damaged.jpg", "pans/large.jpg", "pans/wok.jpg"]
    report.get_by_role("button", name="Add anyway").click()
    expect(report).to_contain_text("3 pictures added")
    report.get_by_label("Close").click()

    # The address has the folder.
    names = page.locator(".row .name")
    folders = page.get_by_role("navigation", name="Folders")
    for name in ("kitchen", "sale"):
        folders.get_by_role("link", name=name, exact=True).click()
    page.reload()
    expect(page.locator("#path a")).to_have_text(["All pictures", "<b>shop & co#1", "kitchen", "sale"])
    expect(names).to_have_text(["wok.jpg"])
    page.go_back()
    expect(names).to_have_count(4)


def test_a_name_that_is_taken_is_replaced_kept_or_skipped(page, stack):
    old = [stored(stack, f"taken-{name}.jpg", key=f"taken/taken-{name}.jpg") for name in "abcd"]
    page.goto(f"{stack.url}/?folder=taken")
    names = page.locator(".row .name")
    report = page.get_by_role("region", name="Uploads")
    expect(names).to_have_count(4)

    send(page, *(file(f"taken-{name}.jpg") for name in "abcd"))
    for name, response in (("a", "Skip"), ("b", "Keep both"), ("c", "Replace")):
        expect(page.get_by_role("dialog")).to_contain_text(f"“taken-{name}.jpg” exists already in taken")
        page.get_by_label("Do the same for all").set_checked(name == "c")
        page.get_by_role("dialog").get_by_role("button", name=response).click()
        if response == "Keep both":
            # The next files could overtake it, and their order counts below.
            expect_done(page, "taken-b-2.jpg")

    expect(report).to_contain_text("1 picture added, 2 pictures replaced")
    report.get_by_label("Close").click()
    expect(names).to_have_text([f"taken-{name}.jpg" for name in ("b-2", "d", "c", "b", "a")])
    expect(page.get_by_role("link", name="taken-c.jpg")).not_to_have_attribute("href", f"#{old[2]['id']}")

    # Pasted pictures all have one name.
    paste = """async () => {
        const clipboardData = new DataTransfer()
        const canvas = new OffscreenCanvas(9, 9)
        canvas.getContext("2d")
        for (const end of "ab") clipboardData.items.add(new File([await canvas.convertToBlob(), end], "image.png"))
        dispatchEvent(new ClipboardEvent("paste", { clipboardData }))
    }"""
    page.evaluate(paste)
    expect(report).to_contain_text("2 pictures added")
    assert sum(key.startswith("pasted-") for key in keys_below(stack, "taken/")) == 2

    # Those that were replaced are listed apart, also if the search doesn't find their successors.
    successor = page.get_by_role("link", name="taken-c.jpg").get_attribute("href")[1:]
    renamed = {"filename": "renamed.jpg", "key": "taken/renamed.jpg"}
    stack.http.patch(f"/api/v1/images/{successor}", headers=stack.as_user(), json=renamed)
    page.goto(stack.url)
    page.get_by_role("searchbox").fill("taken-")
    page.get_by_label("Order").select_option("Oldest first")
    expect(names).to_have_text([f"taken-{name}.jpg" for name in ("a", "b", "b-2", "d")])
    page.get_by_role("button", name="Earlier versions").click()
    expect(names).to_have_text(["taken-c.jpg", "taken-d.jpg"])

    # One whose successor is deleted goes to the trash. Out of that, it stays apart, and can be restored.
    stack.http.delete(f"/api/v1/images/{successor}", headers=stack.as_user())
    earlier = f"/api/v1/images/{old[2]['id']}"
    assert stack.http.get(earlier, headers=stack.as_user()).json()["trashed"]
    stack.http.patch(earlier, headers=stack.as_user(), json={"trashed": False})
    page.goto(stack.url)
    page.get_by_role("searchbox").fill("taken-")
    expect(names).to_have_text([f"taken-{name}.jpg" for name in ("a", "b", "b-2", "d")])
    page.get_by_role("button", name="Earlier versions").click()
    expect(names).to_have_text(["taken-c.jpg", "taken-d.jpg"])
    names.first.click()
    page.get_by_role("button", name="Restore this version").click()
    expect(page.get_by_text("taken-c.jpg is restored.")).to_be_visible()
    restored = stack.http.get("/api/v1/images?key=taken/renamed.jpg", headers=stack.as_user()).json()["items"]
    assert [image["id"] for image in restored] == [old[2]["id"]]


def test_the_search_finds_an_id_without_dashes(page, stack):
    wanted = stored(stack, "wanted.jpg")
    stored(stack, "other.jpg")
    page.goto(stack.url)
    expect_done(page, "other.jpg")
    page.get_by_role("searchbox").fill(wanted["id"].replace("-", ""))
    expect(page.locator(".row .name")).to_have_text(["wanted.jpg"])


def test_one_search_finds_names_tags_and_keys_and_all_are_selected(page, stack):
    user = stack.as_user()
    # Several pages, and some have the word more than once.
    ways = [
        ("a-Teapot.jpg", "", ""),
        ("b.jpg", "teapot", ""),
        ("c.jpg", "", "teapot/"),
        ("d-teapot.jpg", "teapot", "teapot/"),
    ]
    for number in range(48):
        name, tag, folder = ways[number % 4]
        stack.upload(user, PHOTO, name, processing="none", key=f"{folder}{number}", **({"tag": tag} if tag else {}))
    other = stored(stack, "kettle.jpg")
    intercept(page, "**/links", lambda route: route.abort())
    intercept(
        page, "**/images?*", lambda route: route.continue_(url=route.request.url.replace("limit=100", "limit=10"))
    )
    # The page reads only what is near the window, so a small one needs fewer pictures.
    page.set_viewport_size({"width": 800, "height": 600})
    page.goto(stack.url)
    expect_done(page, "kettle.jpg")
    page.get_by_role("searchbox").fill("teapot")
    expect(page.locator(".row .name").first).to_have_text("d-teapot.jpg")
    assert page.locator(".row .name").all_text_contents()[:8] == [name for name, _, _ in ways[::-1]] * 2
    assert page.locator(".row").count() < 48

    page.locator("#bar").get_by_role("button", name="Select all").click()
    selection = page.get_by_role("region", name="Selection", exact=True)
    expect(selection).to_contain_text("48 selected")
    refused = page.locator(".pick").first.get_attribute("value")
    intercept(page, f"**/images/{refused}*", lambda route: route.fulfill(status=403, json={"detail": "Not this one."}))
    selection.get_by_role("button", name="Delete").click()

    report = page.get_by_role("region", name="Work on the selection")
    expect(report).to_contain_text("47 of 48 moved to the trash", timeout=120_000)
    expect(report.get_by_role("listitem")).to_have_text(["teapot/47Not this one."])
    expect(selection).to_contain_text("1 selected")
    assert keys_below(stack, "teapot/") == ["47"]
    assert stack.http.get(other["links"]["self"], headers=user).status_code == 200


def test_a_tile_keeps_the_focus_in_view_and_has_a_link_without_a_rendition(page, stack):
    image = stored(stack, "focused.jpg", "none")
    stack.http.patch(image["links"]["self"], headers=stack.as_user(), json={"focus": [0.7, 0.1]})
    page.goto(stack.url)

    picture = row(page, "focused.jpg").locator("img")
    expect(picture).to_have_js_property("naturalWidth", 400)
    expect(picture).to_have_css("object-position", "90% 50%")
    page.get_by_label("Copy link: focused.jpg").click()
    expect(page.get_by_text("Link copied.")).to_be_visible()
    assert stack.http.get(page.evaluate("navigator.clipboard.readText()")).status_code == 200


def test_several_are_tagged_found_copied_and_deleted(page, stack):
    images = [stored(stack, f"several-{number}.jpg") for number in range(4)]
    page.goto(stack.url)
    selection = page.get_by_role("region", name="Selection", exact=True)
    page.get_by_label("Select several-3.jpg").check()
    page.get_by_label("Select several-1.jpg").click(modifiers=["Shift"])
    expect(selection).to_contain_text("3 selected")
    # The page doesn't know of this tag, and must not remove it.
    stack.http.patch(images[1]["links"]["self"], headers=stack.as_user(), json={"tags": ["meanwhile"]})

    retag(page, " Shoes & <B> ", "Add")
    page.get_by_role("button", name="shoes & <b> 3").click()

    expect(page.locator(".row")).to_have_count(3)
    assert sorted(stack.final(stack.as_user(), images[1]["id"])["tags"]) == ["meanwhile", "shoes & <b>"]
    page.get_by_role("button", name="List", exact=True).click()
    assert len({each.bounding_box()["x"] for each in page.locator(".row").all()}) == 1
    assert_accessible(page)
    selection.get_by_role("button", name="Copy links").click()
    expect(page.get_by_text("3 links copied.")).to_be_visible()
    links = page.evaluate("navigator.clipboard.readText()").split()
    assert [
        (image["id"] in link, link.endswith("/format:auto")) for image, link in zip(images[:0:-1], links, strict=True)
    ] == [(True, True)] * 3

    page.get_by_label("Select several-3.jpg").uncheck()
    selection.get_by_role("button", name="Delete").click()
    expect(page.get_by_text("2 pictures are in the trash.")).to_be_visible()
    page.get_by_label("Select several-3.jpg").check()
    retag(page, "SHOES & <b>", "Remove")
    expect(page.get_by_text("No picture matches.")).to_be_visible()
    expect(selection).to_be_hidden()
    assert [stack.final(stack.as_user(), each["id"])["trashed"] for each in images] == [False, True, True, False]


def test_the_page_compares_names_and_tags_as_the_service_does(page, stack):
    stored(stack, "ΡΟΔΟΣ.jpg", tag="İzmir")
    page.goto(stack.url)
    page.get_by_role("searchbox").fill("ροδος")
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpg"])
    stored(stack, "ΡΟΔΟΣ.jpeg", tag="izmir")
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpeg", "ΡΟΔΟΣ.jpg"])

    page.get_by_role("button", name="izmir", exact=True).click()
    page.get_by_label("Select ΡΟΔΟΣ.jpg").check()
    retag(page, "izmir", "Remove")
    expect(page.locator(".row .name")).to_have_text(["ΡΟΔΟΣ.jpeg"])
