"""Reads values as people write them.

A setting's type and the unit in its name choose the rule, whatever the source.
"""

import json
import re
from decimal import Decimal
from pathlib import Path
from types import UnionType
from typing import Annotated, Literal, Union, get_args, get_origin

from pydantic import AfterValidator, BeforeValidator, SecretStr

# A pair ends at a separator before the next name, but not within a step's quoted text.
_PAIR = re.compile(r'((?::\s*(?:font\s*=\s*)?"(?:[^"]|"")*+"|.)*?)(?:[,;\n]\s*(?=[\w-]+ *=|$)|\Z)', re.DOTALL)
AddressingStyle = Literal["auto", "path", "virtual"]
YEAR_SECONDS = 365 * 86_400
SECONDS: dict[str, float] = {
    **dict.fromkeys(("ms", "millisecond", "milliseconds"), 0.001),
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86_400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86_400),
    **dict.fromkeys(("y", "year", "years"), YEAR_SECONDS),
}
_NUMBER = r"(?:[0-9]{1,20}(?:\.[0-9]*)?|\.[0-9]+)"
_SIZE = re.compile(rf"({_NUMBER}) *(?:([kmgt])i?b?|b|bytes?)")
_TIME = re.compile(rf"({_NUMBER}) *([a-z]+) *")
# A single comma could be a decimal mark.
_GROUPED = re.compile(r"[0-9]{1,3}(?:(?:,[0-9]{3}){2,}|(?:\s[0-9]{3})+)")
_LOOPBACK = re.compile(r"(?:localhost|127\.0\.0\.1|\[::1\])(?::[0-9]+)?(?:/.*)?")
_SYNONYMS = {"warn": "warning", "prod": "production", "dev": "development", "minio": "s3"}


def understood(name: str, annotation: object, value: object) -> object:
    """Returns the value in the form that pydantic expects for the type.

    Raises ValueError, which never shows the value.
    """
    kind = get_args(annotation)[0] if get_origin(annotation) in (Union, UnionType) else annotation
    container = get_origin(kind)
    if kind is Path and isinstance(value, str | Path):
        return _path(_bare(value) if isinstance(value, str) else value)
    # Spaces and quotes can be part of a password.
    if not isinstance(value, str) or kind is SecretStr:
        return value
    text = _bare(value)
    if container in (list, tuple, set, frozenset):
        return _items(text)
    if container is dict:
        return _pairs(text)
    if container is Literal:
        choices = {str(choice).lower(): choice for choice in get_args(kind)}
        return choices.get(text.lower(), _SYNONYMS.get(text.lower(), text))
    if kind is int and re.fullmatch(r"[0-9]{1,3}\.000", text):
        raise ValueError("the dot could mark decimals or thousands; write the number without it")
    return _number(name, text.lower()) if kind in (int, float) else text


def _bare(text: str) -> str:
    """Removes spaces and the quotes that `docker run --env-file` leaves in."""
    return re.sub(r"""^(["'])((?:(?!\1).)*)\1$""", r"\2", text.strip())


def _path(value: str | Path) -> Path:
    try:
        return Path(re.sub(r"^\$(?:HOME|\{HOME\})(?=/|$)", "~", str(value))).expanduser()
    except RuntimeError:
        raise ValueError("that home folder is unknown; write ~/NAME or the whole path") from None


def _items(text: str) -> list[str]:
    if text.startswith("[") and text.endswith("]"):
        try:
            return [str(item) for item in json.loads(text)]
        except ValueError:
            # A shell has removed the quotes, or they are single ones.
            text = text[1:-1]
    return [_bare(item) for item in re.split(r"[,;\s]+", text) if item]


def _pairs(text: str) -> object:
    try:
        if text.startswith("{"):
            return json.loads(text)
        pairs = (pair.split("=", 1) for pair in _PAIR.findall(text) if pair)
        return {name.strip(): _bare(value) for name, value in pairs}
    except ValueError:
        raise ValueError(
            'must be NAME=VALUE, separated by commas, or JSON, as in {"thumb": "resize:200x200"}'
        ) from None


def _number(name: str, text: str) -> Decimal | float:
    text = re.sub(r"[,\s]", "", text) if _GROUPED.fullmatch(text) else text.replace("_", "")
    if re.fullmatch(rf"[-+]?(?:{_NUMBER}(?:e[-+]?[0-9]{{1,2}})?|inf)", text):
        return Decimal(text)
    if re.fullmatch("0x[0-9a-f]+", text):
        return int(text, 16)
    if name.endswith("_bytes"):
        if size := _SIZE.fullmatch(text):
            return int(Decimal(size[1]) * 1024 ** " kmgt".index(size[2] or " "))
        raise ValueError("must be a size, as in 10MB or 10485760")
    if name.endswith(("_seconds", "_age", "_days")):
        return _time(text, in_days=name.endswith("_days"))
    raise ValueError("must be a number, as in 1000")


def _time(text: str, *, in_days: bool) -> float:
    parts = _TIME.findall(text)
    if not parts or _TIME.sub("", text) or any(unit not in SECONDS for _, unit in parts):
        raise ValueError("must be a number or a time, as in 1.5, 30s, 5min, 2h or 7d")
    # RETENTION_DAYS=6m must not delete after six minutes what was meant to stay for six months.
    if in_days and any(unit == "m" for _, unit in parts):
        raise ValueError("m could mean minutes or months; write min, or days as in 180d")
    return sum(float(number) * SECONDS[unit] for number, unit in parts) / (SECONDS["day"] if in_days else 1)


def _web_address(value: str) -> str:
    scheme, _, rest = (f"http://{value}" if _LOOPBACK.fullmatch(value) else value).partition("://")
    if scheme.lower() not in ("http", "https") or not rest.strip("/"):
        raise ValueError("must begin with http:// or https://")
    return f"{scheme.lower()}://{rest.rstrip('/')}"


def _joined(value: object) -> object:
    items = _items(_bare(value)) if isinstance(value, str) else value
    return ",".join(map(str, items)) if isinstance(items, list) else value


def with_scheme(scheme: str) -> AfterValidator:
    """Marks a secret address that gets this scheme if it has none."""

    def complete(value: SecretStr) -> SecretStr:
        text = _bare(value.get_secret_value())
        return SecretStr(text if "://" in text else f"{scheme}://{text}")

    return AfterValidator(complete)


# An http or https address, without a slash at the end.
WebAddress = Annotated[str, AfterValidator(_web_address)]
# A list of secrets, held as one text with commas.
SecretList = Annotated[SecretStr, BeforeValidator(_joined)]
