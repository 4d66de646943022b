"""Lets a test answer, hold or break a page's requests. Use this instead of Playwright's `page.route`."""

PROBE = "/is-intercepted"
IS_INTERCEPTED = "probe => fetch(probe).then(response => response.status === 204)"
MAX_PROBES = 100


def intercept(page, address, handler, times=None):
    """Does what `page.route` does, and returns only once the page's next request would get there.

    Chromium starts to intercept an open page's requests a moment after it has confirmed that. A request within that
    moment goes to the server, and Playwright doesn't even report it. The probe's route stays, because without any route
    Chromium stops intercepting, and the next one would have that gap again.
    """
    page.route(address, handler, times=times)
    page.route(f"**{PROBE}", lambda route: route.fulfill(status=204))
    if page.url != "about:blank":
        assert any(page.evaluate(IS_INTERCEPTED, PROBE) for _ in range(MAX_PROBES))
