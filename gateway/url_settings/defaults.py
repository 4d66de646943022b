"""Checks a source's `defaults`, the query that applies to all its URLs."""

from common.errors import InvalidParameter, WrongConfiguration
from gateway.dialects import imgix
from gateway.dialects.imgix.query import Query, with_plain_separators
from gateway.dialects.imgix.times import time_in

# `defaults` can't have a preset or a signature (`s`), which belong to a single URL.
_PER_URL_PARAMETERS = {"preset", "s"}


def check_defaults(source_name: str, query: str) -> None:
    """Raises WrongConfiguration unless the query can apply to every URL of the source."""
    try:
        problem = _find_problem(query)
    except InvalidParameter as error:
        problem = error.detail
    if problem:
        raise WrongConfiguration("SOURCES", f"{source_name}: defaults: {problem}")


def _find_problem(query: str) -> str | None:
    """Returns why a query is unfit for `defaults`. Raises InvalidParameter if no URL could have it either."""
    is_well_formed = all("=" in pair for pair in query.split("&") if pair)
    if not is_well_formed or Query(query).unread.keys() & _PER_URL_PARAMETERS:
        return "must be a query without preset and s, as in auto=format&q=70"
    # The operator means a text, which may be a protection, and a time would draw nothing.
    if any(map(time_in, with_plain_separators(query).split("&"))):
        return "can't have a time in t, which draws nothing; write txt in place of t"
    # A URL could override `orient`. The picture would then turn beneath an area that the defaults hide, and show it.
    has_orient = imgix.parse(query, {}).as_stored
    if has_orient:
        return "can't have orient, which depends on the file; put it in the URLs, or use rot"
    return None
