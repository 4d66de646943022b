"""The ports to the issuer of tokens.

They cover what it says about itself, its last known public keys, and the check of its tokens.
"""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Protocol

from common.domain.accounts.principal import Principal

MAX_DOCUMENT_CHARACTERS = 65_536


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoints:
    """An issuer's exact name and its addresses.

    One that serves only programs may have no login page.
    """

    issuer: str
    keys: str
    token: str | None
    authorization: str | None
    logout: str | None

    @classmethod
    def of_realm(cls, issuer: str) -> Endpoints:
        """Returns Keycloak's addresses, which are known without asking it."""
        base = f"{issuer}/protocol/openid-connect"
        return cls(
            issuer=issuer,
            keys=f"{base}/certs",
            token=f"{base}/token",
            authorization=f"{base}/auth",
            logout=f"{base}/logout",
        )


class IssuerDiscovery(Protocol):
    """Finds the issuer's name and addresses."""

    async def endpoints(self) -> Endpoints:
        """Returns what the issuer said last.

        Raises Unavailable if it has never responded.
        """


class IssuerKeyStore(Protocol):
    """Holds one document for each address from which keys are fetched.

    Ages count by the store's clock, so gateways' clocks may differ.
    """

    async def save(self, address: str, document: str, age: Callable[[], timedelta]) -> None:
        """Replaces the address's document, unless that one was fetched later.

        `age` returns the time since the fetch began. It is called after any wait for a connection.
        """

    async def load(self, address: str, max_age: timedelta) -> str | None:
        """Returns the document.

        Returns None if it is missing, older than `max_age` or longer than MAX_DOCUMENT_CHARACTERS.
        """


class TokenVerifier(Protocol):
    """Checks access tokens.

    The one in `Ports` also checks API keys, and refuses a revoked one after at most 3 seconds.
    """

    async def verify(self, token: str) -> Principal:
        """Returns who the token speaks for.

        Raises Unauthorized, whose detail says what is wrong with the token, or Unavailable if the realm's keys could
        never be fetched, or the API keys can't be read.
        """

    async def check(self) -> None:
        """Checks that the issuer responds.

        Raises Unavailable if it does not, even while its known keys still verify tokens.
        """
