"""A time in a query or a JSON body."""

from datetime import datetime
from typing import Annotated

from pydantic import BeforeValidator

from common.domain.times import TIME_RULE, parsed_time


def _read_time(given: object) -> datetime:
    if isinstance(given, str):
        return parsed_time(given)
    raise ValueError(TIME_RULE)


Time = Annotated[datetime, BeforeValidator(_read_time)]
