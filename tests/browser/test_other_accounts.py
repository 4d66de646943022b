"""An action takes the pictures that are shown, and an admin is asked before another account's pictures change."""

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import PHOTO, expect_done, file, send, visit
from tests.browser.interception import intercept
from tests.browser.library_view import choose, retag, type_folder
from tests.browser.services import run_in_thread

ADMIN = "admin-user"


def stored(stack, key, user="user", **form):
    headers = stack.as_user(user)
    name = key.rpartition("/")[2]
    sent = stack.upload(headers, PHOTO + f"{user}{key}".encode(), name, processing="resize:100", key=key, **form)
    return stack.final(headers, sent.json()["id"])


def trashed(stack, key, user="user"):
    image = stored(stack, key, user)
    stack.http.patch(image["links"]["self"], headers=stack.as_user(user), json={"trashed": True}).raise_for_status()
    return image


def now(stack, image):
    return stack.final(stack.as_user(ADMIN), image["id"])


def label(stack, user="user"):
    return f"{user} ({stack.account(user)[:8]})"


def visit_as_admin(page, stack, address=""):
    page.add_init_script(f"sessionStorage.setItem('user', '{ADMIN}')")
    visit(page, f"{stack.url}/{address}")


def names(page):
    return page.locator(".row .name")


def answer(page, stack, button):
    """Answers the question, which must name the account `user`."""
    question = page.locator("#question[open]")
    expect(question).to_contain_text(label(stack), timeout=10_000)
    question.get_by_role("button", name=button, exact=True).click()


def select_all(page, count):
    page.locator("#bar").get_by_role("button", name="Select all").click()
    expect(page.locator("#selected")).to_have_text(f"{count} selected")


def test_the_tree_and_a_folders_actions_keep_the_account(page, stack):
    theirs = stored(stack, "both/theirs.jpg")
    own = stored(stack, "both/own.jpg", ADMIN)
    stored(stack, "private/own.jpg", ADMIN)
    visit_as_admin(page, stack, f"?owner={theirs['owner']}")
    folders = page.locator("#folders a")
    expect(folders).to_have_text(["All pictures", "both"], timeout=10_000)

    folders.last.click()
    expect(page.locator("#path a")).to_have_text(["All pictures", "both"])
    choose(page, "Delete the folder")
    answer(page, stack, "Move to the trash")

    expect(folders).to_have_text(["All pictures"])
    assert [now(stack, image)["trashed"] for image in (theirs, own)] == [True, False]
    page.locator("#tags").get_by_role("button", name=label(stack), pressed=True).click()
    expect(folders).to_have_text(["All pictures", "both", "private"])


def test_the_trash_keeps_the_account_also_when_it_is_emptied(page, stack):
    theirs = trashed(stack, "theirs.jpg")
    trashed(stack, "own.jpg", ADMIN)
    visit_as_admin(page, stack, f"?owner={theirs['owner']}")

    page.locator("#open-trash").click()
    expect(names(page)).to_have_text(["theirs.jpg"], timeout=10_000)
    page.locator("#empty-trash").click()
    answer(page, stack, "Empty trash")

    expect(names(page)).to_have_count(0)
    page.locator("#tags").get_by_role("button", name=label(stack), pressed=True).click()
    expect(names(page)).to_have_text(["own.jpg"])


def test_the_account_dialog_takes_what_the_page_shows(page, stack):
    owner = stored(stack, "theirs.jpg")["owner"]
    stored(stack, "own.jpg", ADMIN)
    visit_as_admin(page, stack)

    for text in (owner[:8], label(stack), f"user ({owner})", owner, "User"):
        expect(names(page)).to_have_count(2)
        page.get_by_role("button", name="One account").click()
        page.get_by_label("Name or id of the account").fill(text)
        page.keyboard.press("Enter")
        expect(names(page)).to_have_text(["theirs.jpg"], timeout=10_000)
        page.locator("#tags").get_by_role("button", name=label(stack), pressed=True).click()


def test_deleting_a_folder_during_a_search_asks_with_the_count(page, stack):
    images = [stored(stack, f"shoes/{name}.jpg") for name in ("red", "blue", "green")]
    visit(page, f"{stack.url}/?folder=shoes&q=red")
    expect(names(page)).to_have_text(["red.jpg"])
    question = page.locator("#question[open]")

    choose(page, "Delete the folder")
    expect(question).to_contain_text("3 pictures", timeout=10_000)
    question.get_by_role("button", name="Cancel").click()
    assert not any(now(stack, image)["trashed"] for image in images)

    choose(page, "Delete the folder")
    question.get_by_role("button", name="Move to the trash").click()
    expect(page.locator("#undo-text")).to_have_text("3 pictures are in the trash.")


