"""Adds an operation's errors and headers to /openapi.json, so that generated clients know them.

Most follow from what FastAPI says of the operation: that it needs a token, has a body, or serves ranges. `OWN` has the
rest.
"""

from collections.abc import Iterator
from typing import Any

from gateway.problems import ERRORS, MEDIA_TYPE, STATUSES

Json = dict[str, Any]

KINDS = {kind.slug: kind for kind in (*ERRORS.values(), *STATUSES.values())}
_UNMADE = "not-ready processing-failed"
_ONE_MORE = "invalid-processing too-many-renditions quota-exceeded"
_BY_FORM = "bad-multipart invalid-processing idempotency-mismatch key-taken would-uncover hidden-file quota-exceeded"
_BY_TICKET = "invalid-ticket ticket-expired validation rate-limited unavailable"
# The problems that only some operations have, by their id, which is the route's name.
OWN = {
    "upload_image": f"{_BY_FORM} trashed-file",
    "patch_image": "precondition-failed key-taken would-uncover hidden-file on-hold account-erasing",
    "refuse_hidden_file": "not-found",
    "allow_hidden_file": "not-found",
    "delete_original": "original-needed on-hold",
    "delete_image": "precondition-failed on-hold",
    "issue_ticket": _ONE_MORE,
    "upload_by_ticket": f"{_BY_FORM} {_BY_TICKET}",
    "read_by_ticket": _BY_TICKET,
    "put_announced_file": _BY_TICKET,
    "announce_upload": _ONE_MORE,
    "complete_upload": (
        "not-uploaded key-taken hidden-file too-large unsupported-media-type invalid-processing quota-exceeded "
        "ticket-expired trashed-file would-uncover"
    ),
    "add_without_original": (
        "not-found not-uploaded key-taken hidden-file too-large unsupported-media-type invalid-processing "
        "quota-exceeded ticket-expired too-many-renditions trashed-file would-uncover"
    ),
    "read_image": _UNMADE,
    "read_content": _UNMADE,
    "read_rendition": _UNMADE,
    "make_rendition": f"processing-failed {_ONE_MORE}",
    "retry_one_image": "invalid-processing quota-exceeded",
    "remove_rendition": "rendition-of-upload not-ready",
    "make_link": "invalid-processing",
    "make_links": "invalid-processing",
    "check_processing": (
        "invalid-processing not-found invalid-link link-expired unsupported-media-type too-large origin-failed"
    ),
    "preview_image": "invalid-processing processing-failed origin-failed",
    "show_picture": f"invalid-link link-expired processing-failed unavailable {_ONE_MORE}",
    "show_by_path": "invalid-link link-expired validation invalid-processing too-large unsupported-media-type "
    "rate-limited processing-failed too-many-renditions origin-failed unavailable",
    "delete_account": "on-hold",
    "patch_account": "account-erasing",
    "purge_pictures": "not-found origin-failed",
    "take_url_down": "not-found key-taken origin-failed",
    "issue_archive": "not-found",
    "read_archive": "unavailable",
    "read_events": "events-expired",
    "create_webhook": "quota-exceeded",
}
NEEDING_ORIGINAL = (
    "read_original",
    "patch_image",
    "make_rendition",
    "make_link",
    "check_processing",
    "preview_image",
    "issue_archive",
    "read_archive",
    # These may name a watermark.
    "upload_image",
    "issue_ticket",
    "upload_by_ticket",
    "announce_upload",
    "complete_upload",
    "retry_one_image",
)
WITH_LOCATION = ("upload_image", "upload_by_ticket", "complete_upload", "add_without_original", "create_webhook")
WAITING = (
    "read_image",
    "read_status",
    "read_rendition",
    "make_rendition",
    "upload_image",
    "upload_by_ticket",
    "complete_upload",
    "read_by_ticket",
)

