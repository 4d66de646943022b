"""A watermark on the running service, from its upload to its deletion."""

import io

from PIL import Image

from tests.support.files.pictures import MARK, photo_jpeg
from tests.support.imaging.rendering import RED, is_near


def test_marked_pictures_and_their_links_outlive_the_mark(stack):
    user = stack.as_user()
    mark = stack.upload(user, MARK, processing="none").json()
    step = f"watermark:{mark['id']}:center:0.5"
    # Large enough for the renditions to share one decoded picture.
    renditions = [f"a=resize:200|{step}", f"b=resize:100|{step}"]
    image = stack.final(user, stack.upload(user, photo_jpeg(1200, 900), rendition=renditions).json()["id"])
    path = image["links"]["self"]

    def link(steps):
        return stack.http.post(f"{path}/links", headers=user, json={"processing": steps}).json()["url"]

    used = link(f"resize:80|{step}|format:auto")
    unused = link(f"resize:90|{step}|format:auto")
    stack.http.get(used, headers={"Accept": "image/webp"}).raise_for_status()

    stack.http.delete(mark["links"]["self"], headers=user).raise_for_status()

    for url in (used, link(image["processing"]), image["renditions"]["b"]["result"]["url"]):
        picture = Image.open(
            io.BytesIO(stack.http.get(url, headers={"Accept": "image/avif,image/webp"}).raise_for_status().content)
        )
        assert is_near(picture.getpixel((picture.width // 2, picture.height // 2)), RED, 20)
    assert stack.http.get(unused, headers={"Accept": "image/webp"}).status_code == 422
    assert (
        stack.http.put(f"{path}/renditions/c", headers=user, json={"processing": image["processing"]}).status_code
        == 200
    )
