"""Makes the client with which commands call the service, and logs it in.

A login is an API key, or credentials that are exchanged for an access token: a user's password, or a backend's client
secret. The server that hands out tokens is the issuer: Keycloak, another OpenID provider, or the one that is built into
`standalone`. Without any login, a command uses the demo user, which `standalone` and the development stack have.

The client raises `Refused` for an error response. Its `slug` is the service's type of problem, such as "not-found", and
its `code` is the service's or the issuer's error code, such as "invalid_grant". A proxy's error page has neither.
"""

import re
import ssl
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

import httpx

from cli.messages import RequestFailed, WrongUsage
from cli.one_process.settings import service_using
from cli.one_process.started_here import addresses_started_here
from common.config.settings import Settings
from common.errors import Overloaded, Unreadable
from common.runtime.connections import DIRECT, trusting_also
from image_processor_client import ApiKey, AsyncClient, ClientCredentials, ImageProcessorError, Password, Refused
from image_processor_client.login import KEY_VARIABLE, key_from_environment
from image_processor_client.retries import NOT_ACCEPTED, RESTARTS_TIME_LIMIT

TIMEOUT_SECONDS = 60
# How long a command waits for a service that restarts.
RETRY_SECONDS = 120
# Only this limit ends the retries at an overloaded service (see `_handle_503`). They last 25 minutes or more.
MAX_ATTEMPTS = 200
DEMO_USER = "user"
DEMO_PASSWORD = "password"  # noqa: S105 - everybody knows it


IssuerLogin = Password | ClientCredentials
Login = ApiKey | IssuerLogin


def choose_login(
    settings: Settings,
    api_key: str | None,
    user: str | None,
    password: str | None,
    client_id: str | None,
    client_secret: str | None,
) -> Login:
    """Returns the login that a command's options ask for.

    In order of precedence: --api-key; a user, password or client secret; IMAGE_PROCESSOR_KEY; the demo user.

    Raises WrongUsage.
    """
    if api_key is not None and user is not None:
        raise WrongUsage("give either --api-key or --user, not both")
    has_issuer_credentials = user is not None or password is not None or client_secret is not None
    try:
        if api_key is not None:
            return ApiKey(api_key)
        environment_key = None if has_issuer_credentials else key_from_environment()
    except ValueError as error:
        raise WrongUsage(str(error)) from None
    return environment_key or issuer_login(settings, user, password, client_id, client_secret)


def issuer_login(
    settings: Settings, user: str | None, password: str | None, client_id: str | None, client_secret: str | None
) -> IssuerLogin:
    """Returns a backend's login if there is a client secret, and otherwise a user's, by default the demo user's.

    Raises WrongUsage.
    """
    user = DEMO_USER if user is None else user
    password = DEMO_PASSWORD if password is None else password
    if client_secret is None:
        return Password(user, password, client_id=client_id or settings.login_client_id)
    if not client_id or not client_secret:
        raise WrongUsage("a backend needs both --client-id and --client-secret; one is missing or empty")
    if (user, password) != (DEMO_USER, DEMO_PASSWORD):
        raise WrongUsage("give either a user and password or a client secret, not both; check the environment too")
    return ClientCredentials(client_id, client_secret)


def connect(settings: Settings, url: str, login: Login, *, retry_seconds: float = RETRY_SECONDS) -> AsyncClient:
    """Returns a client for the service at `url`, which retries for `retry_seconds` while the service is unavailable."""
    http = httpx.AsyncClient(
        timeout=TIMEOUT_SECONDS,
        mounts=DIRECT,
        verify=_tls_context(settings.tls_ca_file),
        # The pool needs no limit, because each command limits its own concurrent requests.
        limits=httpx.Limits(max_connections=None, max_keepalive_connections=None),
        event_hooks={"response": [_handle_503]},
    )
    return AsyncClient(url, login, http=http, max_attempts=MAX_ATTEMPTS, max_seconds=retry_seconds)


@cache
def _tls_context(ca_file: Path | None) -> ssl.SSLContext:
    """Returns one context for all of a command's clients, because reading the certificate authorities is slow."""
    return trusting_also(ca_file)


async def _handle_503(response: httpx.Response) -> None:
    """Adjusts the retries for the two kinds of 503 that don't mean that the service is down.

    By default, the client retries every 503 until its time limit has passed.
    """
    if response.status_code != 503:
        return
    await response.aread()
    refusal = Refused(response)
    if refusal.code == Unreadable.code:
        # Only one stored file can't be read. Fail at once, so that the command reports the file and goes on.
        raise refusal
    if refusal.code == Overloaded.code:
        # The service is up but busy. In a run of thousands of files, some requests are turned away for longer than
        # the time limit, so restart that limit instead of failing them.
        response.extensions[RESTARTS_TIME_LIMIT] = True


