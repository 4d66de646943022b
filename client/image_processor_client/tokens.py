"""Gets access tokens from the service's issuer, and renews them before they expire.

The issuer is the OAuth 2 server, such as Keycloak, whose tokens the service accepts.
A flow is the part of the service's OpenAPI description that says where to get a token, and what to ask for.
"""

import base64
import time
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import quote_plus

import httpx

from image_processor_client.errors import ImageProcessorError, Refused, Unreachable, WrongServer
from image_processor_client.login import KEY_VARIABLE, ClientCredentials, Password
from image_processor_client.proxies import BUSY, describe

RENEWAL_MARGIN_SECONDS = 30
# The name of the security scheme under which the OpenAPI description lists the flows.
_OAUTH_SCHEME = "realm"

Send = Callable[[httpx.Request], Awaitable[httpx.Response]]


class Tokens:
    """Keeps a valid access token for one login. `send` sends a request, with retries."""

    def __init__(
        self, service_url: str, login: Password | ClientCredentials, http: httpx.Client | httpx.AsyncClient, send: Send
    ) -> None:
        self._service_url = service_url
        self._login = login
        self._http = http
        self._send = send
        self._token = ""
        self._renew_at = 0.0
        # Without a `token_url`, the flow is fetched from the service at the first login.
        self._flow: dict[str, Any] | None = {"tokenUrl": login.token_url} if login.token_url else None

    async def current(self) -> str:
        """Returns a token, and logs in first if the last one expires soon. Raises Refused and Unreachable."""
        if time.time() >= self._renew_at:
            response = await self._log_in()
            if not response.is_success:
                raise Refused(response)
            grant = json_of(response)
            lifetime = float(grant.get("expires_in", 0))
            self._token = grant["access_token"]
            # A short-lived token is used for half its life, because the margin would leave little or nothing.
            self._renew_at = time.time() + max(lifetime - RENEWAL_MARGIN_SECONDS, lifetime / 2)
        return self._token

    def discard(self, token: str) -> None:
        """Stops using a token that the service has refused, unless another caller has already renewed it."""
        if token == self._token:
            self._renew_at = 0

    async def _log_in(self) -> httpx.Response:
        """Asks the issuer for a token, and returns the response, which may be an error."""
        if self._flow is None:
            self._flow = await self._fetch_flow()
        token_url = self._flow["tokenUrl"]
        form = self._login_form(self._flow)
        response = await self._send(self._http.build_request("POST", token_url, data=form))
        if response.is_client_error and "client_secret" in form and "invalid_client" in response.text:
            # Some issuers take the secret only in the header (RFC 6749, section 2.3.1).
            headers = _basic_authorization(form.pop("client_id"), form.pop("client_secret"))
            return await self._send(self._http.build_request("POST", token_url, data=form, headers=headers))
        return response

    def _login_form(self, flow: dict[str, Any]) -> dict[str, str]:
        """Returns the token request's fields. The login's own scope and audience win over the flow's."""
        login = self._login
        options = {
            "scope": login.scope or " ".join(flow.get("scopes", ())),
            "audience": login.audience or _default_audience(flow, login.client_id),
        }
        return login.form | {name: value for name, value in options.items() if value}

    async def _fetch_flow(self) -> dict[str, Any]:
        """Downloads the service's OpenAPI description, and returns the flow for this login."""
        response = await self._send(self._http.build_request("GET", f"{self._service_url}/openapi.json"))
        if response.status_code in (*BUSY, 401, 403) or response.has_redirect_location:
            raise Refused(response)
        try:
            return self._find_flow(response.json())
        except ValueError, KeyError, TypeError:
            raise Unreachable(
                f"The server at {self._service_url} is not an image processor. Check the address and its port."
            ) from None

    def _find_flow(self, description: Any) -> dict[str, Any]:
        """Finds the flow in an OpenAPI description. Raises KeyError or TypeError if it describes another program."""
        schemes = description["components"]["securitySchemes"]
        has_issuer = _OAUTH_SCHEME in schemes
        if not has_issuer and "/api/v1/images" in description["paths"]:
            raise ImageProcessorError(
                f"The service at {self._service_url} has no issuer of tokens, so it takes only API keys. "
                "Make one with `image-processor keys add`, and use it in place of a login or a token. "
                f"The clients, push and import read it from {KEY_VARIABLE}."
            )
        name = "clientCredentials" if isinstance(self._login, ClientCredentials) else "password"
        flow = schemes[_OAUTH_SCHEME]["flows"][name]
        return {**flow, "tokenUrl": str(flow["tokenUrl"])}


def _default_audience(flow: dict[str, Any], client_id: str) -> str | None:
    """Returns the audience to ask the issuer for.

    `x-audiences` lists all audiences that the service accepts, and `x-audience` is the usual one. A client whose own id
    is accepted asks for that id, because the issuer Pocket ID refuses a request for another client's id.
    """
    if client_id in flow.get("x-audiences", ()):
        return client_id
    return flow.get("x-audience")


def json_of(response: httpx.Response) -> Any:
    """Returns a response's JSON, or raises WrongServer if it has none."""
    try:
        return response.json()
    except ValueError, RecursionError:
        raise WrongServer(describe(response)) from None


def _basic_authorization(client_id: str, secret: str) -> dict[str, str]:
    pair = f"{quote_plus(client_id)}:{quote_plus(secret)}"
    return {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}
