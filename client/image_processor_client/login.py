"""The ways to log in.

An API key is sent as it is. The others get an access token from the service's issuer, and renew it.
"""

import os
import re
from dataclasses import KW_ONLY, dataclass, field

KEY_VARIABLE = "IMAGE_PROCESSOR_KEY"
KEY_PREFIX = "ipk_"


@dataclass(frozen=True, slots=True)
class ApiKey:
    """A key that `image-processor keys add` printed.

    Raises ValueError for any other text.
    """

    secret: str = field(repr=False)

    def __post_init__(self) -> None:
        # A key that was read from a file ends with a line break.
        object.__setattr__(self, "secret", str(self.secret).strip())
        # httpx would quote an invalid header in its error.
        if not re.fullmatch(f"{KEY_PREFIX}[!-~]+", self.secret):
            raise ValueError(
                f"An API key is one word that begins with {KEY_PREFIX}. `image-processor keys add` makes one."
            )


def key_from_environment() -> ApiKey | None:
    """Returns the key in IMAGE_PROCESSOR_KEY, or None if that is unset or empty.

    Raises ValueError.
    """
    secret = os.environ.get(KEY_VARIABLE)
    try:
        return ApiKey(secret) if secret else None
    except ValueError as error:
        raise ValueError(f"Check {KEY_VARIABLE}. {error}") from None


@dataclass(frozen=True, slots=True)
class Password:
    """A user's name and password.

    `token_url`: where tokens are. `scope` and `audience`: what to ask for there. Without `token_url`, the service
    supplies the defaults of all three.
    """

    username: str
    password: str = field(repr=False)
    _: KW_ONLY
    client_id: str = "api-gateway-client"
    token_url: str | None = None
    scope: str | None = None
    audience: str | None = None

    @property
    def form(self) -> dict[str, str]:
        """RFC 6749, section 4.3.2."""
        named = {"username": self.username, "password": self.password}
        return {"grant_type": "password", "client_id": self.client_id, **named}


@dataclass(frozen=True, slots=True)
class ClientCredentials:
    """A backend's own client and secret.

    The service's documentation says how an operator creates them.

    `token_url`: where tokens are. `scope` and `audience`: what to ask for there. Without `token_url`, the service
    supplies the defaults of all three.
    """

    client_id: str
    client_secret: str = field(repr=False)
    _: KW_ONLY
    token_url: str | None = None
    scope: str | None = None
    audience: str | None = None

    @property
    def form(self) -> dict[str, str]:
        """RFC 6749, section 4.4.2."""
        return {"grant_type": "client_credentials", "client_id": self.client_id, "client_secret": self.client_secret}
