"""Follows "A shared Keycloak realm" in docs/guides/login.md, with the settings that it shows."""

import re
from contextlib import closing
from uuid import uuid4

import httpx
import pytest
from playwright.sync_api import expect

from tests.browser.actions import ROOT, file, row, send
from tests.browser.services import migrated_services
from tests.support.access.keycloak_realm import KeycloakRealm
from tests.support.running.forked import ForkedStack

# Making a realm takes a busy Keycloak more than a minute.

ROLES = {
    "stranger": [],
    "ann": ["images-user"],
    "bob": ["images-user"],
    "wiki-admin": ["images-user"],
    "boss": ["images-admin"],
}


def company(page_url):
    client = {"clientId": "images", "publicClient": True, "redirectUris": [f"{page_url}/"], "webOrigins": [page_url]}
    client |= {"defaultClientScopes": ["basic", "profile", "roles", "organization"]}
    users = [
        {"username": name, "firstName": name, "lastName": name, "email": f"{name}@example.com", "enabled": True}
        | {"credentials": [{"type": "password", "value": "password"}], "clientRoles": {"images": roles}}
        | {"realmRoles": ["admin"] if name == "wiki-admin" else []}
        for name, roles in ROLES.items()
    ]
    shop = {"name": "The shop", "alias": "shop", "domains": [{"name": "shop.example"}]}
    return {
        "enabled": True,
        "clients": [client],
        "roles": {
            "realm": [{"name": "admin"}],
            "client": {"images": [{"name": "images-user"}, {"name": "images-admin"}]},
        },
        "users": users,
        "organizationsEnabled": True,
        "organizations": [shop | {"members": [{"username": "ann"}, {"username": "bob"}]}],
    }


@pytest.fixture
def gateway(settings, keycloak_url, tmp_path):
    name = f"company-{uuid4().hex[:12]}"
    issuer = f"{keycloak_url}/realms/{name}"
    section = (ROOT / "docs/guides/login.md").read_text().split("## A shared Keycloak realm")[1].split("\n## ")[0]
    login = dict(re.findall(r"(OIDC_\w+)=([^\s`]+)", section)) | {"OIDC_ISSUER": issuer}
    with (
        httpx.Client(base_url=keycloak_url, timeout=120) as keycloak,
        migrated_services(settings) as environment,
        closing(ForkedStack(tmp_path, environment | login, issuer)) as stack,
    ):
        KeycloakRealm(keycloak, "").admin("POST", "", company(stack.url) | {"realm": name})
        try:
            stack.start_gateway()
            yield stack
        finally:
            KeycloakRealm(keycloak, name).admin("DELETE", "")


def enter(page, name):
    """A realm with organizations asks for the name and the password on two pages."""
    page.get_by_role("button", name="Log in").click()
    page.get_by_label("Username").fill(name)
    page.get_by_role("button", name="Sign In").click()
    page.get_by_label("Password", exact=True).fill("password")
    page.get_by_role("button", name="Sign In").click()


def test_who_sees_an_organizations_picture(page, gateway):
    page.goto(gateway.url)
    enter(page, "stranger")
    expect(page.get_by_text(re.compile("The service refused your login: .*role"))).to_be_visible()

    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_text("The service refused")).to_be_hidden()
    enter(page, "ann")
    with page.expect_response(lambda response: response.status == 202) as upload:
        send(page, file("ours.jpg"))
    assert upload.value.json()["owner"] == "shop"

    page.on("dialog", lambda dialog: dialog.accept())
    for name, shown in (
        ("bob", row(page, "ours.jpg")),
        ("wiki-admin", page.locator("#empty")),
        ("boss", row(page, "ours.jpg")),
    ):
        page.get_by_role("button", name="Log out").click()
        enter(page, name)
        expect(shown).to_be_visible()
        expect(page.locator("#admin-views")).to_be_visible(visible=name == "boss")
