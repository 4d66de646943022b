"""A plain PUT that makes the first name hide something also covers the image's own picture."""

from io import BytesIO

import pytest
from PIL import Image

from tests.e2e.conftest import on_one_stack

pytestmark = [pytest.mark.slow, on_one_stack]

LEFT, RIGHT = "redact:50x100+0+0:000000", "redact:50x100+50+0:000000"
WAIT = {"Prefer": "wait=30"}


def uploaded(stack, steps):
    file = BytesIO()
    Image.new("RGB", (100, 100), "white").save(file, "PNG")
    response = stack.http.post(
        "/api/v1/images",
        headers=stack.as_user() | WAIT,
        files={"file": ("white.png", file.getvalue())},
        data={"processing": steps},
    )
    return response.raise_for_status().json()["links"]["self"]


def put(stack, image, steps, name="default", **more):
    body = {"processing": steps, **more}
    return stack.http.put(f"{image}/renditions/{name}", headers=stack.as_user() | WAIT, json=body)


def covered_halves(stack, image):
    url = stack.http.get(image, headers=stack.as_user()).json()["result"]["url"]
    picture = Image.open(BytesIO(stack.http.get(url).content)).convert("L")
    return [half for half, x in ((LEFT, 25), (RIGHT, 75)) if picture.getpixel((x, 50)) < 20]


@pytest.mark.parametrize(("old", "new"), [("resize:100", [LEFT]), (LEFT, [LEFT, RIGHT])])
def test_the_result_hides_what_the_first_name_does(stack, old, new):
    image = uploaded(stack, old)

    rendition = put(stack, image, "|".join(new)).raise_for_status().json()

    assert (rendition["status"], rendition["processing"]) == ("completed", "|".join(new))
    assert covered_halves(stack, image) == new


def test_it_also_does_if_another_name_has_that_picture_already(stack):
    image = uploaded(stack, "resize:100")
    put(stack, image, LEFT, "safe")
    assert covered_halves(stack, image) == []

    assert put(stack, image, LEFT).status_code == 202

    assert covered_halves(stack, image) == [LEFT]


@pytest.mark.parametrize("old", ["resize:100", LEFT])
def test_steps_that_hide_nothing_more_leave_the_result_alone(stack, old):
    image = uploaded(stack, old)

    put(stack, image, f"{old}|flip").raise_for_status()
    put(stack, image, "flip").raise_for_status()

    assert stack.http.get(image, headers=stack.as_user()).json()["processing"] == old


def test_one_area_takes_the_place_of_another_only_with_remake(stack):
    image = uploaded(stack, LEFT)

    refusal = put(stack, image, RIGHT)

    assert refusal.status_code == 422
    assert LEFT in refusal.json()["detail"]
    assert stack.http.get(image, headers=stack.as_user()).json()["renditions"]["default"]["processing"] == LEFT
    put(stack, image, RIGHT, remake=True).raise_for_status()
    assert covered_halves(stack, image) == [RIGHT]
