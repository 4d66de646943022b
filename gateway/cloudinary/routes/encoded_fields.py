"""Reads the fields of a request to Cloudinary's API from a query, a URL-encoded form or JSON.

A signature may cover fields that this service doesn't use, so all fields are kept. Every function raises BadRequest.
"""

import json
from urllib.parse import parse_qsl

from common.errors import BadRequest
from gateway.cloudinary.fields import Fields
from gateway.http.multipart import FORM_ALLOWANCE_BYTES
from gateway.http.multipart_text import MUST_BE_UTF8, utf8_text

MAX_FIELDS = 300
NOT_UTF8 = f"Every field but file {MUST_BE_UTF8}."


def add_query(fields: Fields, query: bytes) -> None:
    """Adds the fields of a query or of a URL-encoded form."""
    try:
        pairs = parse_qsl(decode_text(query), errors="strict", max_num_fields=MAX_FIELDS)
    except ValueError:
        raise BadRequest(f"A form may have {MAX_FIELDS} fields, in UTF-8.") from None

    for name, value in pairs:
        fields.add(name, value)


def add_json(fields: Fields, body: bytes) -> None:
    """Adds the members of a JSON object, as a form would have sent them."""
    try:
        # Numbers stay as they are written, because the signature covers that text.
        members = json.loads(body, parse_int=str, parse_float=str)
    except ValueError, RecursionError:
        members = None
    if not isinstance(members, dict):
        raise BadRequest("The body must be a JSON object.")

    for name, value in members.items():
        if isinstance(value, list):
            list_name = name.removesuffix("[]") + "[]"
            for item in value:
                fields.add(list_name, _json_text(item))
        else:
            fields.add(name, _json_text(value))


def decode_text(content: bytes) -> str:
    try:
        return utf8_text(content)
    except UnicodeError:
        raise BadRequest(NOT_UTF8) from None


def check_fields_size(size_bytes: int) -> None:
    """Refuses a body that has too many bytes besides its file."""
    if size_bytes > FORM_ALLOWANCE_BYTES:
        raise BadRequest(
            f"The fields beside the file may have {FORM_ALLOWANCE_BYTES} bytes. A file as text must be a data URI."
        )


def _json_text(value: object) -> str:
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if not isinstance(value, str):
        raise BadRequest("Each value in the body must be a text, a number, true or false, or a list of those.")
    # JSON can spell half of a surrogate pair, which `decode_text` refuses.
    return decode_text(value.encode(errors="surrogatepass"))
