"""Sends all that /docs fills in. Each request must work, and harm nothing that its sender didn't name."""

from contextlib import asynccontextmanager
from dataclasses import replace
from typing import NamedTuple

import pytest

from common.ports.web_client import Download
from gateway.state import Gateway
from tests.support.api.direct_uploads import announcement
from tests.support.api.gateway import ADMIN, ALICE, PICTURE, World
from tests.support.by_path.origins import FakeOrigin
from tests.support.by_path.sources import shop
from tests.support.files.pictures import photo_jpeg

JSON = "application/json"
FORM = "multipart/form-data"
# The examples name this source, which a real service is unlikely to have.
EXAMPLE_SOURCE = {"example": {"origin": "http://127.0.0.1:9/example/", "public": True, "owner": "alice"}}
# Their sender names the image, and means to end it.
ENDS_THE_IMAGE = {"delete_image", "take_image_down"}
# The required parameters that the sender has to type.
TYPED_PARAMETERS = {"key": "example/shoes/red.jpg"}


class Example(NamedTuple):
    method: str
    path: str
    operation: dict
    media_type: str | None


def prefilled(part):
    """Returns what Swagger UI shows for a parameter or a form's field, or None."""
    schema = part.get("schema", part)
    given = [part.get("example"), schema.get("example"), *schema.get("examples", ()), schema.get("default")]
    return next((each for each in given if each is not None), None)


def query_of(operation, schemas):
    query = {}
    for parameter in operation.get("parameters", ()):
        value = prefilled(parameter)
        if parameter["in"] == "query" and parameter.get("required") and value is None:
            typed = TYPED_PARAMETERS.get(parameter["name"])
            value = typed or schemas[parameter["schema"]["$ref"].rpartition("/")[2]]["enum"][0]
        if value is not None:
            assert parameter["in"] == "query", f"This test doesn't send {parameter['name']} yet."
            query[parameter["name"]] = value
    return query


def examples_in(document):
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            # The sender chooses a body that is only a file.
            media_types = set(operation.get("requestBody", {}).get("content", ())) - {"application/octet-stream"}
            for media_type in sorted(media_types):
                yield Example(method, path, operation, media_type)
            if not media_types and query_of(operation, document["components"]["schemas"]):
                yield Example(method, path, operation, None)


DOCUMENT = World().app.openapi()
# The first row is the usual case.
EXAMPLES = sorted(examples_in(DOCUMENT), key=lambda each: each.operation["operationId"] != "issue_ticket")


def body_of(example):
    if example.media_type is None:
        return {}
    content = example.operation["requestBody"]["content"][example.media_type]
    if example.media_type == JSON:
        assert "example" in content, "Swagger UI would make up a body. Add one to gateway/pages/request_examples.py."
        return {"json": content["example"]}
    assert example.media_type == FORM
    fields = {name: prefilled(field) for name, field in content["schema"]["properties"].items() if name != "image"}
    assert None not in fields.values(), "Swagger UI would make up a value. Give each field a default."
    return {"data": fields, "files": {"image": ("red.jpg", PICTURE)}}


class OnePicture:
    """A downloader that gets the same picture from every address."""

    @asynccontextmanager
    async def open(self, url, owner):
        async def chunks():
            yield PICTURE

        yield Download("red.jpg", len(PICTURE), chunks())


@pytest.fixture
async def world():
    async with shop(beside=EXAMPLE_SOURCE) as world:
        origin = FakeOrigin()
        origin.files["shoes/red.jpg"] = photo_jpeg(40, 30)
        world.ports.origins["example"] = origin
        world.ports.budgets["example"] = world.ports.budgets["shop"]
        world.ports = replace(world.ports, downloader=OnePicture(), webhooks=world.images.ports["webhooks"])
        world.app.state.gateway = Gateway(world.settings, world.ports)
        yield world


async def created(world, path, body):
    return (await world.http.post(path, json=body, headers=ALICE)).raise_for_status().json()


async def typed_path(world, path, image_id):
    """Returns the path with the values that the sender has to type."""
    values = {"id": image_id, "name": "thumb", "account": "alice"}
    if path.startswith("/api/v1/webhooks/"):
        values["id"] = (await created(world, "/api/v1/webhooks", {"url": "https://shop.example/own"}))["id"]
    if path.startswith("/t/"):
        values["secret"] = (await created(world, "/api/v1/tickets", {}))["url"].rpartition("/")[2]
    return path.format(**values)


async def with_typed_uploads(world, body):
    """Returns the body with the ids of direct uploads, which the sender has to type."""
    content = photo_jpeg(800, 600)
    pictures = {}
    for steps in body["pictures"]:
        announced = await created(world, "/api/v1/uploads", announcement(content))
        (await world.http.request(**announced["upload"], content=content)).raise_for_status()
        pictures[steps] = announced["id"]
    return body | {"pictures": pictures}


async def state_of(world, image_id):
    image = (await world.get("/api/v1/images/{}", image_id)).raise_for_status().json()
    return {name: image[name] for name in ("key", "filename", "tags", "trashed", "public_from", "public_until")}


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda each: f"{each.operation['operationId']} {each.media_type}")
async def test_an_example_works_and_does_no_harm(world, example):
    # The other image has the tag and the key that the examples like best.
    other = await world.uploaded(content=photo_jpeg(20, 10), tag="example", key="shoes/red.jpg")
    named = await world.uploaded(content=photo_jpeg(30, 10))
    unharmed = [other] if example.operation["operationId"] in ENDS_THE_IMAGE else [other, named]
    before = [await state_of(world, each) for each in unharmed]
    path = await typed_path(world, example.path, named)
    if example.operation["operationId"] == "remove_rendition":
        made = await world.http.put(path, json={"processing": "flip"}, headers=ALICE | {"Prefer": "wait=20"})
        made.raise_for_status()
    request = {"params": query_of(example.operation, DOCUMENT["components"]["schemas"]), **body_of(example)}
    if example.operation["operationId"] == "add_without_original":
        unchanged = await world.http.post(path, headers=ALICE, **request)
        assert unchanged.status_code == 404, unchanged.text
        request["json"] = await with_typed_uploads(world, request["json"])

    response = await world.http.request(example.method, path, headers=ALICE, **request)
    if response.status_code == 403:
        response = await world.http.request(example.method, path, headers=ADMIN, **request)

    assert response.is_success, response.text
    assert [await state_of(world, each) for each in unharmed] == before
    assert (await world.upload(photo_jpeg(50, 10))).status_code == 202
