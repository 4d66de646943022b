"""Reads SOURCES into each source's fields, with errors that name the source and the field."""

import re
from difflib import get_close_matches
from pathlib import Path

from pydantic import ValidationError

from common.config.source_fields.addresses import HostName
from common.config.source_fields.fields import SourceFields, TrialSource, safe_name
from common.config.value_parsing import understood
from common.errors import WrongConfiguration

__all__ = ["NAME", "HostName", "SourceFields", "TrialSource", "read_source", "read_sources"]

NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


def read_sources(given: object) -> dict[str, SourceFields]:
    """Reads the value of SOURCES.

    Raises WrongConfiguration, which names the source and the field.
    """
    try:
        given = understood("sources", dict[str, object], given)
    except ValueError:
        given = None
    if not isinstance(given, dict):
        example = '{"shop": {"origin": "https://example.com/media/", "public": true}}'
        raise WrongConfiguration(
            "SOURCES", f"must be NAME=ORIGIN, separated by commas, or names with fields, as in {example}"
        )
    if len(given) > 1 and isinstance(given.get("origin"), str) and given.keys() <= SourceFields.model_fields.keys():
        raise WrongConfiguration("SOURCES", "put these fields under the source's name, as in shop: {origin: …}")
    sources = {}
    for name, fields in given.items():
        if not NAME.fullmatch(str(name)):
            raise WrongConfiguration(
                "SOURCES", f"a name may have 1 to 64 letters, digits, _ and -{safe_name(name, ', unlike ')}"
            )
        try:
            sources[str(name)] = read_source(fields)
        except ValueError as error:
            raise WrongConfiguration("SOURCES", f"{name}: {error}") from None
    return sources


def read_source(given: object) -> SourceFields:
    """Reads a source's fields, or its origin alone.

    Raises ValueError, whose text begins with the field.
    """
    if isinstance(given, SourceFields):
        return given
    if given is None or isinstance(given, str | Path):
        given = {"origin": given}
    if not isinstance(given, dict):
        raise ValueError("must be an origin, or fields such as origin and public")
    fields: dict[str, object] = {}
    for key, value in given.items():
        name = str(key).lower().replace("-", "_")
        if name not in SourceFields.model_fields:
            nearest = get_close_matches(name, SourceFields.model_fields, 1)
            advice = (
                f"did you mean {nearest[0]}?" if nearest else f"the fields are {', '.join(SourceFields.model_fields)}"
            )
            raise ValueError(f"there is no such field{safe_name(key, ' as ')}; {advice}")
        if name in fields:
            raise ValueError(f"{name}: is set twice; keep one")
        # An empty value means the default, but an empty prefix means all of the owner's keys, and an empty alias bare
        # paths.
        if value is not None and (value != "" or name in ("key_prefix", "aliases")):
            fields[name] = str(value) if isinstance(value, Path) else value
    try:
        return SourceFields.model_validate(fields)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        where = first["loc"][: 3 if first["loc"][:1] == ("upload_presets",) else 1]
        raise ValueError(": ".join([*map(str, where), first["msg"].removeprefix("Value error, ")])) from None
