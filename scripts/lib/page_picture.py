"""Fills the web page with variations of the sample, and takes a picture of it.

See scripts/page_picture.
"""

import io
import random
import shutil
import sys
from pathlib import Path

from PIL import Image, ImageOps
from playwright.sync_api import ViewportSize, expect, sync_playwright

from image_processor_client import Client, Password

ROOT = Path(__file__).parents[2]
WINDOW = ViewportSize(width=1240, height=750)
# A tag, and the colours of its shadows, midtones and lights.
MOODS = {
    "dawn": ("#241640", "#d9708a", "#fff0c9"),
    "desert": ("#38160a", "#dd8f3d", "#fff7d6"),
    "forest": ("#06241a", "#5fa371", "#f6ffd9"),
    "lake": None,
    "winter": ("#10294a", "#8fc0e6", "#ffffff"),
}


def variation(sample: Image.Image, mood: str, chance: random.Random) -> bytes:
    width = chance.randrange(900, 1900)
    height = width * 3 // 4
    left = chance.randrange(sample.width - width)
    top = chance.randrange(sample.height - height)
    picture = sample.crop((left, top, left + width, top + height))
    if colours := MOODS[mood]:
        picture = ImageOps.colorize(ImageOps.mirror(picture.convert("L")), colours[0], colours[2], colours[1])
    picture.save(file := io.BytesIO(), "JPEG", quality=92)
    return file.getvalue()


address = sys.argv[1] if len(sys.argv) > 1 else "http://localhost:3000"
chance = random.Random(4)  # noqa: S311 - the same picture every time
with Client(address, Password("user", "password")) as service, Image.open(ROOT / "samples/sample.jpg") as sample:
    for number, mood in enumerate(chance.sample([*MOODS] * 5, 18), 1):
        name, content = f"{mood}-{number}.jpg", variation(sample, mood, chance)
        service.wait(
            service.upload(
                content, filename=name, key=f"landscapes/{name}", tags=[mood], processing="resize:480|format:webp"
            )["id"]
        )

with sync_playwright() as playwright:
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    browser = playwright.chromium.launch(executable_path=program, chromium_sandbox=False)
    page = browser.new_page(viewport=WINDOW, color_scheme="light")
    page.goto(address)
    for number in (1, 2, 9):
        page.locator(".pick").nth(number).check()
    page.mouse.move(0, 0)
    expect(page.locator("#tags")).to_contain_text("winter", timeout=30_000)
    for shown in page.locator(".row img").all()[:18]:
        expect(shown).not_to_have_js_property("naturalWidth", 0, timeout=30_000)
    taken = Image.open(io.BytesIO(page.screenshot())).convert("RGB")
    browser.close()
taken.save(ROOT / "docs/images/page.png", optimize=True)
