"""What /openapi.json says of reading and listing: what may be asked."""

from typing import Any
from unittest.mock import patch

import pytest
from fastapi import FastAPI

from common.domain.processings.processing import parse
from gateway.pages.openapi_generators import NO_JSON
from tests.support.api.gateway import CONTENTS, ORIGINAL, RESOURCES, World

IMAGES = "/api/v1/images"


async def operation(world: World, path: str, method: str = "get") -> dict[str, Any]:
    found: dict[str, Any] = (await world.http.get("/openapi.json")).json()["paths"][path.format("{id}")][method]
    return found


def asked_of(described: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {parameter["name"]: parameter for parameter in described["parameters"]}


@pytest.mark.slow
async def test_a_lists_parameters_say_what_they_take(world: World) -> None:
    asked = asked_of(await operation(world, IMAGES))

    assert {name for name, parameter in asked.items() if parameter["in"] == "query"} == {
        "keyword",
        "credit",
        "creator",
        "taken_from",
        "taken_until",
        "q",
        "trashed",
        "earlier",
        "only_earlier",
        "public",
        "private",
        "hold",
        "former_key",
        "status",
        "limit",
        "cursor",
        "owner",
        "name",
        "tag",
        "key",
        "key_prefix",
        "sha256",
        "order",
    }
    assert not any(parameter.get("required") for parameter in asked.values())
    limit = asked["limit"]["schema"]
    assert (limit["type"], limit["minimum"], limit["maximum"], limit["default"]) == ("integer", 1, 100, 20)
    status = (await world.http.get("/openapi.json")).json()["components"]["schemas"]["ImageStatus"]
    assert status["enum"] == ["uploaded", "queued", "processing", "completed", "failed"]
    owner = asked["owner"]["schema"]["anyOf"][0]
    assert (owner["minLength"], owner["maxLength"]) == (1, 255)


@pytest.mark.parametrize(
    ("path", "headers"),
    [
        *((path, {"Prefer", "If-None-Match"}) for path in RESOURCES if "status" in path),
        (f"{IMAGES}/{{}}", {"Prefer", "If-None-Match", "Range", "If-Range"}),
        *((path, {"If-None-Match", "Range", "If-Range"}) for path in (*CONTENTS, ORIGINAL)),
    ],
)
async def test_the_headers_that_a_read_goes_by_are_named(world: World, path: str, headers: set[str]) -> None:
    asked = asked_of(await operation(world, path))

    assert {name for name, parameter in asked.items() if parameter["in"] == "header"} == headers
    assert asked["id"]["schema"] == {"type": "string", "format": "uuid", "title": "Id"}


async def test_json_is_the_only_value_of_an_operation_that_has_it(world: World) -> None:
    """Generators of TypeScript join the schemas of all successful responses into one type."""
    mixed = set()
    for path, operations in world.app.openapi()["paths"].items():
        for described in operations.values():
            successes = [
                response.get("content", {})
                for status, response in described["responses"].items()
                if status.startswith("2")
            ]
            others = [
                body.get("schema", {})
                for content in successes
                for kind, body in content.items()
                if kind != "application/json"
            ]
            has_json = any("application/json" in content for content in successes)
            assert all((schema == NO_JSON) == has_json for schema in others), path
            if has_json and others:
                assert all("application/json" in content for content in successes), path
                mixed.add(path)
    assert mixed == {f"{IMAGES}/{{id}}", f"{IMAGES}/{{id}}/renditions/{{name}}", "/api/v1/events"}


async def test_the_description_is_encoded_once(world: World) -> None:
    with patch.object(FastAPI, "openapi", autospec=True, side_effect=FastAPI.openapi) as describing:
        first, second = [await world.http.get("/openapi.json") for _ in range(2)]

    assert first.json() == second.json() == world.app.openapi()
    assert describing.call_count <= 1


async def test_the_examples_of_processing_are_valid(world: World) -> None:
    form = (await operation(world, IMAGES, "post"))["requestBody"]["content"]["multipart/form-data"]["schema"]

    assert {bool(parse(example).steps) for example in form["properties"]["processing"]["examples"]} == {True}


async def test_the_aliases_are_the_last_group(world: World) -> None:
    document = world.app.openapi()

    last = [document["tags"][-1]["name"]]
    grouped = {
        path for path, operations in document["paths"].items() for each in operations.values() if each["tags"] == last
    }
    assert grouped == {"/api/v1/upload", "/upload", "/status/{id}", "/image/{id}"}
