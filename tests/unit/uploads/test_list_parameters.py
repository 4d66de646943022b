"""Lists, as different clients write them into a form or a query."""

import pytest

from gateway.cloudinary.fields import Fields
from tests.support.api.gateway import ALICE, PICTURE


async def test_a_form_from_axios(world):
    response = await world.upload(**{"rendition[]": ["a=resize:20", "b=resize:30"], "tag[]": ["x, y", "z"]})

    assert response.status_code == 202, response.text
    assert (list(response.json()["renditions"]), response.json()["tags"]) == (["a", "b"], ["x, y", "z"])


async def test_a_form_from_symfony(world):
    response = await world.upload(
        **{"rendition[0]": "a=resize:20", "rendition[1]": "b=resize:30", "tag[0]": "red", "tag[1]": "sale"}
    )

    assert response.status_code == 202, response.text
    assert (list(response.json()["renditions"]), response.json()["tags"]) == (["a", "b"], ["red", "sale"])


@pytest.mark.parametrize("name", ["tag[10000]", "tag[-1]", "tag[a]", "tag[0][0]", "key[0]"])
async def test_other_brackets_are_refused(world, name):
    assert "no such field" in (await world.upload(**{name: "a"})).json()["detail"]
    assert "no such parameter" in (await world.get(f"/api/v1/images?{name}=a")).json()["detail"]


@pytest.mark.parametrize(
    "query", ["tag[]=a&tag[]=b", "tag%5B%5D=a&tag=b", "tag[0]=a&tag[1]=b", "tag%5B9999%5D=a&tag=b"]
)
async def test_a_query_with_brackets(world, query):
    both, *_ = [await world.uploaded(tag=tags) for tags in (["a", "b"], "a", "b")]

    response = await world.get(f"/api/v1/images?{query}")

    assert [image["id"] for image in response.json()["items"]] == [str(both)]


@pytest.mark.parametrize(
    ("form", "message"),
    [
        ({"rendition": ["a"] * 20, "rendition[]": "b"}, "may be given 20 times"),
        ({f"rendition[{number}]": "a" for number in range(21)}, "may be given 20 times"),
        ({"key[]": "a"}, "there is no such field"),
    ],
)
async def test_brackets_lift_no_limit(world, form, message):
    assert message in (await world.upload(**form)).json()["detail"]


async def test_an_empty_field_is_an_empty_list(world):
    response = await world.upload(rendition="", tag="")

    assert response.status_code == 202, response.text
    assert (list(response.json()["renditions"]), response.json()["tags"]) == (["default"], [])


async def upload_parts(world, parts, media_type="application/json; charset=utf-8"):
    files = [("image", ("cat.jpg", PICTURE)), *((name, (None, text, media_type)) for name, text in parts)]
    return await world.http.post("/api/v1/upload", headers=ALICE, files=files)


async def test_a_form_from_a_generated_java_client(world):
    response = await upload_parts(
        world, [("tag", '["red","sale"]'), ("rendition", '["a=resize:20","b=resize:30"]')] * 2
    )

    assert response.status_code == 202, response.text
    assert (list(response.json()["renditions"]), response.json()["tags"]) == (["a", "b"], ["red", "sale"])


@pytest.mark.parametrize(
    ("tag", "media_type"), [("[draft]", None), ('["red", 1]', "text/plain"), ("red", "application/json")]
)
async def test_other_parts_stay_text(world, tag, media_type):
    image = (await upload_parts(world, [("tag", tag), ("key", "[1]")], media_type)).json()

    assert (image["tags"], image["key"]) == ([tag], "[1]")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        *((text, "a list of strings") for text in ("[1]", '["a"', r'["\ud800"]')),
        ("[" + '"a",' * 20 + '"a"]', "21 items"),
    ],
)
async def test_a_bad_list_in_json_is_refused(world, text, message):
    response = await upload_parts(world, [("rendition", text)])

    assert response.status_code == 422
    assert message in response.json()["detail"]


@pytest.mark.parametrize(
    ("steps", "is_joined"), [("resize:400,format:webp", True), ("grayscale; Blur:2", True), ("resize:400,300", False)]
)
async def test_a_list_of_steps_with_another_separator_is_told_the_right_one(world, steps, is_joined):
    assert ("Put | between steps" in (await world.upload(processing=steps)).json()["detail"]) == is_joined


@pytest.mark.parametrize("media_type", [None, "text/plain"])
async def test_a_list_as_text_from_node_red(world, media_type):
    parts = [("tag", '["red","sale"]'), ("rendition", '["a=resize:20","b=resize:30"]'), ("key", '["k"]')]

    image = (await upload_parts(world, parts, media_type)).json()

    assert (list(image["renditions"]), image["tags"], image["key"]) == (["a", "b"], ["red", "sale"], '["k"]')


@pytest.mark.parametrize("parts", [[("tag", '["a"]'), ("tag", "b")], [("tag[]", '["a"]')]])
async def test_an_item_is_not_a_list_as_text(world, parts):
    assert (await upload_parts(world, parts, None)).json()["tags"] == [text for _, text in parts]


@pytest.mark.parametrize(
    ("name", "text", "items"),
    [("tags", '["a","b"]', ["a", "b"]), ("tags", "[a],b", ["[a]", "b"]), ("tags[]", '["a"]', ['["a"]'])],
)
def test_a_list_as_text_for_cloudinary_is_signed_as_it_was_sent(name, text, items):
    fields = Fields()
    fields.add(name, text)

    assert (fields.split_list("tags"), fields.text("tags")) == (items, text)
