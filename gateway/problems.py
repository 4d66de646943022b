"""Translates errors into HTTP responses.

No other module knows which status belongs to an error.

Every error is `application/problem+json` (RFC 9457), with the headers that its status needs: the challenge of a 401 or
403 (RFC 6750), or `Retry-After`. The response to an internal error contains only the request's id.
"""

import json
import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import quote

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from pydantic import BaseModel, Field
from pydantic.json_schema import SkipJsonSchema
from starlette.exceptions import HTTPException
from starlette.routing import Match
from starlette.types import Scope

from common import errors
from common.domain.delivery.link import PREFIX, is_private
from common.domain.sources.cloudinary import API_PREFIX, API_VERSION
from common.errors import ImageProcessorError
from common.observability.telemetry import log
from gateway.dialects.url_parser import PREFIXES

MEDIA_TYPE = "application/problem+json"
ANY_ORIGIN = {"Access-Control-Allow-Origin": "*"}
# How long caches may keep the answer that a picture is missing, in seconds.
MISSING_MAX_AGE = 60
# Where anybody may see pictures, from pages of any origin.
PICTURES = PREFIX, *PREFIXES
UNAVAILABLE_SECONDS = "5"
METHODS = ("DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE")
# A path that is refused for its length would take milliseconds to quote.
QUOTED_CHARACTERS = 10_000
# Also at the addresses that a wrong `upload_prefix` leads to.
_CLOUDINARY_CALL = re.compile(rf"(?:/cloudinary|/api|/v1|/){{0,4}}/{API_VERSION}/")
_WRONG_PREFIX = (
    "Cloudinary's API isn't at this address. In CLOUDINARY_URL, "
    "upload_prefix must be this server's address and /cloudinary, "
    "or the address of CLOUDINARY_HOST alone, without a slash at the end."
)
# Characters that an error_description must not contain (RFC 6750, section 3).
_NOT_QUOTED = re.compile(r"[^\x20-\x21\x23-\x5b\x5d-\x7e]")


# The names and types of these two are part of the contract.
class FieldError(BaseModel):
    field: str
    message: str


class Problem(BaseModel):
    """An error (RFC 9457). `detail` says what to do about it. `errors` lists the fields that are wrong."""

    type: str
    title: str
    status: int
    detail: str
    instance: str
    request_id: str
    code: str | None = Field(None, description="tells some problems from others of the same type")
    errors: list[FieldError] | None = None
    send_to: str | None = Field(
        None, description="for `too-large`: another route for uploads, which takes larger files"
    )
    # Only for Cloudinary's SDKs. The one for Python takes a response without this member for a success.
    error: SkipJsonSchema[dict[str, str] | None] = None


@dataclass(frozen=True, slots=True)
class Kind:
    """How clients see an error.

    `slug` is the last part of the problem's `type`, and never changes.
    """

    status: int
    slug: str
    title: str

    @property
    def urn(self) -> str:
        return f"urn:image-processor:problem:{self.slug}"


BAD_REQUEST = Kind(400, "bad-request", "Bad request")
VALIDATION = Kind(422, "validation", "Invalid parameter")
NOT_FOUND = Kind(404, "not-found", "Not found")
PRECONDITION_FAILED = Kind(412, "precondition-failed", "Precondition failed")
QUOTA_EXCEEDED = Kind(409, "quota-exceeded", "Quota exceeded")
UNAVAILABLE = Kind(503, "unavailable", "Temporarily unavailable")
INTERNAL = Kind(500, "internal", "Internal error")
HEADERS_TOO_LARGE = Kind(431, "headers-too-large", "Headers too large")

