"""examples/next, installed, built and seen in a browser."""

import shutil
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import expect

from tests.support.polling import wait_until
from tests.support.running.node import node_path, run_in
from tests.support.running.stack import Process, free_port

ROOT = Path(__file__).parents[3]


@contextmanager
def running(process, ready_text):
    try:
        wait_until(
            lambda: ready_text in process.log.read_text() or not process.is_running(),
            f"a start; see {process.log}",
            120,
        )
        assert process.is_running(), process.log.read_text()
        yield
    finally:
        process.stop()


@contextmanager
def running_next_app(folder, source_url):
    """Yields the address of a production build.

    The source needs samples/sample.jpg.

    The site's own files get a standalone service, because a container can't reach a site on loopback.
    """
    for part in ("client/js", "examples/next"):
        shutil.copytree(ROOT / part, folder / part, ignore=shutil.ignore_patterns("node_modules", ".next"))
    app = folder / "examples/next"
    port = free_port()
    service_port = free_port()
    site = f"http://127.0.0.1:{port}"
    environment = {
        "NEXT_TELEMETRY_DISABLED": "1",
        "NEXT_PUBLIC_SOURCE_URL": source_url,
        "NEXT_PUBLIC_SITE_SOURCE_URL": f"http://127.0.0.1:{service_port}/s/site",
    }
    run_in(app, "npm", "install", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund")
    run_in(app, "next", "build", **environment)
    standalone = ["standalone", "--port", str(service_port), "--source", f"site={site}"]
    start = ["start", "--hostname", "127.0.0.1", "--port", str(port)]
    with (
        running(Process(standalone, {}, folder / "standalone.log"), "/s/site/"),
        running(
            Process(start, environment | {"PATH": node_path()}, app / "next.log", [app / "node_modules/.bin/next"]),
            "Ready",
        ),
    ):
        yield site


def see_the_pictures(browser, app, source_url):
    """A screen with twice the density takes the second entry of each `srcset`.

    `naturalWidth` is divided by that density.
    """
    for density, wide, square in ((1, 640, 256), (2, 1200, 640)):
        page = browser.new_page(device_scale_factor=density)
        page.goto(app, timeout=120_000)
        for alt, width in (("A lake", wide), ("The lake in a square", square)):
            picture = page.get_by_alt_text(alt, exact=True)
            expect(picture).to_have_js_property("naturalWidth", width // density, timeout=60_000)
            chosen = picture.evaluate("(img) => img.currentSrc")
            assert chosen.startswith(f"{source_url}/sample.jpg?")
            assert chosen.endswith(f"&w={width}")
        expect(page.get_by_alt_text("The lake in a square")).to_have_js_property("naturalHeight", square // density)
        for alt, path in (("A file in public/", "hero.jpg?"), ("An imported file", "_next/static/media/hero.")):
            picture = page.get_by_alt_text(alt, exact=True)
            expect(picture).to_have_js_property("naturalWidth", {1: 384, 2: 640}[density] // density, timeout=60_000)
            assert f"/s/site/{path}" in picture.evaluate("(img) => img.currentSrc")
        page.close()
