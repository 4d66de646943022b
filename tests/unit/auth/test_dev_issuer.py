"""The standalone mode's issuer over HTTP: it responds as a client of Keycloak expects, and refuses everybody else."""

import base64
import hashlib
import stat
from collections.abc import AsyncIterator
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import httpx
import pytest
from fastapi import FastAPI

from common.adapters.dev_issuer import DevIssuer
from common.adapters.keycloak import KeycloakTokenVerifier
from common.errors import Unauthorized
from gateway.pages.dev_issuer import router
from tests.support.api.gateway import running

ORIGIN = "http://localhost:3000"
REALM = f"{ORIGIN}/realms/ImageProcessor"
TOKEN = f"{REALM}/protocol/openid-connect/token"
AUTH = f"{REALM}/protocol/openid-connect/auth"
CLIENT = "api-gateway-client"
CALLBACK = f"{ORIGIN}/docs/oauth2-redirect"
VERIFIER = "v" * 43
CHALLENGE = base64.urlsafe_b64encode(hashlib.sha256(VERIFIER.encode()).digest()).rstrip(b"=").decode()


class FakeClock:
    def __init__(self) -> None:
        self.now = 1_800_000_000.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture(scope="module")
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture(scope="module")
def issuer(tmp_path_factory: pytest.TempPathFactory, clock: FakeClock) -> DevIssuer:
    return DevIssuer(ORIGIN, "ImageProcessor", CLIENT, tmp_path_factory.mktemp("data") / "issuer.pem", clock)


@pytest.fixture
def verifier(issuer: DevIssuer, clock: FakeClock) -> KeycloakTokenVerifier:
    return KeycloakTokenVerifier(REALM, CLIENT, issuer, clock)


@pytest.fixture
async def client(issuer: DevIssuer) -> AsyncIterator[httpx.AsyncClient]:
    app = FastAPI()
    app.include_router(router(issuer))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=ORIGIN) as client:
        yield client


def password_form(**changes: str) -> dict[str, str]:
    return {"grant_type": "password", "client_id": CLIENT, "username": "user", "password": "password"} | changes


def code_form(code: str, **changes: str) -> dict[str, str]:
    form = {"grant_type": "authorization_code", "client_id": CLIENT, "code": code, "redirect_uri": CALLBACK}
    return form | {"code_verifier": VERIFIER} | changes


async def sign_in(client: httpx.AsyncClient, page: str = CALLBACK, **changes: str) -> httpx.Response:
    asked = {"client_id": CLIENT, "redirect_uri": page, "response_type": "code", "state": "s-1"}
    asked |= {"code_challenge": CHALLENGE, "code_challenge_method": "S256"}
    assert '<form method="post">' in (await client.get(AUTH, params=asked)).text
    return await client.post(AUTH, params=asked, data={"username": "user", "password": "password"} | changes)


async def new_code(client: httpx.AsyncClient) -> str:
    location = urlsplit((await sign_in(client)).headers["Location"])
    assert f"{location.scheme}://{location.netloc}{location.path}" == CALLBACK
    response = dict(parse_qsl(location.query))
    assert response["state"] == "s-1"
    return response["code"]


async def test_discovery_names_what_is_there(client: httpx.AsyncClient) -> None:
    found = (await client.get(f"{REALM}/.well-known/openid-configuration")).json()

    assert (found["issuer"], found["authorization_endpoint"], found["token_endpoint"]) == (REALM, AUTH, TOKEN)
    (key,) = (await client.get(found["jwks_uri"])).json()["keys"]
    assert set(key) == {"kid", "kty", "use", "alg", "n", "e"}, "it has no private part"


async def test_a_password_buys_a_token_response_like_keycloaks(
    client: httpx.AsyncClient, verifier: KeycloakTokenVerifier
) -> None:
    response = await client.post(TOKEN, data=password_form(username="admin-user"))

    assert response.status_code == 200
    assert response.headers["Cache-Control"] == "no-store"
    tokens = response.json()
    assert (tokens["token_type"], tokens["expires_in"], tokens["refresh_expires_in"]) == ("Bearer", 300, 1800)
    assert (await verifier.verify(tokens["access_token"])).roles == {"user", "admin"}