ERRORS: dict[type[ImageProcessorError], Kind] = {
    errors.BadRequest: BAD_REQUEST,
    errors.StalledBody: BAD_REQUEST,
    errors.BadMultipart: Kind(400, "bad-multipart", "Malformed upload"),
    errors.InvalidParameter: VALIDATION,
    errors.AddressRefused: VALIDATION,
    errors.UnsupportedOptions: VALIDATION,
    errors.InvalidProcessing: Kind(422, "invalid-processing", "Invalid processing"),
    errors.UnsupportedMedia: Kind(415, "unsupported-media-type", "Unsupported media type"),
    errors.TooLarge: Kind(413, "too-large", "Too large"),
    errors.HeadersTooLarge: HEADERS_TOO_LARGE,
    errors.Misdirected: Kind(421, "misdirected", "Misdirected request"),
    errors.Unauthorized: Kind(401, "unauthorized", "Unauthorized"),
    errors.Forbidden: Kind(403, "forbidden", "Forbidden"),
    errors.InvalidLink: Kind(403, "invalid-link", "Invalid link"),
    errors.SignatureNeeded: Kind(403, "invalid-link", "Invalid link"),
    errors.ImageNotFound: NOT_FOUND,
    errors.AddressUnknown: NOT_FOUND,
    errors.NoSuchRendition: NOT_FOUND,
    errors.NotYetPublic: NOT_FOUND,
    errors.InvalidPath: NOT_FOUND,
    errors.CloudUnknown: NOT_FOUND,
    errors.FileLost: NOT_FOUND,
    errors.FileWithheld: NOT_FOUND,
    errors.SourceUnknown: NOT_FOUND,
    errors.ImageTrashed: NOT_FOUND,
    errors.WebhookNotFound: NOT_FOUND,
    errors.AccountNotFound: NOT_FOUND,
    errors.OnHold: Kind(409, "on-hold", "On hold"),
    errors.AccountInUse: Kind(409, "account-in-use", "Account in use"),
    errors.AccountErasing: Kind(409, "account-erasing", "Account is being erased"),
    errors.LinkExpired: Kind(410, "link-expired", "Link expired"),
    errors.InvalidTicket: Kind(403, "invalid-ticket", "Invalid ticket"),
    errors.TicketExpired: Kind(410, "ticket-expired", "Ticket no longer valid"),
    errors.NotUploaded: Kind(409, "not-uploaded", "Not uploaded"),
    errors.ImportFailed: Kind(422, "import-failed", "Import failed"),
    errors.OriginFailed: Kind(502, "origin-failed", "Origin failed"),
    errors.OriginRefused: Kind(502, "origin-failed", "Origin failed"),
    errors.EventsExpired: Kind(410, "events-expired", "Events expired"),
    errors.RateLimited: Kind(429, "rate-limited", "Too many requests"),
    errors.NotAcceptable: Kind(406, "not-acceptable", "Not acceptable"),
    errors.RenditionOfUpload: Kind(409, "rendition-of-upload", "Rendition of the upload"),
    errors.FileTrashed: Kind(409, "trashed-file", "Trashed file"),
    errors.ImagePrivate: Kind(409, "private-image", "Private image"),
    errors.FileHidden: Kind(409, "hidden-file", "Hidden file"),
    errors.KeyTaken: Kind(409, "key-taken", "Key taken"),
    errors.WouldUncover: Kind(409, "would-uncover", "Would uncover"),
    errors.PreconditionFailed: PRECONDITION_FAILED,
    errors.ImageChanged: PRECONDITION_FAILED,
    errors.IdempotencyMismatch: Kind(409, "idempotency-mismatch", "Idempotency key used already"),
    errors.QuotaExceeded: QUOTA_EXCEEDED,
    errors.TooManyTickets: QUOTA_EXCEEDED,
    errors.TooManyWebhooks: QUOTA_EXCEEDED,
    errors.TooManyRenditions: Kind(409, "too-many-renditions", "Too many renditions"),
    errors.OriginalDeleted: Kind(409, "original-deleted", "Original deleted"),
    errors.OriginalNeeded: Kind(409, "original-needed", "Original needed"),
    errors.ResultNotReady: Kind(409, "not-ready", "Not ready"),
    errors.ProcessingFailed: Kind(409, "processing-failed", "Processing failed"),
    errors.TryLater: UNAVAILABLE,
    errors.Unavailable: UNAVAILABLE,
    errors.Full: UNAVAILABLE,
    errors.VariantLost: UNAVAILABLE,
    errors.StoreFault: UNAVAILABLE,
    errors.Unreadable: UNAVAILABLE,
    errors.Archived: UNAVAILABLE,
    errors.ResultLost: UNAVAILABLE,
    errors.Overloaded: UNAVAILABLE,
    errors.PassedOn: UNAVAILABLE,
    errors.RemakePending: UNAVAILABLE,
    # A request can't cause these, so here they are bugs.
    errors.NoResponse: INTERNAL,
    errors.BlobNotFound: INTERNAL,
    errors.UnreadableMessage: INTERNAL,
    errors.PictureRefused: INTERNAL,
    errors.RenderInterrupted: INTERNAL,
    errors.NotMigrated: INTERNAL,
    errors.FolderNotMigrated: INTERNAL,
    errors.LaterMajorVersion: INTERNAL,
    errors.WrongConfiguration: INTERNAL,
}

