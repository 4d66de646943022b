"""The client with which the commands call the service."""

import httpx

from cli.errors import RequestFailed, WrongUsage
from common.config.settings import Settings
from common.runtime.loopback import DIRECT
from common.runtime.tls import trusting_also
from image_processor_client import AsyncClient, ImageProcessorError, Password, Refused

TIMEOUT_SECONDS = 60
# How long a command waits for a service that restarts. Only the time limits the attempts.
PATIENCE_SECONDS = 120
ATTEMPTS = 1000


def connect(
    settings: Settings,
    url: str,
    user: str,
    password: str,
    *,
    token_url: str | None = None,
    patience_seconds: float = PATIENCE_SECONDS,
) -> AsyncClient:
    """`token_url`: where tokens are; by default, the service says that."""
    http = httpx.AsyncClient(
        timeout=TIMEOUT_SECONDS,
        mounts=DIRECT,
        verify=trusting_also(settings.tls_ca_file),
        # The commands limit what they do at once.
        limits=httpx.Limits(max_connections=None, max_keepalive_connections=None),
    )
    login = Password(user, password, client_id=settings.keycloak_client_id, token_url=token_url)
    return AsyncClient(url, login, http=http, max_attempts=ATTEMPTS, max_seconds=patience_seconds)


async def fetch_token(settings: Settings, url: str, user: str, password: str, token_url: str | None = None) -> str:
    """Returns an access token, without waiting for a service that is away. The arguments are those of `connect`. Raises
    RequestFailed and WrongUsage."""
    async with connect(settings, url, user, password, token_url=token_url, patience_seconds=0) as client:
        try:
            return await client.token()
        except httpx.InvalidURL as error:
            raise WrongUsage(f"--url: {error}; write the address as in http://localhost:3000") from None
        except Refused as error:
            advice = "; check --user and --password" if error.status == 401 else ""
            raise RequestFailed(f"No token: {error}{advice}") from None
        except ImageProcessorError as error:
            raise RequestFailed(f"No token: {error}") from None


def token_url_of(issuer: str) -> str:
    return f"{issuer}/protocol/openid-connect/token"
