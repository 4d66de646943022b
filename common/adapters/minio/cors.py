"""Keeps one CORS rule of our own in a bucket, beside the operator's. The MinIO SDK has no calls for CORS.

S3 replaces all rules at once, and uses the first that matches. So the others are written back as they were, and ours comes last.
Source: PutBucketCors in the Amazon S3 API Reference.
"""

import base64
import hashlib
from collections.abc import Callable, Sequence
from http import HTTPStatus
from xml.etree.ElementTree import Element, SubElement, fromstring, tostring

from minio.error import S3Error
from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError

from common.errors import WrongConfiguration

# Sends a method, headers and a body to the bucket's `?cors`.
Request = Callable[[str, dict[str, str], bytes | None], BaseHTTPResponse]

_ROOT, _NAMESPACE = "CORSConfiguration", "http://s3.amazonaws.com/doc/2006-03-01/"
_LONGEST_ID = 255


def allow_uploads(request: Request, bucket: str, prefix: str, origins: Sequence[str]) -> None:
    """Writes only if something has to change. Installations that share a bucket have a rule each, by their `prefix`.

    Blocks. Raises WrongConfiguration if the store refuses."""
    rules, own_id = _read(request, bucket), f"image-processor {prefix}"[:_LONGEST_ID].strip()
    own = [rule for rule in rules if rule.findtext("ID") == own_id]
    rules[:] = [rule for rule in rules if rule not in own]
    missing = {origin for origin in origins if not any({origin, "*"} & _uploaders(rule) for rule in rules)}
    if missing == {origin for rule in own for origin in _uploaders(rule)}:
        return
    if missing:
        rule = SubElement(rules, "CORSRule")
        fields = [("ID", own_id), ("AllowedHeader", "*"), ("AllowedMethod", "PUT")]
        for name, text in fields + [("AllowedOrigin", origin) for origin in sorted(missing)]:
            SubElement(rule, name).text = text
    rules.set("xmlns", _NAMESPACE)
    body = tostring(rules)
    digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    _check(request("PUT", {"Content-MD5": digest, "Content-Type": "application/xml"}, body), bucket)


def _read(request: Request, bucket: str) -> Element:
    answer = request("GET", {}, None)
    if answer.status == HTTPStatus.NOT_FOUND and b"nosuchcorsconfiguration" in answer.data.lower():
        return Element(_ROOT)
    _check(answer, bucket)
    # It comes from the operator's store, whose other answers the SDK parses in the same way.
    rules = fromstring(answer.data)  # noqa: S314  # nosec B314
    for element in rules.iter():
        element.tag = element.tag.rpartition("}")[2]
    if rules.tag != _ROOT:
        raise HTTPError("the response is not a list of CORS rules")
    return rules


def _uploaders(rule: Element) -> set[str | None]:
    """Returns the origins that the rule allows to PUT with any headers."""
    origins, methods, headers = ({each.text for each in rule.findall(f"Allowed{name}")} for name in ("Origin", "Method", "Header"))
    return origins if "PUT" in methods and "*" in headers else set()


def _check(answer: BaseHTTPResponse, bucket: str) -> None:
    if answer.status == HTTPStatus.FORBIDDEN:
        advice = "grant it s3:GetBucketCORS and s3:PutBucketCORS, or allow PUT from these origins there yourself"
        raise WrongConfiguration("CORS_ORIGINS", f"this account may not set the CORS rules of the bucket {bucket}; {advice}")
    if answer.status in (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.METHOD_NOT_ALLOWED):
        advice = "allow PUT from these origins in the store's own settings"
        raise WrongConfiguration("CORS_ORIGINS", f"the store takes no CORS rules for the bucket {bucket}; {advice}")
    if answer.status not in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
        raise S3Error.fromxml(answer)
