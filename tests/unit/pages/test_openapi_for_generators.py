"""What breaks generated clients.

`scripts/clients` tries the generators themselves.
"""

import pytest

from gateway.pages.openapi_generators import NO_JSON
from gateway.pages.openapi_responses import OWN, WAITING, WITH_LOCATION
from tests.support.api.gateway import World


@pytest.fixture(scope="module")
def operations():
    return [operation for path in World().app.openapi()["paths"].values() for operation in path.values()]


def test_the_first_upload_takes_only_a_form(operations):
    assert operations[0]["summary"] == "Upload a picture"
    assert list(operations[0]["requestBody"]["content"]) == ["multipart/form-data"]


def test_the_form_leaves_postman_no_value_to_make_up(operations):
    fields = operations[0]["requestBody"]["content"]["multipart/form-data"]["schema"]["properties"]

    assert [name for name, field in fields.items() if "default" not in field] == ["image"]


def test_every_operation_has_one_tag(operations):
    assert [each["operationId"] for each in operations if len(each["tags"]) != 1] == []


def test_no_response_begins_with_the_schema_that_nothing_matches(operations):
    for operation in operations:
        for response in operation["responses"].values():
            assert list(response.get("content", {}).values())[:1] != [{"schema": NO_JSON}], operation["operationId"]


def test_no_response_has_the_type_null(operations):
    assert [each["operationId"] for each in operations if "{'type': 'null'}" in str(each["responses"])] == []


def test_every_operation_has_a_summary_of_its_own(operations):
    summaries = {each["summary"] for each in operations}

    assert len(summaries) == len(operations)


def test_every_operation_has_a_short_id_of_its_own(operations):
    ids = {each["operationId"] for each in operations}

    assert len(ids) == len(operations)
    assert ids >= {"list_images", "read_webhook", "upload_form", "read_status_alias"}
    assert ids >= {*OWN, *WAITING, *WITH_LOCATION}


def test_no_parameter_has_an_example_that_bruno_would_send(operations):
    parameters = [each for operation in operations for each in operation.get("parameters", ())]

    assert [each["name"] for each in parameters if {"example", "examples"} & {*each, *each["schema"]}] == []
