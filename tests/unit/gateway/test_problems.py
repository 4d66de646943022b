"""Every error has a status, a slug that the contract knows, and no secret."""

import json
import re
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from common.config.settings import Settings
from common.errors import (
    Forbidden,
    ImageProcessorError,
    InvalidParameter,
    RemakePending,
    ResultNotReady,
    Unauthorized,
    Unavailable,
)
from gateway.problems import ERRORS, INTERNAL, STATUSES, kind_of, problem_of

APP = SimpleNamespace(state=SimpleNamespace(gateway=SimpleNamespace(settings=Settings(_env_file=None))))
SCOPE = {"type": "http", "app": APP, "path": "/a b/ü", "state": {"request_id": "request-1"}}
CONTRACT = {
    (400, "bad-multipart"),
    (400, "bad-request"),
    (401, "unauthorized"),
    (403, "forbidden"),
    (403, "invalid-link"),
    (404, "not-found"),
    (405, "method-not-allowed"),
    (406, "not-acceptable"),
    (409, "hidden-file"),
    (409, "trashed-file"),
    (409, "private-image"),
    (409, "key-taken"),
    (409, "would-uncover"),
    (409, "rendition-of-upload"),
    (412, "precondition-failed"),
    (409, "idempotency-mismatch"),
    (409, "not-ready"),
    (409, "original-deleted"),
    (409, "original-needed"),
    (409, "processing-failed"),
    (409, "quota-exceeded"),
    (409, "too-many-renditions"),
    (410, "link-expired"),
    (403, "invalid-ticket"),
    (410, "ticket-expired"),
    (409, "not-uploaded"),
    (409, "account-erasing"),
    (409, "account-in-use"),
    (409, "on-hold"),
    (422, "import-failed"),
    (410, "events-expired"),
    (413, "too-large"),
    (415, "unsupported-media-type"),
    (416, "range-not-satisfiable"),
    (421, "misdirected"),
    (429, "rate-limited"),
    (431, "headers-too-large"),
    (422, "invalid-processing"),
    (422, "validation"),
    (500, "internal"),
    (502, "origin-failed"),
    (503, "unavailable"),
}


def leaves(error: type[ImageProcessorError] = ImageProcessorError) -> Iterator[type[ImageProcessorError]]:
    children = error.__subclasses__()
    for child in children:
        yield from leaves(child)
    if not children:
        yield error


@pytest.mark.parametrize("leaf", list(leaves()))
def test_every_leaf_of_the_error_tree_is_in_the_table(leaf: type[ImageProcessorError]) -> None:
    assert leaf in ERRORS


def test_the_table_is_the_contracts() -> None:
    assert {(kind.status, kind.slug) for kind in (*ERRORS.values(), *STATUSES.values())} == CONTRACT


def test_an_error_of_no_kind_is_internal() -> None:
    assert kind_of(ImageProcessorError("?")) is INTERNAL


def test_a_more_special_error_is_of_its_parents_kind() -> None:
    class Expired(Unauthorized):
        pass

    assert kind_of(Expired("too old")) is ERRORS[Unauthorized]


@pytest.mark.parametrize(
    ("error", "headers"),
    [
        (Unauthorized("", token_given=False), {"www-authenticate": 'Bearer realm="ImageProcessor"'}),
        (
            Unauthorized('Say "please",\r\nSet-Cookie: ü\\'),
            {
                "www-authenticate": 'Bearer realm="ImageProcessor", error="invalid_token", '
                'error_description="Say ?please?,??Set-Cookie: ??"'
            },
        ),
        (
            Forbidden("Only for admins."),
            {
                "www-authenticate": (
                    'Bearer realm="ImageProcessor", error="insufficient_scope", error_description="Only for admins."'
                )
            },
        ),
        (RemakePending(), {"retry-after": "5"}),
        (ResultNotReady("Wait."), {"retry-after": "1"}),
        (Unavailable("database", "password wrong"), {"retry-after": "5"}),
    ],
)
def test_headers_that_belong_to_a_problem(error: ImageProcessorError, headers: dict[str, str]) -> None:
    response = problem_of(SCOPE, error)

    assert headers.items() <= dict(response.headers).items()
    assert response.headers["cache-control"] == "no-store"


def test_the_shape_of_a_problem() -> None:
    response = problem_of(SCOPE, InvalidParameter("priority", "must be high"))

    assert response.media_type == "application/problem+json"
    assert json.loads(bytes(response.body)) == {
        "type": "urn:image-processor:problem:validation",
        "title": "Invalid parameter",
        "status": 422,
        "detail": "priority: must be high",
        "instance": "/a%20b/%C3%BC",
        "request_id": "request-1",
        "errors": [{"field": "priority", "message": "must be high"}],
    }


def test_the_cause_of_an_outage_stays_out_of_the_response() -> None:
    response = problem_of(SCOPE, Unavailable("database", "10.0.0.7 said: password wrong"))

    assert not re.search("10.0.0.7|password", bytes(response.body).decode())


async def test_a_problem_reads_the_same_as_latin_1(world):
    response = await world.get("/api/v1/images?größe🙂=1")

    assert response.content.isascii()
    assert response.json()["errors"][0]["field"] == "größe🙂"