async def check_login(
    settings: Settings, url: str, login: Login, *, only_reads: bool = False, needs_admin: bool = False
) -> None:
    """Checks the address and the login once, before a command begins its work.

    Args:
        only_reads: the command can work with a reader's API key.
        needs_admin: the command is for admins. This only changes the advice that a user without a login gets.

    Raises RequestFailed and WrongUsage.
    """
    if isinstance(login, ApiKey):
        await _check_api_key(settings, url, login, only_reads=only_reads)
        return
    try:
        await fetch_token(settings, url, login)
    except RequestFailed as error:
        # The demo user is only the fallback for a missing login, so advise a key instead of another password.
        if _is_demo_user(login) and _is_issuers_failure(error.__cause__, url):
            raise _missing_key_error(needs_admin=needs_admin) from None
        raise


async def _check_api_key(settings: Settings, url: str, key: ApiKey, *, only_reads: bool) -> None:
    async with connect(settings, url, key, retry_seconds=0) as client:
        try:
            usage = await client.usage()
        except httpx.InvalidURL as error:
            raise _wrong_url_error(error) from None
        except Refused as error:
            if error.status in NOT_ACCEPTED:
                # A 429 or 503 says nothing about the key. The command's own requests will wait for the service.
                return
            if not error.slug:
                # The response isn't one of the service's, so it says nothing about the key.
                raise RequestFailed(f"{error} (asked {url})") from None
            advice = f"check --api-key or {KEY_VARIABLE}" if error.status == 401 else "check --url"
            raise RequestFailed(f"The API key wasn't accepted: {error} (asked {url}); {advice}") from None
        except ImageProcessorError as error:
            raise RequestFailed(str(error)) from None
    if usage.get("role") == "reader" and not only_reads:
        raise RequestFailed("This API key or token can only read. Use one that may change images.")


def _is_demo_user(login: IssuerLogin) -> bool:
    return isinstance(login, Password) and login.username == DEMO_USER and login.password == DEMO_PASSWORD


def _is_issuers_failure(error: BaseException | None, url: str) -> bool:
    """Returns whether a login has failed at the issuer, and not at the service at `url`.

    Either the issuer has rejected the credentials, or it is unreachable, as `localhost` is from inside a container.
    """
    if isinstance(error, Refused):
        return error.code in ("invalid_grant", "unauthorized_client", "unsupported_grant_type")
    cause = error.__cause__ if error else None
    if not isinstance(cause, httpx.TransportError):
        return False
    unreachable_host = cause.request.url.netloc
    return unreachable_host != httpx.URL(url).netloc


def _missing_key_error(*, needs_admin: bool) -> RequestFailed:
    key = "an admin's API key" if needs_admin else "an API key"
    option = "--role admin" if needs_admin else "--account OWNER"
    return RequestFailed(
        f"This command needs {key}, in {KEY_VARIABLE} or --api-key. The demo user can't log in from here. "
        f"Make a key with `image-processor keys add NAME {option}`."
    )


def _wrong_url_error(error: httpx.InvalidURL) -> WrongUsage:
    return WrongUsage(f"--url: {error}; write the address as in http://localhost:3000")


async def fetch_token(settings: Settings, url: str, login: IssuerLogin) -> str:
    """Returns an access token, without waiting for a service that is unavailable.

    The arguments are those of `connect`. Raises RequestFailed and WrongUsage.
    """
    async with connect(settings, url, login, retry_seconds=0) as client:
        try:
            return await client.token()
        except httpx.InvalidURL as error:
            raise _wrong_url_error(error) from None
        except Refused as error:
            if login.token_url and error.slug == "not-found":
                # `url` is the service's gateway, which issues no tokens. Without a token URL, the client asks the
                # gateway for its issuer.
                return await fetch_token(settings, url, replace(login, token_url=None))
            raise RequestFailed(f"No token: {error} (asked {url}){_advice_on_login(error, login)}") from error
        except ImageProcessorError as error:
            raise RequestFailed(f"No token: {error}") from error


def _advice_on_login(refusal: Refused, login: IssuerLogin) -> str:
    """Returns the end of a message that names the options to check. It is empty if the login isn't at fault."""
    has_reason = bool(refusal.code or refusal.slug)
    if refusal.status not in (400, 401, 403) or not has_reason:
        return ""
    if isinstance(login, ClientCredentials) or refusal.code in ("invalid_client", "unauthorized_client"):
        return "; check --client-id and --client-secret"
    return "; check --user and --password"


