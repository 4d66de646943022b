"""A principal is the caller of a request."""

import math
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Principal:
    """Who a valid token speaks for: its `sub` and realm roles. `expires_at`: when the token does, in seconds since 1970."""

    subject: str
    roles: frozenset[str] = field(default_factory=frozenset)
    expires_at: float = field(default=math.inf, compare=False)

    @property
    def is_admin(self) -> bool:
        return "admin" in self.roles

    def may_see(self, owner: str) -> bool:
        """Whether the caller may see the images of this owner."""
        return self.is_admin or owner == self.subject
