"""Opens the adapters that check tokens and API keys."""

from contextlib import AsyncExitStack
from typing import TYPE_CHECKING

from common.config.settings import Settings
from common.ports.issuer import Endpoints, IssuerDiscovery, IssuerKeyStore, TokenVerifier

if TYPE_CHECKING:
    from common.adapters.api_keys import ApiKeyVerifier
    from common.adapters.dev_issuer import DevIssuer
    from common.adapters.sql.connections.database import Database


def with_api_keys(tokens: TokenVerifier | None, database: Database, stack: AsyncExitStack) -> ApiKeyVerifier:
    from common.adapters.api_keys import ApiKeyVerifier
    from common.adapters.sql.accounts.api_keys import ApiKeyStore

    verifier = ApiKeyVerifier(ApiKeyStore(database), tokens)
    stack.push_async_callback(verifier.close)
    return verifier


def open_login(
    settings: Settings, stack: AsyncExitStack, store: IssuerKeyStore | None = None
) -> tuple[TokenVerifier, IssuerDiscovery | None]:
    from common.adapters.keycloak import KeycloakTokenVerifier, RemoteJwks
    from common.adapters.oidc import DiscoveredJwks, OidcTokenVerifier

    times = settings.jwks_refresh_seconds, settings.jwks_cooldown_seconds, settings.service_timeout_seconds
    roles = settings.oidc_roles_claim
    owner = settings.oidc_owner_claim
    if settings.oidc_issuer:
        found = DiscoveredJwks(settings.oidc_issuer, *times, ca_file=settings.tls_ca_file, store=store)
        stack.push_async_callback(found.close)
        return OidcTokenVerifier(settings.oidc_issuer, settings.oidc_audience, found, roles, owner_claim=owner), found
    keys = RemoteJwks(settings.jwks_url, *times, ca_file=settings.tls_ca_file, store=store)
    stack.push_async_callback(keys.close)
    return KeycloakTokenVerifier(
        settings.issuer, settings.keycloak_client_id, keys, roles_claim=roles, owner_claim=owner
    ), None


async def discover_issuer(settings: Settings) -> Endpoints:
    """Returns the addresses of the issuer of tokens, without opening the other ports.

    Raises Unavailable.
    """
    async with AsyncExitStack() as stack:
        _, discovery = open_login(settings, stack)
        return await discovery.endpoints() if discovery else Endpoints.of_realm(settings.issuer)


def open_dev_issuer(settings: Settings) -> DevIssuer:
    """Opens the standalone mode's token issuer, which uses Keycloak's URLs."""
    from common.adapters.dev_issuer import DevIssuer

    return DevIssuer(
        settings.keycloak_public_url or settings.keycloak_url,
        settings.keycloak_realm,
        settings.keycloak_client_id,
        settings.data_dir / "issuer.pem",
    )
