"""Pictures and folders move, and a name that is taken never costs a picture."""

import re
import zipfile

from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import PHOTO, file, row, send, visit
from tests.browser.interception import intercept
from tests.browser.library_view import choose, keys_below, type_folder

ODD = "<b>Été #1 100%"


def stored(stack, key, name=None, user="user"):
    headers = stack.as_user(user)
    name = name or key.rpartition("/")[2]
    sent = stack.upload(
        headers, PHOTO + f"{key}{name}".encode(), name, processing="none", **({"key": key} if key else {})
    )
    return stack.final(headers, sent.json()["id"])


def now(stack, image, user="user"):
    found = stack.final(stack.as_user(user), image["id"])
    return found["key"], found["filename"]


def test_an_upload_asks_only_about_a_tile_with_its_name(page, stack):
    poster = stored(stack, "bugs/LadyBird.jpg")
    visit(page, f"{stack.url}/?folder=bugs#{poster['id']}")
    page.get_by_label("Name", exact=True).fill("Poster")
    page.keyboard.press("Enter")
    expect(page.get_by_text("Its path stays bugs/LadyBird.jpg")).to_be_visible()
    page.keyboard.press("Escape")
    names = page.locator(".row .name")
    report = page.get_by_role("region", name="Uploads")
    dialog = page.get_by_role("dialog")

    send(page, file("LadyBird.jpg", PHOTO + b"second"))
    expect(report).to_contain_text("1 picture added")
    expect(names).to_have_text(["LadyBird.jpg", "Poster"])

    send(page, file("LadyBird.jpg", PHOTO + b"third"))
    dialog.get_by_role("button", name="Replace").click()
    expect(report).to_contain_text("1 picture replaced")
    assert keys_below(stack, "bugs/") == ["LadyBird-2.jpg", "LadyBird.jpg"]

    send(page, file("Poster", PHOTO + b"fourth"))
    expect(dialog).to_contain_text("“Poster” exists already in bugs")
    expect(dialog.locator(".main")).to_have_text("Keep both")
    page.keyboard.press("Enter")
    expect(report).to_contain_text("1 picture added")
    expect(names).to_have_text(["Poster-2", "LadyBird.jpg", "Poster"])
    assert now(stack, poster) == ("bugs/LadyBird.jpg", "Poster")


def test_pictures_move_by_dragging_and_by_the_dialog(page, stack):
    there, pan, _ = (stored(stack, f"drag/{key}") for key in ("sale/pan.jpg", "pan.jpg", "wok.jpg"))
    loose = stored(stack, "", "loose.jpg")
    visit(page, f"{stack.url}/?folder=drag")
    report = page.get_by_role("region", name="Moving")
    folders = page.get_by_role("navigation", name="Folders")

    page.get_by_label("Select wok.jpg").check()
    page.locator(f".pick[value='{pan['id']}']").check()
    row(page, "wok.jpg").drag_to(folders.get_by_role("link", name="sale"))
    expect(report).to_contain_text("2 pictures moved to sale")
    expect(report.get_by_role("listitem")).to_have_text([re.compile("pan.jpg.*pan-2.jpg")])
    expect(page.get_by_role("region", name="Uploads")).to_be_hidden()
    assert [now(stack, there), now(stack, pan)] == [
        ("drag/sale/pan.jpg", "pan.jpg"),
        ("drag/sale/pan-2.jpg", "pan-2.jpg"),
    ]
    report.get_by_role("button", name="Undo").click()
    expect(report).to_contain_text("2 pictures moved back")
    assert now(stack, pan) == ("drag/pan.jpg", "pan.jpg")

    row(page, "wok.jpg").drag_to(page.locator("#path a").first)
    expect(row(page, "wok.jpg")).to_have_count(0)

    page.locator(f".pick[value='{pan['id']}']").check()
    page.get_by_role("region", name="Selection", exact=True).get_by_role("button", name="Move").click()
    dialog = page.get_by_role("dialog", name="Move")
    expect(dialog).to_contain_text("Links under /i/ keep working")
    type_folder(page, "drag/../up")
    expect(dialog.get_by_role("alert")).to_contain_text("“..”")
    assert_accessible(page)
    type_folder(page, f" /drag/ {ODD} //")
    expect(report).to_contain_text(f"moved to {ODD}")
    assert now(stack, pan) == (f"drag/{ODD}/pan.jpg", "pan.jpg")

    page.goto(f"{stack.url}/#{loose['id']}")
    page.get_by_role("button", name="Move to").click()
    for name in ("drag", ODD):
        dialog.get_by_role("button", name=name, exact=True).press("Enter")
    dialog.get_by_role("button", name="Move", exact=True).press("Enter")
    expect(page.locator("#detail-folder")).to_have_text(f"drag/{ODD}")
    assert now(stack, loose) == (f"drag/{ODD}/loose.jpg", "loose.jpg")


