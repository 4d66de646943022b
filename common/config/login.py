"""Settings for who issues tokens, and what the tokens must say.

The issuer is Keycloak by default. OIDC_ISSUER replaces it with any other OpenID Connect issuer, and API_KEYS_ONLY
turns tokens off.
"""

from typing import Self

from pydantic import BaseModel, Field, field_validator, model_validator

from common.config.value_parsing import WebAddress
from common.errors import WrongConfiguration


class LoginSettings(BaseModel, title="Login", defer_build=True):
    api_keys_only: bool = Field(
        False,
        description="accept only API keys, so that the service needs neither Keycloak nor another issuer of tokens",
    )
    keycloak_url: WebAddress = Field(
        "http://localhost:8080", description="Keycloak's address for the gateway, which fetches the realm's keys there"
    )
    keycloak_public_url: WebAddress | None = Field(
        None, description="Keycloak's address for clients, which is the issuer in their tokens; default: KEYCLOAK_URL"
    )
    keycloak_realm: str = Field("ImageProcessor", description="Keycloak realm of the users")
    keycloak_client_id: str = Field(
        "api-gateway-client", description="Keycloak client that a token must name in its aud or azp"
    )
    oidc_issuer: WebAddress | None = Field(
        None, description="an OpenID Connect issuer to use instead of Keycloak, as in https://example.auth0.com/"
    )
    oidc_audience: list[str] = Field(
        [], description="accepted audiences of OIDC_ISSUER's tokens; a token's aud must name one of them"
    )
    oidc_roles_claim: str = Field(
        "realm_access.roles", description="claim that has the roles: its name, or a path with dots"
    )
    oidc_admin_role: str | None = Field(
        None,
        description="exact name of the role that makes a token an admin's; default: admin, but none with OIDC_ISSUER",
    )
    oidc_required_role: str | None = Field(
        None,
        description="if this is set, a token needs this role, OIDC_READER_ROLE or OIDC_ADMIN_ROLE; default: every "
        "valid token is accepted",
    )
    oidc_reader_role: str | None = Field(
        None,
        description="exact name of the role that limits a token to reading its own account, whatever other roles it "
        "has; default: none",
    )
    oidc_owner_claim: str = Field(
        "sub",
        min_length=1,
        description="claim that names the account; people with the same value share their images. Users must not be "
        "able to edit it, or they could enter any account",
    )
    oidc_client_id: str | None = Field(
        None,
        description="public client with which the web page and /docs log people in at OIDC_ISSUER; default: the first "
        "of OIDC_AUDIENCE",
    )
    oidc_scopes: list[str] = Field(
        ["openid", "profile"], description="scopes to request from OIDC_ISSUER when a person logs in"
    )
    oidc_backend_scopes: list[str] = Field(
        [], description="scopes to request from OIDC_ISSUER when a backend logs in with a client id and secret"
    )
    jwks_refresh_seconds: float = Field(300, gt=0, description="how often the gateway fetches the issuer's keys")
    jwks_cooldown_seconds: float = Field(10, gt=0, description="shortest time between two fetches of the keys")
    high_priority_role: str | None = Field(
        None,
        description="if this is set, only admins and users with this role may ask for priority=high; default: "
        "everybody may",
    )

    @field_validator("oidc_issuer")
    @classmethod
    def _strip_discovery_path(cls, value: str | None) -> str | None:
        """Accepts the discovery document's address too, which issuers' consoles often show in place of their own."""
        if value is None:
            return None
        return value.removesuffix("/.well-known/openid-configuration")

    @model_validator(mode="after")
    def _check_issuer(self) -> Self:
        if self.oidc_issuer and self.api_keys_only:
            raise WrongConfiguration(
                "API_KEYS_ONLY", "OIDC_ISSUER names an issuer; unset one of them. API keys work either way"
            )
        if self.oidc_issuer and not self.oidc_audience:
            raise WrongConfiguration(
                "OIDC_AUDIENCE", "set it with OIDC_ISSUER, to this API's name there; see docs/guides/login.md"
            )
        return self

    @model_validator(mode="after")
    def _check_reader_role(self) -> Self:
        if self.oidc_reader_role and self.oidc_reader_role == self.admin_role:
            raise WrongConfiguration(
                "OIDC_READER_ROLE",
                "this is the admins' role, so they could only read; give readers a role of their own",
            )
        return self

    @property
    def admin_role(self) -> str | None:
        """The role that makes a token an admin's, or None if no token can be an admin's.

        The default `admin` applies only to Keycloak. An OIDC_ISSUER may serve other applications too, and their
        admins must not become admins here.
        """
        if self.oidc_admin_role is None and not self.oidc_issuer:
            return "admin"
        return self.oidc_admin_role

    def audience_for(self, client_id: str) -> str:
        """Returns the audience that this client asks OIDC_ISSUER for.

        A client asks for its own id if that is an accepted audience, because some issuers, such as Pocket ID, refuse a
        client that asks for another client's id.
        """
        return client_id if client_id in self.oidc_audience else self.oidc_audience[0]

    @property
    def login_client_id(self) -> str:
        """The public client by which people log in."""
        if not self.oidc_issuer:
            return self.keycloak_client_id
        return self.oidc_client_id or self.oidc_audience[0]

    @property
    def issuer(self) -> str:
        """The address that a token must have in its claim `iss`."""
        return self.oidc_issuer or f"{self.keycloak_public_url or self.keycloak_url}/realms/{self.keycloak_realm}"

    @property
    def jwks_url(self) -> str:
        """The address of Keycloak's public keys, which verify its tokens."""
        return f"{self.keycloak_url}/realms/{self.keycloak_realm}/protocol/openid-connect/certs"
