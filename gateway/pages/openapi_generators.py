"""Adapts the responses in /openapi.json to what the generators of clients can read."""

from gateway.http.negotiation import JSON
from gateway.pages.openapi_responses import Json

BINARY = {"type": "string", "format": "binary"}
# Generators of TypeScript join an operation's successful responses into one type, and have no field of "resource or
# string". So beside JSON, other media types get a schema that no JSON value matches, which is `never` in TypeScript. An
# empty `enum` would do that too, but openapi-python-client refuses it. For `null`, OpenAPI Generator imports a model
# that doesn't exist.
NO_JSON = {
    "allOf": [{"type": "string"}, {"type": "boolean"}],
    "description": "Not JSON. Read the body as bytes or as a stream.",
}


def adapt_to_generators(operation: Json) -> None:
    _leave_json_the_only_value(operation)
    _mark_downloads(operation)


def _mark_downloads(operation: Json) -> None:
    """Adds the only media type that openapi-python-client reads as a file."""
    for response in operation["responses"].values():
        content = response.get("content")
        if content and not any(kind.startswith("text/") or kind.endswith("json") for kind in content):
            content["application/octet-stream"] = {"schema": BINARY}


def _leave_json_the_only_value(operation: Json) -> None:
    responses = operation["responses"]
    content = responses.get("200", {}).get("content", {})
    if JSON not in content or len(content) == 1:
        return
    # JSON comes first, because OpenAPI Generator reads only the first schema.
    responses["200"]["content"] = {JSON: content[JSON]} | {
        kind: {"schema": NO_JSON} for kind in content if kind != JSON
    }
    if "206" in responses:
        # With JSON, because openapi-fetch doesn't skip a response whose every type is `never`.
        responses["206"]["content"] = responses["200"]["content"]
        responses["206"]["description"] += ". Always of the picture: JSON is listed only for generated clients"