def test_a_folder_is_renamed_despite_refusals_then_downloaded_and_deleted(page, stack):
    images = [stored(stack, f"tree/old/{key}") for key in ("a.jpg", "b.jpg", "deep/c.jpg")]
    visit(page, f"{stack.url}/?folder=tree/old")
    report = page.get_by_role("region", name="Moving")
    dialog = page.get_by_role("dialog")
    limited = {"status": 429, "headers": {"Retry-After": "0"}, "json": {"detail": "Too many."}}
    intercept(page, f"**/images/{images[0]['id']}*", lambda route: route.fulfill(**limited), times=1)
    intercept(
        page,
        f"**/images/{images[1]['id']}*",
        lambda route: route.fulfill(status=422, json={"detail": "Not this one."}),
        times=1,
    )

    choose(page, "Rename or move")
    type_folder(page, "tree/old/deep")
    expect(dialog.get_by_role("alert")).to_contain_text("into itself")
    type_folder(page, "tree/new")
    expect(report).to_contain_text("2 of 3 moved")
    expect(report.get_by_role("listitem")).to_have_text(["tree/old/b.jpgNot this one."])

    choose(page, "Rename or move")
    type_folder(page, "tree/new")
    dialog.get_by_role("button", name="Merge").click()
    expect(page.locator("#path a")).to_have_text(["All pictures", "tree", "new"])
    expect(page.locator("#folders").get_by_role("link", name="old", exact=True)).to_have_count(0)
    assert keys_below(stack, "tree/") == ["new/a.jpg", "new/b.jpg", "new/deep/c.jpg"]

    with page.expect_download() as download:
        choose(page, "Download the folder")
    with zipfile.ZipFile(download.value.path()) as archive:
        assert len(archive.namelist()) == 3
    choose(page, "Delete the folder")
    expect(page.locator("#path a")).to_have_text(["All pictures", "tree"])
    assert keys_below(stack, "tree/") == []
    assert stack.final(stack.as_user(), images[0]["id"])["trashed"]


def test_an_admin_renames_the_folder_of_one_owner(page, stack):
    users = stored(stack, "both/a.jpg")
    admins = stored(stack, "both/a.jpg", user="admin-user")
    page.add_init_script("sessionStorage.setItem('user', 'admin-user')")
    visit(page, f"{stack.url}/?folder=both")
    expect(row(page, "a.jpg")).to_have_count(2)

    choose(page, "Rename or move")
    page.get_by_label("Owner").select_option(users["owner"])
    page.get_by_role("button", name="Continue").click()
    type_folder(page, "theirs")
    page.locator("#question").get_by_role("button", name="Move").click()

    expect(page.get_by_role("region", name="Moving")).to_contain_text("moved to theirs")
    assert [now(stack, users)[0], now(stack, admins, "admin-user")[0]] == ["theirs/a.jpg", "both/a.jpg"]


def test_a_sources_copy_stays_and_the_menu_fits_a_phone(page, stack):
    image = stored(stack, "copies/a.jpg")
    intercept(
        page,
        "**/images?*",
        lambda route: route.fulfill(json={"items": [image | {"is_copy": True}], "next_cursor": None}),
    )
    page.set_viewport_size({"width": 360, "height": 700})
    visit(page, f"{stack.url}/?folder=copies")

    page.get_by_role("button", name="This folder").click()
    expect(page.locator("#folder-menu")).to_be_in_viewport(ratio=1)
    page.get_by_role("button", name="Rename or move").click()
    expect(page.get_by_role("dialog")).to_be_in_viewport(ratio=1)
    type_folder(page, "elsewhere")
    page.get_by_role("button", name="Merge").click()

    expect(page.get_by_role("region", name="Moving")).to_contain_text(
        "It is a source's copy. Move the file at its origin."
    )
    assert now(stack, image)[0] == "copies/a.jpg"