# Errors that the framework raises with a status only.
STATUSES: dict[int, Kind] = {
    404: NOT_FOUND,
    405: Kind(405, "method-not-allowed", "Method not allowed"),
    416: Kind(416, "range-not-satisfiable", "Range not satisfiable"),
}

# Describes the problems of every operation for OpenAPI.
DOCUMENTED: dict[int | str, dict[str, Any]] = {
    "default": {
        "description": "A problem. Its `type` says which one (RFC 9457).",
        "model": Problem,
        "content": {MEDIA_TYPE: {"schema": {"$ref": "#/components/schemas/Problem"}}},
    }
}


def kind_of(error: ImageProcessorError) -> Kind:
    """Returns the kind of an error, or else that of its closest base class."""
    return next((ERRORS[type_] for type_ in type(error).__mro__ if type_ in ERRORS), INTERNAL)


def problem(
    scope: Scope,
    kind: Kind,
    detail: str,
    headers: Mapping[str, str] | None = None,
    wrong_fields: Sequence[FieldError] | None = None,
    send_to: str | None = None,
    code: str | None = None,
) -> Response:
    is_from_sdk = _CLOUDINARY_CALL.match(scope["path"][:QUOTED_CHARACTERS]) is not None
    if is_from_sdk and kind.status in (404, 405) and not scope["path"].startswith(API_PREFIX):
        # an application may take a 404 to mean that its picture is gone
        kind = BAD_REQUEST
        detail = _WRONG_PREFIX
    content = Problem(
        type=kind.urn,
        title=kind.title,
        status=kind.status,
        detail=detail,
        instance=quote(scope["path"][:QUOTED_CHARACTERS], safe="/:@!$&'()*+,;=~"),
        request_id=scope["state"]["request_id"],
        errors=list(wrong_fields) if wrong_fields else None,
        send_to=send_to,
        code=code,
        error={"message": detail} if is_from_sdk else None,
    )
    # Pages of any origin show linked pictures, and caches in front keep what is gone from asking again and again.
    is_link = scope["path"].startswith(PICTURES)
    cache_control = f"public, max-age={MISSING_MAX_AGE}" if is_link and kind.status in (404, 410) else "no-store"
    if is_private(scope["path"]):
        cache_control = "private, no-store"
    return Response(
        # Only ASCII, because Dart's `http` reads this media type as Latin-1.
        json.dumps(content.model_dump(exclude_none=True), ensure_ascii=True, separators=(",", ":")),
        kind.status,
        headers={"Cache-Control": cache_control, **(ANY_ORIGIN if is_link else {}), **(headers or {})},
        media_type=MEDIA_TYPE,
    )


def internal_problem(scope: Scope) -> Response:
    return problem(scope, INTERNAL, "Something went wrong on our side. Our log has it under this request id.")


def problem_of(scope: Scope, error: ImageProcessorError) -> Response:
    wrong_fields = (
        [FieldError(field=error.field, message=error.message)] if isinstance(error, errors.InvalidParameter) else None
    )
    send_to = error.send_to if isinstance(error, errors.TooLarge) else None
    return problem(scope, kind_of(error), error.detail, _headers(scope, error), wrong_fields, send_to, error.code)


def _headers(scope: Scope, error: ImageProcessorError) -> dict[str, str]:
    match error:
        case errors.Unauthorized(token_given=False):
            return {"WWW-Authenticate": _challenge(scope)}
        case errors.Unauthorized():
            return {"WWW-Authenticate": _challenge(scope, error="invalid_token", error_description=error.detail)}
        case errors.Forbidden():
            return {"WWW-Authenticate": _challenge(scope, error="insufficient_scope", error_description=error.detail)}
        case errors.FileLost() | errors.FileWithheld():  # the file may be back in a moment
            return {"Cache-Control": "private, no-store" if is_private(scope["path"]) else "no-store"}
        case errors.ResultNotReady():
            return {"Retry-After": "1"}
        case errors.NotAcceptable():
            return {"Vary": "Accept, Authorization"}
        case errors.RateLimited():
            # draft-ietf-httpapi-ratelimit-headers-06
            return {
                "Retry-After": str(error.reset_seconds),
                "RateLimit-Limit": str(error.limit),
                "RateLimit-Remaining": "0",
                "RateLimit-Reset": str(error.reset_seconds),
                "RateLimit-Policy": f"{error.limit};w={error.window_seconds}",
            }
        case errors.TryLater() | errors.OriginFailed():
            return {"Retry-After": UNAVAILABLE_SECONDS}
        case _:
            return {}


