"""A boolean field of a JSON body takes only `true` or `false`."""

import json

import pytest
from pydantic import ValidationError

from gateway.jobs.routes import CancellationRequest
from gateway.requests.options import ImportRequest
from gateway.tickets.routes.direct_uploads import AnnouncedFile
from gateway.webhooks.routes import WebhookChanges
from tests.support.api.gateway import slug
from tests.support.api.replacements import announce

REQUIRED = {
    AnnouncedFile: {"size_bytes": 1, "sha256": "0" * 64},
    CancellationRequest: {"owner": "alice"},
    ImportRequest: {"url": "http://localhost/a.jpg"},
}
BOOLEANS = [
    (AnnouncedFile, "replace"),
    (ImportRequest, "replace"),
    (CancellationRequest, "dry_run"),
    (WebhookChanges, "enabled"),
]


def read(model, name, value):
    body = json.dumps(REQUIRED.get(model, {}) | {name: value})
    return getattr(model.model_validate_json(body), name)


@pytest.mark.parametrize(("model", "name"), BOOLEANS)
def test_a_boolean_is_no_number_or_string(model, name):
    assert [read(model, name, value) for value in (True, False)] == [True, False]
    for value in (0, 1, "true", "no"):
        with pytest.raises(ValidationError, match="valid boolean"):
            read(model, name, value)


async def test_a_wrong_type_gets_422(world):
    assert slug(await announce(world, b"file", replace=0)) == (422, "validation")
