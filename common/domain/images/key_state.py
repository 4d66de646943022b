"""Where an image stands with its key, such as `products/42.jpg`, and whether it is in the trash.

    Awaits ──completes──▶ Holds ──is replaced──▶ Superseded
                            ▲                        ▲
                            │    trash and restore   │
                            ▼                        ▼
            Unkeyed ◀──▶ Trashed               TrashedVersion

A replacement that loses the contest for its key becomes `Superseded`, and one that is trashed a `TrashedVersion`.
key_moves.py has the rules by which an owner moves, trashes and restores an image.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, ClassVar
from uuid import UUID


@dataclass(frozen=True, slots=True)
class Unkeyed:
    """The image has no key, so only its id finds it."""

    key: ClassVar[None] = None


@dataclass(frozen=True, slots=True)
class Holds:
    """The image is the key's *holder*: its owner and URLs find it by the key."""

    key: str


@dataclass(frozen=True, slots=True)
class Awaits:
    """The image is a *replacement*, which gets the key once a worker has completed it."""

    key: str


@dataclass(frozen=True, slots=True)
class Superseded:
    """The image is an *earlier version*: it has lost the key to another image."""

    key: str


@dataclass(frozen=True, slots=True)
class Trashed:
    """The image is in the trash. Its key, if it had one, is free until a restore gives it back."""

    key: str | None
    at: datetime


@dataclass(frozen=True, slots=True)
class TrashedVersion:
    """An earlier version in the trash. If it went there with its key's holder, that image's restore brings it back."""

    key: str
    at: datetime
    holder_id: UUID | None = None


KeyState = Unkeyed | Holds | Awaits | Superseded | Trashed | TrashedVersion
EarlierVersion = Superseded | TrashedVersion
InTrash = Trashed | TrashedVersion

UNKEYED = Unkeyed()
_NO_FIELDS = dict.fromkeys(("key", "wanted_key", "former_key", "trashed_at", "trashed_key", "trashed_with"))


def holding(key: str | None) -> Holds | Unkeyed:
    return Holds(key) if key else UNKEYED


def key_fields(state: KeyState) -> dict[str, Any]:
    """Returns the state as the six fields that rows and JSON have."""
    match state:
        case Unkeyed() | Holds():
            return _NO_FIELDS | {"key": state.key}
        case Awaits(key):
            return _NO_FIELDS | {"wanted_key": key}
        case Superseded(key):
            return _NO_FIELDS | {"former_key": key}
        case Trashed(key, at):
            return _NO_FIELDS | {"trashed_key": key, "trashed_at": at}
        case TrashedVersion(key, at, holder_id):
            return _NO_FIELDS | {"former_key": key, "trashed_at": at, "trashed_with": holder_id}


def key_state_of(fields: Mapping[Any, Any]) -> KeyState:
    """Reverses `key_fields`."""
    if fields["trashed_at"] and fields["former_key"]:
        return TrashedVersion(fields["former_key"], fields["trashed_at"], fields["trashed_with"])
    if fields["trashed_at"]:
        return Trashed(fields["trashed_key"], fields["trashed_at"])
    if fields["key"]:
        return Holds(fields["key"])
    if fields["wanted_key"]:
        return Awaits(fields["wanted_key"])
    if fields["former_key"]:
        return Superseded(fields["former_key"])
    return UNKEYED
