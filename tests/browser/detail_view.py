"""Opens a picture on the web page, and reads what it shows."""

import io

from PIL import Image
from playwright.sync_api import expect

from tests.support.files import pictures
from tests.support.polling import wait_until

SMALL = pictures.photo_jpeg(400, 200)
MARKUP = '<img src=x onerror="alert(1)">&amp;'


def stored(stack, name, processing="resize:100", content=SMALL, **form):
    user = stack.as_user()
    return stack.final(user, stack.upload(user, content, name, processing=processing, **form).json()["id"])


def read(stack, image):
    return stack.final(stack.as_user(), image["id"])


def listed(stack, name):
    return stack.http.get("/api/v1/images", params={"name": name}, headers=stack.as_user()).json()["items"]


def opened(page, stack, image):
    page.goto(f"{stack.url}/#{image['id']}")
    expect(page.locator("#detail-name")).to_have_text(image["filename"])
    return page.locator("#detail")


def copied(page, what):
    page.evaluate("navigator.clipboard.writeText('')")
    page.locator("#detail").get_by_role("button", name=what, exact=True).click()
    return wait_until(lambda: page.evaluate("navigator.clipboard.readText()"), f"{what} to be copied", 30)


def halves(left, right):
    picture = Image.new("RGB", (600, 200), left)
    content = io.BytesIO()
    picture.paste(right, (300, 0, 600, 200))
    picture.save(content, "PNG")
    return content.getvalue()


def colour_in_a_shop(page, markup):
    """Which of red, green and blue the pasted markup shows in this browser, with its cache."""
    with page.context.new_page() as shop:
        shop.goto(page.url.partition("#")[0] + "health")
        shop.set_content(markup)
        shot = Image.open(io.BytesIO(shop.locator("img").screenshot())).convert("RGB")
    pixel = shot.getpixel((shot.width // 4, shot.height // 2))
    return ["red", "green", "blue"][pixel.index(max(pixel))]
