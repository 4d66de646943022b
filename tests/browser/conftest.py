"""The web page in a real browser.

Any error on its console fails the test, such as one about the content security policy.
"""

import json
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
from playwright.sync_api import Browser, ConsoleMessage, Error, Page, ViewportSize, expect, sync_playwright

from tests.browser.services import emptied, standalone
from tests.support.running.stack import Stack
from tests.support.servers.programs import missing

WINDOW = ViewportSize(width=1280, height=900)
# Chromium loads these for each window, which takes twice as long as the window itself.
UNUSED_FEATURES = "WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,SpareRendererForSitePerProcess"


def pytest_itemcollected(item: pytest.Item) -> None:
    """Gives the tests of a shared server to few processes, because each process starts a server of its own."""
    fixtures = getattr(item, "fixturenames", ())
    if item.config.getoption("markexpr") == "not release":
        # The stories are few, so they share one browser too.
        item.add_marker(pytest.mark.xdist_group("browser"))
    elif "server_with_sources" in fixtures:
        item.add_marker(pytest.mark.xdist_group("browser.sources"))
    elif "plain_server" in fixtures:
        # One group would outlast all others.
        item.add_marker(pytest.mark.xdist_group("browser.a-l" if item.path.name < "test_m" else "browser.m-z"))


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    """Runs the browser, but not for the whole session.

    Playwright's event loop runs meanwhile, and asynchronous tests couldn't run theirs.
    """
    with started_browser() as browser:
        yield browser


@contextmanager
def started_browser() -> Iterator[Browser]:
    expect.set_options(timeout=30_000)
    # The same engine without the browser's own windows and bars, which cost more than the page.
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    with sync_playwright() as playwright:
        # Root can't have the sandbox. Emulating a GPU costs more than drawing without one.
        options = {
            "executable_path": program,
            "channel": None if program else "chrome",
            "chromium_sandbox": os.getuid() != 0,
        }
        launch = partial(playwright.chromium.launch, **options)
        try:
            first = launch(args=["--disable-gpu"])
        except Error as error:
            message = (
                f"there is no Chromium or Chrome; install one, as with: sudo apt install chromium ({error.message})"
            )
            missing(message)
        # Only the last list of features counts, so it has to repeat Playwright's own.
        command = first.new_browser_cdp_session().send("SystemInfo.getInfo")["commandLine"]
        first.close()
        features = ",".join([*re.findall(r"--disable-features=([\w,]+)", command), UNUSED_FEATURES])
        browser = launch(args=["--disable-gpu", f"--disable-features={features}"])
        yield browser
        browser.close()


@pytest.fixture(scope="session")
def plain_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with standalone(tmp_path_factory.mktemp("page")) as stack:
        yield stack


@pytest.fixture
def stack(plain_server: Stack) -> Stack:
    """The standalone mode, without any image."""
    return emptied(plain_server)


@pytest.fixture(scope="package")
def origin(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of the source `supplier`.

    Each test gives its files names of its own.
    """
    return tmp_path_factory.mktemp("origin")


@pytest.fixture(scope="package")
def server_with_sources(origin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    supplier = {"owner": "user", "public": True, "origin": str(origin)}
    sources = {"shop": {"owner": "user", "public": True}, "signed": {"owner": "user"}, "supplier": supplier}
    with standalone(tmp_path_factory.mktemp("sourced"), SOURCES=json.dumps(sources)) as stack:
        yield stack


@pytest.fixture
def shop(server_with_sources: Stack) -> Stack:
    """Like `stack`, with the public sources `shop` and `supplier`, and the source `signed`."""
    return emptied(server_with_sources)


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A window without any memory."""
    errors: list[str] = []

    def note(message: ConsoleMessage) -> None:
        # The browser reports every refused request. The page has to cope with those to the API, and the tests see how.
        is_answer = message.text.startswith("Failed to load resource") and "/static/" not in message.location["url"]
        if message.type in ("error", "warning") and not is_answer:
            errors.append(message.text)

    context = browser.new_context(viewport=WINDOW, permissions=["clipboard-read", "clipboard-write"])
    # On a busy machine, a click on a page that is still being drawn can take 15 seconds.
    context.set_default_timeout(120_000)
    context.on("console", note)
    context.on("weberror", lambda error: errors.append(str(error.error)))
    page = context.new_page()
    yield page
    # The page may be asking for something at this moment.
    page.unroute_all(behavior="ignoreErrors")
    context.close()
    assert errors == []
