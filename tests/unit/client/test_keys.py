"""API keys in the Python client and in the commands."""

import httpx
import pytest

from cli.api.api_client import choose_login
from cli.messages import WrongUsage
from common.config.settings import Settings
from image_processor_client import ApiKey, AsyncClient, Client, ClientCredentials, ImageProcessorError, Password
from tests.support.api.clients import either

URL = "http://service"
KEY = "ipk_given"


@pytest.fixture(autouse=True)
def variable(monkeypatch):
    monkeypatch.setenv("IMAGE_PROCESSOR_KEY", "ipk_variable\n")


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize(
    ("login", "sent"), [(ApiKey(KEY), KEY), (KEY, KEY), (None, "ipk_variable"), (lambda: "token", "token")]
)
async def test_the_service_gets_the_key_and_the_object_store_does_not(kind, login, sent):
    seen = set()

    def respond(request):
        seen.add((request.url.host, request.headers.get("Authorization")))
        return httpx.Response(
            200, json={"id": "1", "upload": {"method": "PUT", "url": "http://store/1", "headers": {}}}
        )

    await either(kind, URL, login, httpx.MockTransport(respond)).upload_direct(b"a picture")

    assert seen == {("service", f"Bearer {sent}"), ("store", None)}


@pytest.mark.parametrize("text", ["ipk_hidden\nmore", "ipk_hidden more", "ipk_hiddené", "hidden"])
def test_a_malformed_key_is_refused_and_not_quoted(text, monkeypatch):
    monkeypatch.setenv("IMAGE_PROCESSOR_KEY", text)

    with pytest.raises(ValueError, match=r"IMAGE_PROCESSOR_KEY.*ipk_") as raised:
        Client(URL, None)

    assert "hidden" not in str(raised.value) + repr(ApiKey("ipk_hidden"))


async def test_a_service_without_an_issuer_asks_for_a_key():
    description = {"paths": {"/api/v1/images": {}}, "components": {"securitySchemes": {"token": {}}}}
    transport = httpx.MockTransport(lambda _: httpx.Response(200, json=description))

    with pytest.raises(ImageProcessorError, match=r"only API keys.*keys add"):
        await either(Client, URL, Password("user", "password"), transport).token()


@pytest.mark.parametrize(
    ("options", "login"),
    [
        ((None, None, None, None, None), ApiKey("ipk_variable")),
        ((KEY, None, None, "shop", "secret"), ApiKey(KEY)),
        ((None, "user", None, None, None), Password("user", "password")),
        ((None, None, None, "shop", "secret"), ClientCredentials("shop", "secret")),
    ],
)
def test_a_command_prefers_any_login_to_the_variable(options, login):
    assert choose_login(Settings(), *options) == login


@pytest.mark.parametrize(("key", "user"), [("", None), ("photos/cat.jpg", None), (KEY, "ann")])
def test_a_command_refuses_a_malformed_key_or_two_logins(key, user):
    with pytest.raises(WrongUsage):
        choose_login(Settings(), key, user, None, None, None)
