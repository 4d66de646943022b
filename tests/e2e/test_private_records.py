"""One backend uploads private records and another reads them, with Keycloak set up as docs/guides/login.md says."""

import re
import shlex
from contextlib import closing
from urllib.parse import parse_qs, urlsplit
from uuid import UUID, uuid4

import httpx
import pytest

from tests.e2e.conftest import own_services
from tests.support.access.keycloak_realm import KeycloakRealm
from tests.support.api.operations import guarded
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack

pytestmark = pytest.mark.slow

IMAGES = "/api/v1/images"
WAIT = {"Prefer": "wait=30"}
SETTINGS = {
    "PRIVATE_UPLOADS": "true",
    "OIDC_OWNER_CLAIM": "library",
    "OIDC_REQUIRED_ROLE": "user",
    "OIDC_READER_ROLE": "images-reader",
}
MAPPER = {
    "name": "library",
    "protocol": "openid-connect",
    "protocolMapper": "oidc-hardcoded-claim-mapper",
    "config": {"claim.name": "library", "claim.value": "shop", "access.token.claim": "true"},
}


@pytest.fixture
def realm(keycloak_url):
    with httpx.Client(base_url=keycloak_url, trust_env=False, timeout=150) as http:
        realm = KeycloakRealm(http, f"records-{uuid4().hex[:12]}")
        realm.run("setup_keycloak.sh", "--without-demo-users")
        try:
            realm.admin("POST", "/roles", {"name": "images-reader"})
            yield realm
        finally:
            realm.admin("DELETE", "")


@pytest.fixture
def service(settings, keycloak_url, realm, tmp_path):
    issuer = f"{keycloak_url}/realms/{realm.name}"
    with own_services(settings) as services:
        environment = services | SETTINGS | {"KEYCLOAK_REALM": realm.name}
        with closing(ForkedStack(tmp_path, environment, issuer)) as stack:
            stack.start()
            yield stack


def backend(realm, name, role_name):
    """Adds a backend of the account `shop`, and returns the header with its token."""
    secret = shlex.split(realm.run("add", "client", name))[1].partition("=")[2]
    [client] = realm.admin("GET", f"/clients?clientId={name}")
    path = f"/clients/{client['id']}"
    account = realm.admin("GET", f"{path}/service-account-user")
    role = realm.admin("GET", f"/roles/{role_name}")
    realm.admin("POST", f"/users/{account['id']}/role-mappings/realm", [role])
    realm.admin("POST", f"{path}/scope-mappings/realm", [role])
    realm.admin("POST", f"{path}/protocol-mappers/models", MAPPER)
    response = realm.ask_for_token(grant_type="client_credentials", client_id=name, client_secret=secret)
    return {"Authorization": f"Bearer {response.raise_for_status().json()['access_token']}"}


def urls_in(response):
    """Returns the URLs and paths in a response's JSON and headers."""
    in_body = re.findall(r'"((?:https?://|/)[^"]+)"', response.text)
    in_headers = re.findall(r"(?:https?://|(?<![\w*])/)[^\s>;,]+", "\n".join(response.headers.values()))
    return {*in_body, *in_headers}


def expires(url):
    return "/expires:" in url or "X-Amz-Expires" in parse_qs(urlsplit(url).query)


def test_records_stay_private_and_a_reader_only_fetches_them(realm, service):
    http = service.http
    shop = backend(realm, "shop", "user")
    archive = backend(realm, "archive", "images-reader")
    start = http.get("/api/v1/events", headers=archive | {"Accept": "application/json"}).json()["next"]

    # The first backend uploads a receipt, and lets a visitor upload another. It never says `private`.
    upload = http.post(IMAGES, headers=shop | WAIT, files={"image": photo_jpeg(320, 240)})
    image_id = service.final(shop, upload.raise_for_status().json()["id"])["id"]
    ticket = http.post("/api/v1/tickets", headers=shop, json={})
    visit = http.post(ticket.raise_for_status().json()["url"], headers=WAIT, files={"image": photo_jpeg(200, 100)})
    visitors_id = service.final(shop, visit.raise_for_status().json()["id"])["id"]
    image = f"{IMAGES}/{image_id}"
    small = http.put(f"{image}/renditions/small", headers=shop | WAIT, json={"processing": "resize:40"})
    link = http.post(
        f"{image}/links", headers=shop, json={"processing": "resize:80", "expires_in": 600, "private": True}
    )
    lasting_link = http.post(f"{image}/links", headers=shop, json={"processing": "resize:80"})
    assert lasting_link.is_client_error

    def all_events():
        query = {"after": start, "types": "image.completed,rendition.completed"}
        response = http.get("/api/v1/events", headers=archive | {"Accept": "application/json"}, params=query)
        return response if len(response.json()["items"]) == 3 else None

    # No URL shows a picture to a stranger, unless it expires.
    responses = [upload, ticket, visit, small, link, wait_until(all_events, "the events", 60)]
    responses.append(http.get(f"{ticket.json()['url']}/images/{visitors_id}"))
    for path in (IMAGES, image, f"{image}/status", f"/status/{image_id}", f"{image}/renditions/small"):
        responses += [http.get(path, headers=who | {"Accept": "application/json"}) for who in (shop, archive)]
    urls = {url for response in responses for url in urls_in(response.raise_for_status())}
    showing = {url for url in urls if http.get(url).headers.get("Content-Type", "").startswith("image/")}
    assert link.json()["url"] in showing
    assert [url for url in showing if not expires(url)] == []
    assert [url for url in urls if "/i/" in url and not expires(url)] == []

    # The second backend fetches the results.
    usage = http.get("/api/v1/usage", headers=archive).json()
    assert (usage["account"], usage["role"]) == ("shop", "reader")
    pictures = (f"{image}/content", f"{image}/renditions/small", f"{image}/original", f"{IMAGES}/{visitors_id}/content")
    for path in pictures:
        fetched = http.get(path, headers=archive).raise_for_status()
        assert fetched.headers["Content-Type"].startswith("image/")
        assert fetched.content == http.get(path, headers=shop).content

    # It can change and delete nothing. Asking for a ZIP changes nothing.
    before = http.get(image, headers=shop).headers["ETag"]
    for method, path in guarded():
        if method not in ("GET", "HEAD") and path != "/api/v1/archives":
            address = re.sub(r"{\w+}", str(UUID(int=1)), path.replace("{id}", image_id).replace("{name}", "small"))
            assert http.request(method, address, headers=archive).status_code == 403, (method, path)
    assert http.get(image, headers=shop).headers["ETag"] == before
    assert http.delete(image, headers=shop).is_success