async def token_from_issuer(settings: Settings, url: str | None, login: IssuerLogin) -> str:
    """Returns an access token for the `token` command.

    It asks the first of: Keycloak or the service at `url`, the issuer in the settings, a service that runs on this
    machine, and Keycloak at its default address.
    """
    if settings.api_keys_only and not url:
        raise RequestFailed(
            "No token: API_KEYS_ONLY says that there is no issuer. Make a key: image-processor keys add NAME"
        )
    address = with_scheme(url) if url else _find_local_service(settings)
    if address:
        realm_url = f"{address.rstrip('/')}/realms/{settings.keycloak_realm}"
        return await fetch_token(settings, address, replace(login, token_url=token_url_of(realm_url)))
    if settings.oidc_issuer:
        return await fetch_token(settings, settings.issuer, await _login_at_oidc_issuer(settings, login))
    return await fetch_token(settings, settings.issuer, replace(login, token_url=token_url_of(settings.issuer)))


async def _login_at_oidc_issuer(settings: Settings, login: IssuerLogin) -> IssuerLogin:
    """Returns the login with the token endpoint, scope and audience that OIDC_ISSUER needs."""
    from common.wiring import discover_issuer

    endpoints = await discover_issuer(settings)
    if endpoints.token is None:
        raise RequestFailed(f"No token: {settings.issuer} names no token_endpoint")
    scopes = settings.oidc_scopes if isinstance(login, Password) else settings.oidc_backend_scopes
    audience = settings.audience_for(login.client_id)
    return replace(login, token_url=endpoints.token, scope=" ".join(scopes), audience=audience)


def token_url_of(issuer: str) -> str:
    """Returns the token endpoint of a Keycloak realm, or of the built-in issuer, which imitates Keycloak."""
    return f"{issuer}/protocol/openid-connect/token"


def with_scheme(url: str) -> str:
    """Adds a scheme to an address that has none.

    `localhost:3000` gets http, but `img.example.com` gets https, so that no password travels unencrypted by accident.
    """
    if "://" in url:
        return url
    is_local = re.match(r"(localhost|127(\.\d+){3}|\[::1\])([:/]|$)", url, re.IGNORECASE)
    return f"{'http' if is_local else 'https'}://{url}"


def _find_local_service(settings: Settings) -> str | None:
    """Returns the address of a service on this machine that handles logins itself, without Keycloak.

    Returns None if there is no such service, or if the settings name an issuer.

    Raises WrongUsage.
    """
    if settings.oidc_issuer or settings.keycloak_public_url or "keycloak_url" in settings.model_fields_set:
        return None
    address = f"http://localhost:{settings.gateway_port}"
    if not is_service(address):
        address = service_using(settings.data_dir) or _standalone_started_here()
    if not address:
        return None

    with _local_client(timeout_seconds=5) as client, suppress(httpx.TransportError):
        signing_keys = client.get(f"{address}/realms/{settings.keycloak_realm}/protocol/openid-connect/certs")
        has_built_in_issuer = signing_keys.is_success
        # A service that accepts only API keys counts too, so that the user gets its refusal and not Keycloak's.
        if has_built_in_issuer or _accepts_only_api_keys(client.get(f"{address}/openapi.json")):
            return address
    return None


def _standalone_started_here() -> str:
    """Returns the address of the `standalone` that was started in this folder, or "". Raises WrongUsage."""
    addresses = addresses_started_here()
    if len(addresses) > 1:
        raise WrongUsage(f"several services were started in this folder; choose with --url: {', '.join(addresses)}")
    return addresses[0] if addresses else ""


def _accepts_only_api_keys(description: httpx.Response) -> bool:
    """Returns whether a service's OpenAPI description offers no login but API keys."""
    with suppress(ValueError, KeyError, TypeError):
        return "realm" not in description.json()["components"]["securitySchemes"]
    return False


def is_service(address: str) -> bool:
    """Returns whether an image-processor listens at the address, as opposed to another program or none.

    A timeout counts as yes, because a busy service may be slow to respond.
    """
    with _local_client(timeout_seconds=2) as client:
        try:
            return client.get(f"{address}/health").text == '{"status":"ok"}'
        except httpx.TimeoutException:
            return True
        except httpx.TransportError:
            return False


def _local_client(timeout_seconds: float) -> httpx.Client:
    """Returns a client for plain HTTP to this machine.

    It loads no certificate authorities, which plain HTTP doesn't need, and which would take longer than the request.
    """
    return httpx.Client(mounts=DIRECT, timeout=timeout_seconds, verify=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