def _challenge(scope: Scope, **parameters: str) -> str:
    realm = scope["app"].state.gateway.settings.keycloak_realm
    quoted = (f'{name}="{_NOT_QUOTED.sub("?", value)}"' for name, value in {"realm": realm, **parameters}.items())
    return f"Bearer {', '.join(quoted)}"


def log_unavailable(request: Request, error: errors.TryLater) -> None:
    """Warns of a 503.

    An overload gets one warning a second, and its other reasons go into their requests' lines.
    """
    if error.service in ("gateway", "workers"):
        if time.monotonic() < getattr(request.app.state, "quiet_until", 0):
            request.state.refusal = error.reason
            return
        request.app.state.quiet_until = time.monotonic() + 1
    log.warning("answered as unavailable", service=error.service, reason=error.reason)


def install_problems(app: FastAPI) -> None:
    """Makes the application turn expected errors into problems.

    The middleware handles all others, and logs their traceback.
    """

    def on_error(request: Request, error: ImageProcessorError) -> Response:
        if kind_of(error) is INTERNAL:
            raise error
        if isinstance(error, errors.TryLater):
            log_unavailable(request, error)
        return problem_of(request.scope, error)

    def on_http_exception(request: Request, error: HTTPException) -> Response:
        headers = dict(error.headers or {})
        detail = str(error.detail)
        if error.status_code == 404:
            detail = "There is nothing at this address; /docs lists all addresses."
        elif error.status_code == 405:
            # Mounted applications take GET and HEAD, but don't say so.
            headers["Allow"] = allowed = ", ".join(_allowed_methods(app, request.scope)) or "GET, HEAD"
            detail = f"This address takes {allowed}."
        return problem(request.scope, STATUSES.get(error.status_code, BAD_REQUEST), detail, headers)

    def on_validation(request: Request, error: RequestValidationError) -> Response:
        wrong_fields = [
            FieldError(field=_field(found["loc"]), message=found["msg"].removeprefix("Value error, "))
            for found in error.errors()
        ]
        detail = "; ".join(f"{found.field}: {found.message}" for found in wrong_fields)
        return problem(request.scope, VALIDATION, detail, wrong_fields=wrong_fields)

    app.exception_handler(ImageProcessorError)(partial(_handle, on_error))
    app.exception_handler(HTTPException)(partial(_handle, on_http_exception))
    app.exception_handler(RequestValidationError)(partial(_handle, on_validation))


async def _handle(handler: Callable[[Request, Any], Response], request: Request, error: Exception) -> Response:
    response = handler(request, error)
    drop_traceback(error)
    return response


def drop_traceback(error: BaseException) -> None:
    """Call this before the response is sent, which a client can delay.

    A traceback keeps the variables of its functions, such as the megabytes that were parsed of a refused picture.
    """
    earlier = error.__context__, error.__cause__
    error.__traceback__ = error.__context__ = error.__cause__ = None
    # A parser may keep its error. With the traceback, that is a cycle, which would stay until the garbage is collected.
    for each in filter(None, earlier):
        drop_traceback(each)


def _field(location: Sequence[Any]) -> str:
    """Leaves out the first part, which says whether it was in the path, the query or a header."""
    return ".".join(str(part) for part in location[1:]) or str(location[0])


def _allowed_methods(app: FastAPI, scope: Scope) -> list[str]:
    """Returns the methods of all routes at this address.

    The framework would only name those of the first one.
    """
    # Only a parameter can be that long, and each route would read all of it.
    scope = {**scope, "path": re.sub(r"[^/]{100,}", "long", scope["path"])}
    routes = [route for route in app.router.routes if route.matches({**scope})[0] is not Match.NONE]
    return [
        method
        for method in METHODS
        if any(route.matches({**scope, "method": method})[0] is Match.FULL for route in routes)
    ]
