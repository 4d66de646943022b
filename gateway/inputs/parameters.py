"""Refuses unknown query parameters, because a misspelt one would otherwise be ignored."""

from collections import Counter

from fastapi import Request

from common.errors import InvalidParameter
from gateway.state import Caller


async def only_known_parameters(request: Request, caller: Caller) -> None:
    """Allows each parameter of the operation once, and no other. Runs after the token was checked. Raises InvalidParameter."""
    known = {field.alias for field in request.scope["route"].dependant.query_params}
    for name, count in Counter(name for name, _ in request.query_params.multi_items()).items():
        if name not in known:
            there_are = f"there are {', '.join(sorted(known))}" if known else "this address takes none"
            raise InvalidParameter(readable(name), f"there is no such parameter; {there_are}")
        if count > 1:
            raise InvalidParameter(name, "may be given once")


def readable(name: str) -> str:
    """Makes a name that a client sent safe to repeat in an answer: printable and short."""
    return "".join(char if char.isprintable() else "?" for char in name[:100]) or "(without a name)"