def test_another_accounts_folder_gets_one_question_during_a_search(page, stack):
    for name in ("red", "blue"):
        stored(stack, f"shoes/{name}.jpg")
    visit_as_admin(page, stack, "?folder=shoes&q=red")

    choose(page, "Delete the folder")
    expect(page.locator("#question[open]")).to_contain_text("search", timeout=10_000)
    answer(page, stack, "Move to the trash")

    expect(page.locator("#undo-text")).to_have_text("2 pictures are in the trash.")


def test_an_opened_picture_asks_until_the_admin_agrees(page, stack):
    image = stored(stack, "theirs.jpg", tag="red")
    visit_as_admin(page, stack, f"#{image['id']}")
    name = page.locator("#detail-filename")

    name.fill("mine.jpg")
    name.press("Enter")
    answer(page, stack, "Cancel")
    expect(name).to_have_value("theirs.jpg")
    page.get_by_label("Remove the tag red").click()
    answer(page, stack, "Cancel")
    page.locator("#window summary").click()
    page.get_by_label("Public until").fill("2099-01-01T00:00")
    page.get_by_role("button", name="Save the times").click()
    answer(page, stack, "Cancel")
    page.locator("#made summary").click()
    page.get_by_label("Make again: default").click()
    answer(page, stack, "Cancel")
    assert now(stack, image) == image

    name.fill("agreed.jpg")
    name.press("Enter")
    answer(page, stack, "Change it")
    page.get_by_label("Remove the tag red").click()
    expect(page.get_by_label("Remove the tag red")).to_have_count(0)
    assert now(stack, image)["filename"] == "agreed.jpg"


def test_a_draft_is_asked_about_after_its_picture_is_closed(page, stack):
    image = stored(stack, "theirs.jpg")
    visit_as_admin(page, stack, f"#{image['id']}")

    page.get_by_label("Alt text", exact=True).fill("A cat")
    page.keyboard.press("Escape")

    with page.expect_response(lambda response: response.request.method == "PATCH"):
        answer(page, stack, "Change it")
    assert now(stack, image)["metadata"] == {"alt": "A cat"}


def test_deleting_a_size_asks(page, stack):
    image = stored(stack, "theirs.jpg")
    size = f"{image['links']['self']}/renditions/small"
    stack.http.put(size, headers=stack.as_user(), json={"processing": "resize:50"}).raise_for_status()
    visit_as_admin(page, stack, f"#{image['id']}")
    page.locator("#made summary").click()
    deleter = page.get_by_label("Delete the size small")

    deleter.click()
    answer(page, stack, "Cancel")
    assert "small" in now(stack, image)["renditions"]

    deleter.click()
    answer(page, stack, "Delete the size")
    expect(deleter).to_have_count(0)


def test_tagging_and_moving_many_ask(page, stack):
    images = [stored(stack, f"old/{user}.jpg", user, tag="red") for user in ("user", "other")]
    visit_as_admin(page, stack)
    select_all(page, 2)

    retag(page, "red", "Remove")
    expect(page.locator("#question[open]")).to_contain_text(f"1 picture of {label(stack, 'other')}", timeout=10_000)
    assert_accessible(page)
    answer(page, stack, "Cancel")
    page.locator("#move-selected").click()
    type_folder(page, "new")
    answer(page, stack, "Cancel")
    assert [now(stack, image) for image in images] == images

    retag(page, "red", "Remove")
    answer(page, stack, "Remove")
    expect(page.locator("#said")).to_have_text("2 pictures untagged.")


def test_renaming_a_folder_asks(page, stack):
    image = stored(stack, "old/theirs.jpg")
    visit_as_admin(page, stack, "?folder=old")

    choose(page, "Rename or move")
    type_folder(page, "new")
    answer(page, stack, "Move")

    expect(page.locator("#path a")).to_have_text(["All pictures", "new"])
    assert now(stack, image)["key"] == "new/theirs.jpg"


@pytest.mark.parametrize("button", ["#restore-selected", "#purge-selected"])
def test_the_trashs_actions_name_the_account(page, stack, button):
    image = trashed(stack, "theirs.jpg")
    visit_as_admin(page, stack, "?view=trash")
    select_all(page, 1)

    page.locator(button).click()

    answer(page, stack, "Cancel")
    assert now(stack, image)["trashed"]


