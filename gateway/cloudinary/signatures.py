"""Proves that a request comes from somebody who has a cloud's secret: by its signature, or by basic authentication.

A signature is the hash of the sorted fields followed by the secret: `public_id=cat&timestamp=1700000000SECRET`.

That text doesn't name the action, so a signature for an upload could be replayed to destroy a picture. To limit this,
each action hashes only the fields that it knows. A signature that also covers another action's field then fails.
"""

import hashlib
import hmac
import re
import time
from collections.abc import Collection

from common.domain.sources.cloudinary import Cloud
from common.errors import BadRequest, Unauthorized
from gateway.cloudinary.fields import Fields

VALID_SECONDS = 3600
_TIMESTAMP = re.compile(r"[0-9]{1,13}(?:\.[0-9]{0,20})?")
# A larger timestamp is in milliseconds, as JavaScript counts them.
_MAX_TIMESTAMP_SECONDS = 1e11
_SHA256_DIGITS = 64
_FIELD_IN_VALUE = re.compile(r"&\w+=")


def check_signature(cloud: Cloud, fields: Fields, signed_names: Collection[str]) -> None:
    """Checks that the request has the API key, and a signature of the last hour.

    The signature must cover each field in `signed_names` that the request has.

    Raises Unauthorized, and BadRequest if something is missing or the time is wrong.
    """
    for name in ("api_key", "signature", "timestamp"):
        if not fields.text(name):
            raise BadRequest(f"Missing required parameter - {name}")
    if not _equal_in_constant_time(fields.text("api_key"), cloud.api_key):
        raise Unauthorized("Unknown API key. Use the one in the source's cloudinary_url.")

    signature = fields.text("signature").strip().lower()
    algorithm = _algorithm_of(signature)
    texts = _texts_to_sign(fields, signed_names)
    # Compare all texts, so that the response time doesn't reveal which of them matched.
    matches = [_equal_in_constant_time(signature, _digest(cloud, text, algorithm)) for text in texts]
    if not any(matches):
        raise Unauthorized(f"Invalid Signature {signature[:64]}. String to sign - '{texts[0][:2000]}'.")
    _check_time(fields.text("timestamp"))


def is_signed(cloud: Cloud, fields: Fields, signed_names: Collection[str]) -> bool:
    """Whether `check_signature` passes."""
    try:
        check_signature(cloud, fields, signed_names)
    except BadRequest, Unauthorized:
        return False
    return True


def check_login(cloud: Cloud, api_key: str, api_secret: str) -> None:
    """Checks basic authentication.

    Raises Unauthorized.
    """
    # Always compare both, so that the response time doesn't reveal whether the key was right.
    is_key_right = _equal_in_constant_time(api_key, cloud.api_key)
    is_secret_right = _equal_in_constant_time(api_secret, cloud.api_secret)
    if not (is_key_right and is_secret_right):
        raise Unauthorized("Invalid credentials. Send the API key and the secret of the source's cloudinary_url.")


def response_signature(cloud: Cloud, public_id: str, version: int, request_signature: str) -> str:
    """Signs an upload's result, with the same hash function as the request's signature.

    A browser that uploads directly passes the result on to its application, which checks it by this signature.
    """
    return _digest(cloud, f"public_id={public_id}&version={version}", _algorithm_of(request_signature))


def _texts_to_sign(fields: Fields, signed_names: Collection[str]) -> list[str]:
    """Returns the texts that the sender may have signed, the standard one first."""
    pairs = [f"{name}={fields.text(name)}" for name in sorted(fields.names) if name in signed_names]
    texts = ["&".join(pair.replace("&", "%26") for pair in pairs)]

    # Older SDKs don't escape ampersands, which makes their text ambiguous: the two fields `context=a=b` and
    # `folder=users/7` give the same text as one `context` of "a=b&folder=users/7". A sender could drop the signed
    # folder that way, so the unescaped text is accepted only if no value contains something like `&folder=`.
    if not any(_FIELD_IN_VALUE.search(pair) for pair in pairs):
        texts.append("&".join(pairs))
    return texts


def _check_time(timestamp: str) -> None:
    if not _TIMESTAMP.fullmatch(timestamp):
        raise BadRequest("Invalid timestamp. Send the seconds since 1970.")
    seconds = float(timestamp)
    if seconds > _MAX_TIMESTAMP_SECONDS:
        seconds /= 1000
    if abs(time.time() - seconds) > VALID_SECONDS:
        raise BadRequest(
            "Stale request - its timestamp is more than 1 hour from now. Sign it again, and check the clock."
        )


def _algorithm_of(signature: str) -> str:
    """Tells from a signature's length which hash function made it."""
    return "sha256" if len(signature) == _SHA256_DIGITS else "sha1"


def _digest(cloud: Cloud, text: str, algorithm: str) -> str:
    return hashlib.new(algorithm, (text + cloud.api_secret).encode()).hexdigest()


def _equal_in_constant_time(received: str, expected: str) -> bool:
    return hmac.compare_digest(received.encode(), expected.encode())
