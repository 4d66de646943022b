"""The guide's snippets for upload widgets, as they stand there, on a page of another origin."""

import json
import re
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from playwright.sync_api import expect

from tests.browser.actions import PHOTO
from tests.browser.interception import intercept
from tests.support.repeats import repeats
from tests.support.running.node import npm_install, run_in

ROOT = Path(__file__).parents[2]
SECTIONS = dict(each.split("\n", 1) for each in (ROOT / "docs/guides/widgets.md").read_text().split("\n## "))
# Chromium can't draw it.
HEIC = (ROOT / "tests/data/pictures/photo-60x40.heic").read_bytes()
# What a widget says of a file over the limit, and its button that removes the first accepted file.
WIDGETS = {
    "Uppy": (
        "exceeds maximum allowed size of 20 MB",
        ".uppy-Dashboard-Item.is-complete .uppy-Dashboard-Item-action--remove",
    ),
    "FilePond": (
        "Maximum file size is 20 MB",
        "[data-filepond-item-state=processing-complete] .filepond--action-revert-item-processing",
    ),
    "Dropzone": ("Max filesize: 20MiB", ".dz-success .dz-remove"),
}

pytestmark = pytest.mark.slow


def snippet(section, language):
    [code] = re.findall(rf"```{language}\n(.*?)```", SECTIONS[section], re.DOTALL)
    return code


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Its folder has the packages that the guide installs."""
    folder = tmp_path_factory.mktemp("widgets")
    npm_install(folder, *" ".join(re.findall("^npm install (.*)", "".join(SECTIONS.values()), re.MULTILINE)).split())
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield folder, f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def visitor(browser):
    """Uppy logs each refusal as an error, so only exceptions count here."""
    errors = []
    with browser.new_context(viewport={"width": 800, "height": 700}) as context:
        context.on("weberror", lambda error: errors.append(str(error.error)))
        yield context.new_page()
    assert errors == []


def build(folder, widget, ticket):
    (folder / "index.html").write_text(snippet("The page", "html").replace("TICKET_URL", ticket))
    (folder / "form.js").write_text(snippet("The page", "js"))
    (folder / "upload.js").write_text(snippet(widget, "js"))
    run_in(folder, *re.search("^npx (.*)", snippet("The page", "sh"), re.MULTILINE)[1].split())


@pytest.mark.parametrize("widget", ["Dropzone", *repeats("Uppy", "FilePond")])
def test_a_widget_sends_several_files_and_says_why_one_is_refused(widget, site, visitor, stack, tmp_path):
    (folder, address), (too_large, remove), user = site, WIDGETS[widget], stack.as_user()
    options = json.loads(re.search("-d '(.*)'", snippet("The ticket", "sh"))[1]) | {"max_uploads": 3}
    ticket = stack.http.post("/api/v1/tickets", headers=user, json=options).raise_for_status().json()["url"]
    reason = stack.http.post(ticket, files={"image": b"some words"}).json()["detail"]
    build(folder, widget, ticket)
    sent = []
    visitor.on("request", lambda request: request.method == "POST" and sent.append(request))
    visitor.goto(address)
    fields = visitor.locator("form input[name=image]")
    errors = visitor.locator("#results p")

    def choose(files):
        for name, content in files.items():
            (tmp_path / name).write_bytes(content)
        if widget == "Uppy" and sent:
            visitor.get_by_role("button", name="Add more files").click()
        visitor.locator("input[type=file]").first.set_input_files([tmp_path / name for name in files])

    choose({"lake.jpg": PHOTO, "phone.heic": HEIC, "<b>notes.jpg": b"some words"})
    expect(fields).to_have_count(2)
    expect(errors).to_have_text([f"<b>notes.jpg: {reason}"])
    images = [stack.final(user, field.input_value()) for field in fields.all()]
    assert {(each["filename"], each["status"]) for each in images} == {
        ("lake.jpg", "completed"),
        ("phone.heic", "completed"),
    }

    choose({"huge.jpg": PHOTO + bytes(options["max_bytes"])})
    expect(visitor.get_by_text(too_large).last).to_be_visible()
    assert not re.search('firewall|"detail"', visitor.content())
    assert sorted(each.response().status for each in sent) == [202, 202, 415]

    if widget == "Uppy":
        visitor.get_by_role("button", name="Back").click()
    visitor.locator(remove).first.click()
    expect(fields).to_have_count(1)

    if widget == "Uppy":
        busy = {"Retry-After": "1", "Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "*"}
        intercept(visitor, ticket, lambda route: route.fulfill(status=503, headers=busy), times=1)
    choose({"third.jpg": PHOTO})
    expect(fields).to_have_count(2)
    choose({"fourth.jpg": PHOTO})
    expect(errors.last).to_have_text("fourth.jpg: This ticket's uploads are used up. Ask for a new ticket.")
    assert [each.response().status for each in sent[3:]] == ([503, 202, 410] if widget == "Uppy" else [202, 410])

    intercept(visitor, ticket, lambda route: route.abort())
    choose({"offline.jpg": PHOTO})
    expect(errors.last).to_have_text("offline.jpg: The upload failed. Check your connection, and try again.")