def test_a_takedown_and_its_lifting_name_the_account(page, stack):
    image = stored(stack, "taken-down.jpg")
    visit_as_admin(page, stack, f"#{image['id']}")

    page.locator("#detail-takedown").click()
    dialog = page.locator("#takedown-dialog")
    expect(dialog).to_contain_text(label(stack), timeout=10_000)
    dialog.get_by_role("button", name="Take down").click()
    page.locator("#taken-dialog").get_by_role("button", name="Done").click()

    page.locator("#bin").get_by_role("button", name="Hidden files").click()
    page.get_by_label("Lift: taken-down.jpg").click()
    answer(page, stack, "Lift")
    expect(page.locator("#hidden-status")).to_contain_text("is allowed again")


def test_trying_again_asks_in_the_list_and_in_the_opened_picture(page, stack):
    image = stored(stack, "theirs.jpg")
    # Such a failure is hard to bring about.
    failed = image | {"status": "failed", "error": {"code": "attempts-exhausted", "detail": "Every worker died."}}
    intercept(page, "**/api/v1/images?*", lambda route: route.fulfill(json={"items": [failed], "next_cursor": None}))
    intercept(page, f"**/api/v1/images/{image['id']}", lambda route: route.fulfill(json=failed))
    retries = []
    page.on("request", lambda request: request.url.endswith("/retry") and retries.append(request))
    visit_as_admin(page, stack)

    page.locator(".row").get_by_role("button", name="Try again").click()
    answer(page, stack, "Cancel")
    names(page).click()
    page.locator("#detail").get_by_role("button", name="Try again").click()
    answer(page, stack, "Cancel")

    assert retries == []


def test_an_upload_under_another_account_asks_and_shows_where_it_is_stored(page, stack):
    theirs = stored(stack, "shoes/theirs.jpg")
    visit_as_admin(page, stack, f"?folder=shoes&owner={theirs['owner']}")

    send(page, file("refused.jpg"))
    answer(page, stack, "Cancel")
    send(page, file("own.jpg"))
    answer(page, stack, "Add to my account")

    expect_done(page, "own.jpg")
    expect(names(page)).to_have_text(["own.jpg"])
    expect(page.locator("#account-chip")).to_contain_text(label(stack, ADMIN))


def test_a_mistyped_account_isnt_shown_as_an_empty_one(page, stack):
    visit_as_admin(page, stack)

    page.get_by_role("button", name="One account").click()
    page.get_by_label("Name or id of the account").fill("usre")
    page.keyboard.press("Enter")

    expect(page.locator("#list-problem")).to_contain_text("There is no account “usre”.")
    expect(page.locator("#empty")).to_be_hidden()


def test_the_account_of_an_api_key_is_offered(page, stack):
    key = run_in_thread("keys", "add", "catalogue", "--data", str(stack.folder / "data")).stdout.strip()
    headers = {"Authorization": f"Bearer {key}"}
    owner = stack.final(headers, stack.upload(headers, PHOTO, "by-key.jpg", processing="none").json()["id"])["owner"]
    stored(stack, "theirs.jpg")
    visit_as_admin(page, stack)
    offers = page.locator("#found-accounts button")

    page.get_by_role("button", name="One account").click()
    expect(offers).to_have_count(2)
    page.get_by_label("Name or id of the account").fill(owner[:-2])
    expect(offers).to_have_text([owner])
    offers.click()

    expect(names(page)).to_have_text(["by-key.jpg"])


def test_an_empty_folder_stays_in_its_account(page, stack):
    theirs = stored(stack, "shoes/theirs.jpg")
    visit_as_admin(page, stack)
    folders = page.locator("#folders a")
    page.locator("#new-folder").click()
    page.keyboard.type("drafts\n")
    expect(folders).to_have_text(["All pictures", "drafts", "shoes"])

    page.get_by_role("button", name="One account").click()
    page.get_by_label("Name or id of the account").fill(theirs["owner"])
    page.keyboard.press("Enter")
    expect(folders).to_have_text(["All pictures", "shoes"])

    page.locator("#account-chip").click()
    expect(folders).to_have_text(["All pictures", "drafts", "shoes"])


def test_a_phone_shows_the_chosen_account_and_tag_before_many_folders(page, stack):
    owner, *_ = [stored(stack, f"a long name {number}/a.jpg", tag="red")["owner"] for number in range(3)]
    page.set_viewport_size({"width": 390, "height": 800})
    visit_as_admin(page, stack, f"?owner={owner}")
    expect(page.locator("#folders a")).to_have_count(4)
    tag = page.locator("#tags").get_by_role("button", name="red")
    expect(page.locator("#account-chip")).to_be_in_viewport(ratio=0.99)

    tag.click()

    expect(tag).to_have_attribute("aria-pressed", "true")
    for chip in (tag, page.locator("#account-chip")):
        expect(chip).to_be_in_viewport(ratio=0.99)