async def test_a_token_expires(client: httpx.AsyncClient, verifier: KeycloakTokenVerifier, clock: FakeClock) -> None:
    token = (await client.post(TOKEN, data=password_form())).json()["access_token"]
    clock.now += 300 + 10

    with pytest.raises(Unauthorized, match="expired"):
        await verifier.verify(token)


@pytest.mark.slow
async def test_tokens_and_subjects_survive_a_restart_on_another_port(tmp_path: Path) -> None:
    path = tmp_path / "data" / "issuer.pem"
    token = DevIssuer(ORIGIN, "ImageProcessor", CLIENT, path).issue("user")["access_token"]

    second = DevIssuer(ORIGIN, "ImageProcessor", CLIENT, path)
    elsewhere = DevIssuer("http://localhost:4000", "ImageProcessor", CLIENT, path)

    principal = await KeycloakTokenVerifier(second.url, CLIENT, second).verify(token)
    new_token = elsewhere.issue("user")["access_token"]
    assert await KeycloakTokenVerifier(elsewhere.url, CLIENT, elsewhere).verify(new_token) == principal
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


async def test_a_refresh_token_buys_new_tokens_until_it_expires(
    client: httpx.AsyncClient, verifier: KeycloakTokenVerifier, clock: FakeClock
) -> None:
    tokens = (await client.post(TOKEN, data=password_form())).json()
    form = {"grant_type": "refresh_token", "client_id": CLIENT, "refresh_token": tokens["refresh_token"]}
    clock.now += 1799

    response = await client.post(TOKEN, data=form)

    await verifier.verify(response.json()["access_token"])
    clock.now += 1
    late = await client.post(TOKEN, data=form)
    assert (late.status_code, late.json()["error"]) == (400, "invalid_grant")


async def test_no_other_token_passes_for_a_refresh_token(client: httpx.AsyncClient) -> None:
    token = (await client.post(TOKEN, data=password_form())).json()["access_token"]

    response = await client.post(
        TOKEN, data={"grant_type": "refresh_token", "client_id": CLIENT, "refresh_token": token}
    )

    assert (response.status_code, response.json()["error"]) == (400, "invalid_grant")


@pytest.mark.parametrize(
    ("form", "status", "error"),
    [
        ({}, 400, "unsupported_grant_type"),
        (password_form(grant_type="implicit"), 400, "unsupported_grant_type"),
        (password_form(grant_type="client_credentials"), 400, "unauthorized_client"),
        (password_form(client_id="my-backend", client_secret="secret"), 400, "unauthorized_client"),
        (password_form(client_id="another"), 401, "invalid_client"),
        (password_form(client_id=""), 401, "invalid_client"),
        (
            {"grant_type": "client_credentials", "client_id": "my-backend", "client_secret": "wrong"},
            401,
            "invalid_client",
        ),
        (password_form(username="nobody"), 401, "invalid_grant"),
        (password_form(password="Password"), 401, "invalid_grant"),
        ({"grant_type": "password", "client_id": CLIENT}, 401, "invalid_grant"),
        ({"grant_type": "refresh_token", "client_id": CLIENT, "refresh_token": "a.b.c"}, 400, "invalid_grant"),
        (code_form("guess"), 400, "invalid_grant"),
    ],
)
async def test_a_wrong_request_gets_the_same_response_as_from_keycloak(
    client: httpx.AsyncClient, form: dict[str, str], status: int, error: str
) -> None:
    response = await client.post(TOKEN, data=form)

    assert (response.status_code, response.json()["error"]) == (status, error)
    assert response.json()["error_description"]


async def test_signing_in_with_a_code_and_pkce(client: httpx.AsyncClient, verifier: KeycloakTokenVerifier) -> None:
    tokens = (await client.post(TOKEN, data=code_form(await new_code(client)))).json()

    assert (await verifier.verify(tokens["access_token"])).roles == {"user"}


async def test_a_wrong_password_shows_the_form_again(client: httpx.AsyncClient) -> None:
    response = await sign_in(client, password="wrong")

    assert '<form method="post">' in response.text
    assert "Location" not in response.headers


@pytest.mark.parametrize(
    "changes",
    [{"code_verifier": "w" * 43}, {"code_verifier": ""}, {"redirect_uri": "http://localhost:9/"}],
    ids=["other verifier", "no verifier", "other redirect URI"],
)
async def test_a_code_without_its_verifier_and_redirect_uri_is_worth_nothing(
    client: httpx.AsyncClient, changes: dict[str, str]
) -> None:
    response = await client.post(TOKEN, data=code_form(await new_code(client), **changes))

    assert response.status_code == 400


