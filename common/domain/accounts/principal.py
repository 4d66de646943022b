"""A *principal* is the caller of a request. An *account* owns images."""

import hashlib
import math
import re
from dataclasses import dataclass, field, replace
from enum import StrEnum

from common.domain.accounts.payer import Payer
from common.errors import Forbidden

# The names that the service uses itself. No token or key may name one, or its caller would get their images or rates.
# `*` stands for everybody, and `source:NAME` owns the copies of a source that names no owner. The rest are payers.
_RESERVED = re.compile(
    r"\*|source:.*|(?:visitors of|unsigned visitors of|ticket holders of|fetches for) .*|ticket [0-9a-f-]{36}"
)


class Role(StrEnum):
    USER = "user"
    READER = "reader"
    ADMIN = "admin"


@dataclass(frozen=True, slots=True)
class Actor:
    """Who made a change, as in `user:SUB`, and the account that they spoke for."""

    name: str
    account: str | None

    @property
    def pseudonym(self) -> str:
        """The log's name for the actor, as in `user:2bd806c97f0e`."""
        kind, _, name = self.name.partition(":")
        return f"{kind}:{pseudonym(name)}" if name else kind


# The actor of a change that an operator makes on the command line.
COMMAND = Actor("command", None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Principal:
    """The caller that a valid token or API key speaks for.

    Attributes:
        subject: The caller's account.
        expires_at: When the token or key expires, in seconds since 1970.
        key_name: The API key's name, or None for a token.
        key_hash: Tells the API key from a later one with the same name.
        also_sees: Other accounts whose images the caller may see and change.
        person: The token's `sub`, if that isn't the account.
        source_name: The source whose Cloudinary API was called.
        name: The person's name in the token. It must never be logged.
    """

    subject: str
    roles: frozenset[str] = field(default_factory=frozenset)
    expires_at: float = field(default=math.inf, compare=False)
    key_name: str | None = None
    key_hash: str | None = field(default=None, compare=False, repr=False)
    also_sees: frozenset[str] = frozenset()
    person: str | None = None
    source_name: str | None = None
    name: str | None = field(default=None, compare=False, repr=False)

    @property
    def actor(self) -> Actor:
        """The caller, as the audit trail names them."""
        if self.source_name is not None:
            return Actor(f"source:{self.source_name}", self.subject)
        if self.key_name is not None:
            return Actor(f"key:{self.key_name}", self.subject)
        return Actor(f"user:{self.person or self.subject}", self.subject)

    @property
    def is_admin(self) -> bool:
        return "admin" in self.roles

    @property
    def role(self) -> Role:
        """The caller's role here. A token's roles mean that only after `with_checked_roles`."""
        if self.is_admin:
            return Role.ADMIN
        if Role.READER in self.roles:
            return Role.READER
        return Role.USER

    @property
    def payer(self) -> Payer:
        return Payer(self.subject)

    def may_see(self, owner: str) -> bool:
        """Whether the caller may see the images of this owner."""
        return self.is_admin or owner == self.subject or owner in self.also_sees


def with_checked_roles(
    caller: Principal, admin_role: str | None, required_role: str | None, reader_role: str | None = None
) -> Principal:
    """Applies the operator's role settings to a token's caller. API keys stay as they are.

    The returned caller has the role `reader` only if the token has `reader_role`, and `admin` only if it has
    `admin_role`. A token's own roles of these names grant and limit nothing, because they may be another application's.

    `reader_role` is a limit, so it wins over every other role. A token that also has `admin_role` only reads, and only
    its own account.

    Raises Forbidden if `required_role` is set, and the token has none of the three roles.
    """
    if caller.key_name is not None:
        return caller
    roles = caller.roles - {Role.ADMIN, Role.READER}
    if reader_role and reader_role in caller.roles:
        roles |= {Role.READER}
    elif admin_role and admin_role in caller.roles:
        roles |= {Role.ADMIN}
    elif required_role and required_role not in caller.roles:
        raise Forbidden(f"The token lacks the role {required_role}. Ask the operator for it.")
    return caller if roles == caller.roles else replace(caller, roles=roles)


def is_subject(text: str) -> bool:
    """Whether the text is a valid subject: at most 255 ASCII characters (OpenID Connect Core, section 2).

    They must also be printable, because a subject goes into the database and the log.
    """
    return 1 <= len(text) <= 255 and text.isascii() and text.isprintable()


def is_account(text: str) -> bool:
    """Whether a key or a token may name this account."""
    return is_subject(text) and not _RESERVED.fullmatch(text)


def pseudonym(account: str) -> str:
    """Returns the log's name for an account. It is a hash, because a token's subject may be a mail address."""
    if account == "*":
        return account
    return hashlib.sha256(account.encode()).hexdigest()[:12]
