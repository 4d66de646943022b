"""Reads the numbers and the addresses in a thumbor URL."""

import re

# Larger numbers have the same effect as this one, and may be too large for a float.
_LARGEST = 10**9

URL_PUNCTUATION = "~@#$&()*!+=:;,?/'[]"
_MERGED_SLASHES = re.compile(r"\A(https?:/)(?!/)", re.IGNORECASE)


def restore_slashes(address: str) -> str:
    """Turns `http:/` back into `http://`, because many proxies merge two slashes."""
    return _MERGED_SLASHES.sub(r"\1/", address)


def whole(text: str) -> int:
    return int(number_of(text))


def number_of(text: str) -> float:
    return clamp(-_LARGEST, float(text), _LARGEST)


def clamp(minimum: float, number: float, maximum: float) -> float:
    return max(minimum, min(number, maximum))
