"""What a user does on the web page, and the files that they send."""

import re
from pathlib import Path

from playwright.sync_api import FilePayload, Locator, Page, expect

from tests.browser.interception import intercept
from tests.support.files.pictures import photo_jpeg

PHOTO = photo_jpeg(240, 180)
LARGE = photo_jpeg(1200, 900)
# Its header is whole, so that the service finds out later.
CUT_OFF = photo_jpeg(800, 600)[:30_000]


def file(name: str, content: bytes | None = None) -> FilePayload:
    """By default, each name has bytes of its own, because the page skips a file that the account has already."""
    return {"name": name, "mimeType": "", "buffer": content or PHOTO + name.encode()}


def send(page: Page, *files: FilePayload) -> None:
    expect(page.locator("#page")).to_be_visible()
    page.set_input_files("#files", list(files))


def row(page: Page, name: str) -> Locator:
    return page.locator(".row:not([hidden])", has_text=name)


def expect_done(page: Page, name: str, timeout: float | None = None) -> None:
    expect(row(page, name)).to_have_attribute("data-state", "completed", timeout=timeout)


def visit(page: Page, url: str) -> None:
    """Returns when the page has logged in and read the list.

    It asks for the stream after that.
    """
    with page.expect_request(lambda request: request.headers.get("accept") == "text/event-stream"):
        page.goto(url)


UPLOADS = re.compile("/api/v1/images$")


def refuse_once(page: Page, address: re.Pattern[str]) -> None:
    intercept(page, address, lambda route: route.fulfill(status=401, body="{}"), times=1)


ROOT = Path(__file__).parents[2]
CLIENT = ROOT / "client/js"


def log_in(window: Page, user: str = "user", password: str = "password") -> None:  # noqa: S107 - the demo user's
    window.get_by_label("Username").fill(user)
    window.get_by_label("Password", exact=True).fill(password)
    window.get_by_role("button", name="Sign In").click()
