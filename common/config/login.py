"""Settings for who issues tokens, and what the tokens must say."""

from pydantic import BaseModel, Field

from common.config.spelling import WebAddress


class LoginSettings(BaseModel, title="Login", defer_build=True):
    keycloak_url: WebAddress = Field(
        "http://localhost:8080", description="Keycloak's address for the gateway, which fetches the realm's keys there"
    )
    keycloak_public_url: WebAddress | None = Field(
        None, description="Keycloak's address for clients, which is the issuer in their tokens; default: KEYCLOAK_URL"
    )
    keycloak_realm: str = Field("ImageProcessor", description="Keycloak realm of the users")
    keycloak_client_id: str = Field("api-gateway-client", description="client that tokens must be for (aud or azp)")
    jwks_refresh_seconds: float = Field(300, gt=0, description="how often the gateway fetches the realm's keys")
    jwks_cooldown_seconds: float = Field(10, gt=0, description="shortest time between two fetches of the keys")
    high_priority_role: str | None = Field(
        None, description="realm role that may use priority=high, as admins may; default: everybody"
    )

    @property
    def issuer(self) -> str:
        return f"{self.keycloak_public_url or self.keycloak_url}/realms/{self.keycloak_realm}"

    @property
    def jwks_url(self) -> str:
        return f"{self.keycloak_url}/realms/{self.keycloak_realm}/protocol/openid-connect/certs"