HEADERS = {
    "Accept-Ranges": "`bytes`, if the response is a picture",
    "Cache-Control": "Who may cache the response, and for how long",
    "Cache-Status": (
        "`hit`, `fwd=stale` if only the origin was asked, `fwd=miss` after a render, or `fwd=bypass` for a file"
    ),
    "Cache-Tag": "The tags by which a CDN drops this response, with commas between them",
    "Content-Disposition": "The file's name, if the response is a picture",
    "Content-Range": "Which bytes these are, and how many there are in all",
    "ETag": "For If-Match, If-None-Match and If-Range",
    "Location": "The address of what was created",
    "Preference-Applied": "The wait that was granted, if Prefer asked for one",
    "RateLimit-Limit": "Requests that are allowed in a window",
    "RateLimit-Policy": "The limit and the window's seconds, as in `100;w=60`",
    "RateLimit-Remaining": "Requests that are left in this window",
    "RateLimit-Reset": "Seconds until requests are allowed again",
    "Retry-After": "Seconds after which to retry, if that can help",
    "Server-Timing": "The milliseconds of each stage that ran",
    "Surrogate-Key": "The same tags as in Cache-Tag, with spaces between them",
    "Timing-Allow-Origin": "`*`, if the source is public",
    "Vary": "The request's headers on which the response depends",
    "WWW-Authenticate": "What is wrong with the token (RFC 6750)",
}
OF_STATUS = {
    "206": ["Content-Range"],
    "401": ["WWW-Authenticate"],
    "403": ["WWW-Authenticate"],
    "409": ["Retry-After"],
    "416": ["Content-Range"],
    "429": ["Retry-After", *(name for name in HEADERS if name.startswith("RateLimit"))],
    "502": ["Retry-After"],
    "503": ["Retry-After"],
}


def add_problems(method: str, path: str, operation: Json) -> None:
    """Adds a response for each error status, which lists the problems that have this status."""
    kinds = [KINDS[slug] for slug in sorted(set(_problems(method, path, operation)))]
    for status in sorted({kind.status for kind in kinds}):
        slugs = ", ".join(f"`{kind.slug}`" for kind in kinds if kind.status == status)
        operation["responses"][str(status)] = response_of(slugs, MEDIA_TYPE, "Problem")


def add_response_headers(method: str, operation: Json) -> None:
    for status, response in operation["responses"].items():
        for name in _headers(method, operation, status):
            response.setdefault("headers", {})[name] = {"description": HEADERS[name], "schema": {"type": "string"}}


def add_request_headers(operation: Json) -> None:
    """Adds the headers that ask for a range, or for a wait."""
    names = []
    if "206" in operation["responses"]:
        names += ["If-None-Match", "Range", "If-Range"]
    if operation["operationId"] in WAITING:
        names.append("Prefer")

    for name in names:
        if all(parameter["name"] != name for parameter in operation["parameters"]):
            operation["parameters"].append({"name": name, "in": "header", "schema": {"type": "string"}})


def _problems(method: str, path: str, operation: Json) -> Iterator[str]:
    responses = operation["responses"]
    yield from ("headers-too-large", "internal")
    if "security" in operation:
        yield from ("unauthorized", "forbidden", "validation", "rate-limited", "unavailable")
        if method == "get" and "application/json" in responses.get("200", {}).get("content", ()):
            yield "not-acceptable"
    if "{" in path:
        yield "not-found"
    if "requestBody" in operation:
        yield from ("bad-request", "too-large", "unsupported-media-type")
    if "206" in responses:
        yield "range-not-satisfiable"
    if (method, path) == ("post", "/api/v1/images"):
        yield "import-failed"
    if operation["operationId"] in NEEDING_ORIGINAL:
        yield "original-deleted"
    yield from OWN.get(operation["operationId"], "").split()


def _headers(method: str, operation: Json, status: str) -> Iterator[str]:
    responses = operation["responses"]
    name = operation["operationId"]
    yield from OF_STATUS.get(status, ())
    if name in ("show_picture", "show_by_path") and (status[0] in "23" or status == "404"):
        yield from ("Cache-Tag", "Surrogate-Key")
    if status[0] not in "23":
        return
    if name == "show_by_path":
        yield from ("Cache-Status", "Server-Timing", "Timing-Allow-Origin")
    if method == "get" and ("security" in operation or "206" in responses):
        yield from ("Cache-Control", "Vary")
    if "304" in responses or ("412" in responses and method == "patch"):
        yield "ETag"
    if "206" in responses and status != "304":
        yield from ("Accept-Ranges", "Content-Disposition")
    if name in WAITING:
        yield from ("Preference-Applied", "Retry-After")
    if name in WITH_LOCATION:
        yield "Location"


def response_of(meaning: str, media_type: str, schema: str) -> Json:
    return {"description": meaning, "content": {media_type: {"schema": {"$ref": f"#/components/schemas/{schema}"}}}}