async def test_a_code_is_good_for_a_minute(client: httpx.AsyncClient, clock: FakeClock) -> None:
    in_time, late = [await new_code(client) for _ in range(2)]

    clock.now += 59
    assert (await client.post(TOKEN, data=code_form(in_time))).status_code == 200
    clock.now += 1
    assert (await client.post(TOKEN, data=code_form(late))).status_code == 400


@pytest.mark.parametrize(
    "uri",
    [
        "",
        "http://attacker.example/",
        "http://localhost.attacker.example/",
        "http://localhost@attacker.example/",
        "http://attacker.example\\@localhost/",
        "http://attacker.example#@localhost/",
        "http://localhost:3000\n.attacker.example/",
        "//localhost/",
        "/docs",
        "javascript:alert(1)//localhost",
        "http://localhost/\r\nSet-Cookie: a=b",
    ],
)
async def test_codes_go_nowhere_but_to_this_machine(client: httpx.AsyncClient, uri: str) -> None:
    response = await sign_in(client, uri)

    assert response.status_code == 400
    assert "Location" not in response.headers


async def test_a_code_works_once(client: httpx.AsyncClient) -> None:
    form = code_form(await new_code(client))

    responses = [(await client.post(TOKEN, data=form)).status_code for _ in range(2)]

    assert responses == [200, 400]


async def test_a_backend_is_a_user_of_its_own_with_its_secret_in_the_form_or_the_header(client, verifier):
    grant = {"grant_type": "client_credentials"}
    responses = [
        await client.post(TOKEN, data=grant, auth=("my-backend", "secret")),
        await client.post(TOKEN, data=grant | {"client_id": "my-backend", "client_secret": "secret"}),
        await client.post(TOKEN, data=password_form()),
    ]

    by_header, by_form, user = [await verifier.verify(response.json()["access_token"]) for response in responses]

    assert by_header.subject == by_form.subject != user.subject
    assert not by_form.is_admin
    assert "refresh_token" not in responses[0].json()


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_an_unknown_client_gets_no_login_page_and_no_code(client, method):
    response = await client.request(
        method, AUTH, params={"client_id": "another", "redirect_uri": CALLBACK}, data=password_form()
    )

    assert (response.status_code, response.json()["error"]) == (400, "invalid_client")


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ("X-Forwarded-For: 192.0.2.1", 403),
        ("X-Forwarded-For: 127.0.0.1, 10.0.0.7", 403),
        ("X-Forwarded-For: 192.0.2.1, 127.0.0.1", 403),
        ("X-Forwarded-For: 127.0.0.1|X-Forwarded-For: 2001:db8::1", 403),
        ("X-Forwarded-For: unknown", 403),
        ("X-Forwarded-For: 127.0.0.1|X-Real-IP: 192.0.2.1", 403),
        ("X-Forwarded-For: 127.0.0.1|X-Forwarded-Host: images.example.com", 403),
        ("CF-Connecting-IP: 192.0.2.1", 403),
        ('Forwarded: for=127.0.0.1, proto=https;For="[2001:db8::1]:4711"', 403),
        ("Forwarded: for=127.0.0.1;host=images.example.com", 403),
        ("Forwarded: proto=https", 403),
        ("X-Forwarded-Proto: https", 403),
        ("Via: 1.1 proxy", 403),
        ("X-Forwarded-For: ::1, ::ffff:127.0.0.1, 127.0.0.1:4711|X-Forwarded-Host: localhost:5173|Via: 1.1 proxy", 200),
        ('Forwarded: for="[::1]:4711";proto=http;host="localhost:5173"', 200),
    ],
)
async def test_a_proxy_may_forward_only_requests_from_this_machine(issuer, headers, status):
    headers = [tuple(line.split(": ")) for line in headers.split("|")]
    async with running() as world:
        world.app.include_router(router(issuer))

        token = await world.http.post(TOKEN, data=password_form(), headers=headers)
        login = await world.http.get(AUTH, params={"client_id": CLIENT}, headers=headers)

    assert (token.status_code, login.status_code) == (status, status)
    assert ("access_token" in token.text) is (status == 200)
