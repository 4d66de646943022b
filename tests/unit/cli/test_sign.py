"""What `sign` prints, held against the service's own reading."""

import json
import time

import httpx
import pytest
from typer.testing import CliRunner

from cli.main import app
from cli.messages import EXPECTED_ERRORS
from common.config.links import DEVELOPMENT_LINK_KEY
from common.config.settings import load
from common.errors import WrongConfiguration
from gateway.links.check_link import verify_link
from gateway.url_settings import build_url_parser
from image_processor_client.sources import SourceUrls

ID = "01936c2e-0000-7000-8000-000000000000"


@pytest.fixture(autouse=True)
def empty_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LINK_KEYS", DEVELOPMENT_LINK_KEY)


def run(*arguments):
    return CliRunner().invoke(app, ["sign", *arguments], catch_exceptions=False)


def sign(*arguments):
    return run(*arguments).stdout.removesuffix("\n")


def read(url, prefix=""):
    """As a service reads it whose source the command doesn't know."""
    path, _, query = httpx.URL(url).raw_path.decode().partition("?")
    return build_url_parser(load(sources={"photos": {"owner": "user"}})).parse(prefix + path, query)


@pytest.mark.parametrize("origin", ["", "http://localhost:4000"])
@pytest.mark.parametrize(
    "rest", ["a.jpg", "a.jpg?w=400&blur=20", "a%20b+c.jpg?steps=crop%3A9x9+1+1%7Cflip&utm_source=x"]
)
def test_url_gets_a_signature_and_stays_as_it_is(origin, rest):
    given = f"{origin}/s/photos/{rest}"

    result = run(given)

    assert result.stdout.startswith(given + ("&s=" if "?" in rest else "?s="))
    assert read(result.stdout.strip()).is_signed
    assert not result.stderr


def test_characters_that_clients_encode_are_encoded_first():
    url = sign("/s/photos/Zoë 100%.jpg?dl=it's [1]&steps=flip|mirror&")

    assert url.startswith("/s/photos/Zo%C3%AB%20100%25.jpg?dl=it%27s%20%5B1%5D&steps=flip%7Cmirror&s=")
    assert (read(url).path, read(url).options.filename) == ("Zoë 100%.jpg", "it's [1]")


def test_a_second_question_mark_is_signed_as_an_ampersand():
    assert sign("/s/photos/a.jpg?w=9?1736089200") == sign("/s/photos/a.jpg?w=9&1736089200")
    assert "&" not in sign("/s/photos/a.jpg?txt=Hi?blur=0").partition("&s=")[0]


def test_url_is_that_of_the_clients_so_a_crawler_has_nothing_to_encode(monkeypatch):
    monkeypatch.setenv("LINK_KEYS", key := "ab" * 32)
    parameters = {"auto": "format,compress", "ar": "16:9", "dl": "a/b@(c)=d;.jpg"}

    url = sign("http://localhost/s/photos/a,b/c.jpg?" + "&".join(map("=".join, parameters.items())))

    assert url == SourceUrls("http://localhost/s/photos", key).url("a,b/c.jpg", **parameters)
    assert sign(url) == url


@pytest.mark.slow
def test_signature_and_expiry_are_replaced():
    assert sign("/s/photos/a.jpg?s=old&w=9&s=SIGNATURE") == sign("/s/photos/a.jpg?w=9")
    url = sign("/s/photos/a.jpg?expires=1&w=9", "--expires-in", "600")
    assert url.count("expires=") == 1
    assert read(url).options.expires_at.timestamp() == pytest.approx(time.time() + 600, abs=100)


@pytest.mark.slow
def test_settings_give_the_key_the_hosts_and_the_public_path(monkeypatch):
    assert "LINK_KEYS" in run("https://example.com/s/photos/a.jpg").stderr
    monkeypatch.setenv("LINK_KEYS", "ab" * 32)
    monkeypatch.setenv("PUBLIC_URL", "https://example.com/pictures")
    monkeypatch.setenv("SOURCES", json.dumps({"photos": {"owner": "user", "host": "img.example.com"}}))

    on_host = sign("https://img.example.com/a.jpg?blur=9")
    below_path = run("https://example.com/pictures/s/photos/a.jpg")

    assert read(on_host, "/s/photos").is_signed
    assert read(below_path.stdout.strip().removeprefix("https://example.com/pictures")).is_signed
    assert not below_path.stderr


def test_links_are_permanent_expiring_or_private():
    options = [], ["--expires-in", "600"], ["--expires-in", "600", "--private"]

    urls = [sign(ID, "Resize:9/format:auto", *each) for each in options]

    permanent, *expiring = (verify_link(load().signing_keys, httpx.URL(url).path) for url in urls)
    assert (str(permanent.image_id), permanent.steps.canonical, permanent.expires_at) == (ID, "resize:9", None)
    assert [link.expires_at.timestamp() for link in expiring] == pytest.approx([time.time() + 600] * 2, abs=100)
    assert [url.endswith(":private") for url in urls] == [False, False, True]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        *(
            ([url], "a source's URL")
            for url in (ID, "", "a.jpg", "/i/a/b/flip", "http://[", "ftp://a/s/b/c", "/s/a b/c", "/s//c")
        ),
        (["/s/photos/a.jpg", "flip"], "a source's URL"),
        *(([f"/s/photos{rest}"], "a picture's path") for rest in ("", "/?w=9", "/../a.jpg", "/\udcff.jpg")),
        (["/s/photos/a.jpg?bg=#fff"], "%23"),
        (["/s/photos/a.jpg?w=wide"], "w"),
        (["/s/photos/a.jpg", "--private", "--expires-in", "9"], "only a link"),
        ([ID, "flip", "--private"], "--expires-in"),
        ([ID, "melt"], "melt"),
    ],
)
def test_mistakes_get_clear_errors(arguments, message):
    with pytest.raises(EXPECTED_ERRORS, match=message):
        run(*arguments)


def make_folder(folder, *names):
    folder.mkdir()
    for name in ("images.db", *names):
        (folder / name).write_text("{}" if name == "serve.json" else "")


@pytest.mark.parametrize("arguments", [["/s/photos/a.jpg"], [ID, "flip"]])
def test_without_a_key_it_signs_only_for_a_standalone_folder(arguments, monkeypatch, tmp_path):
    monkeypatch.delenv("LINK_KEYS")
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    with pytest.raises(WrongConfiguration, match="no key to sign with"):
        run(*arguments)

    make_folder(tmp_path / "data", "issuer.pem")
    assert sign(*arguments) == sign(*arguments, "--data", "data") != ""

    monkeypatch.setenv("POSTGRES_URL", "postgresql://127.0.0.1:9/production")
    with pytest.raises(WrongConfiguration, match="no key to sign with"):
        run(*arguments)


def test_a_server_whose_key_is_only_in_its_environment_gets_no_development_signature(monkeypatch, tmp_path):
    monkeypatch.delenv("LINK_KEYS")
    make_folder(tmp_path / "served", "serve.json")

    with pytest.raises(WrongConfiguration, match="no key to sign with"):
        run("/s/photos/a.jpg", "--data", "served")
