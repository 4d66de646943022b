"""Runs examples/shop."""

import re
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import httpx
from playwright.sync_api import expect

from tests.browser.actions import LARGE, file
from tests.support.polling import wait_until
from tests.support.running.node import node_path
from tests.support.running.stack import PROGRAM, Process

SHOP = Path(__file__).parents[2] / "examples/shop"
http = partial(httpx.request, timeout=60)


@contextmanager
def running_shop(folder, command, port, **environment):
    environment |= {"SHOP_PORT": str(port), "PATH": f"{Path(PROGRAM).parent}:{node_path()}"}
    shop = Process([], environment, folder / f"shop-{port}.log", command)
    try:
        wait_until(
            lambda: "The shop is at" in shop.log.read_text() or not shop.is_running(), f"the shop; see {shop.log}", 120
        )
        assert shop.is_running(), shop.log.read_text()
        yield f"http://localhost:{port}"
    finally:
        shop.stop()


def add_a_photo(page, shop):
    page.goto(shop)
    page.get_by_label("Add your photo").set_input_files(file("notes.txt", b"Buy milk."))
    expect(page.get_by_role("status")).to_contain_text("not an image")
    page.get_by_label("Add your photo").set_input_files(file("tent &amp; <b>.jpg", LARGE))

    photo = page.get_by_alt_text("tent &amp; <b>.jpg")
    expect(photo).to_have_attribute("srcset", re.compile(r"\S+ 320w, \S+ 640w, \S+ 1200w"), timeout=60_000)
    expect(photo).to_have_js_property("naturalWidth", 320)
    assert photo.evaluate("(img) => img.currentSrc").endswith("/resize:320x240:fill/format:auto")
    page.wait_for_load_state()
    assert (
        page.locator("canvas").evaluate("(canvas) => canvas.getContext('2d').getImageData(0, 0, 1, 1).data[3]") == 255
    )
    assert "<img" not in http("GET", f"{shop}/products/canoe").raise_for_status().text
