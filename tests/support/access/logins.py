"""A login at Keycloak's page, with the requests of a browser."""

import html
import re

import httpx


def login_page(
    keycloak: httpx.Client, gateway_url: str = "http://localhost:3000", cookies: str = "", **more: str
) -> httpx.Response:
    """Requests Keycloak's login page as a browser would.

    `cookies`: of the same browser's earlier page.

    `more`: further parameters.
    """
    query = {
        "client_id": "api-gateway-client",
        "response_type": "code",
        "redirect_uri": f"{gateway_url}/",
        "code_challenge": "a" * 43,
        "code_challenge_method": "S256",
        **more,
    }
    page = keycloak.get(
        "/realms/ImageProcessor/protocol/openid-connect/auth", params=query, headers={"Cookie": cookies}
    )
    assert page.status_code == 200, page.text
    return page


def cookies_of(page: httpx.Response) -> str:
    """Returns what the browser has after this page.

    Browsers send secure cookies to localhost, but httpx doesn't.
    """
    earlier = filter(None, page.request.headers["Cookie"].split("; "))
    cookies = [*earlier, *(header.partition(";")[0] for header in page.headers.get_list("Set-Cookie"))]
    return "; ".join({cookie.partition("=")[0]: cookie for cookie in cookies}.values())


def code_after(keycloak: httpx.Client, page: httpx.Response, user: str, password: str) -> str | None:
    """Sends the page's form, and returns the authorization code if there is one."""
    [action] = re.findall(r'action="[^"]*?(/realms/[^"]*)"', page.text)
    form = {"username": user, "password": password}
    response = keycloak.post(html.unescape(action), data=form, headers={"Cookie": cookies_of(page)})
    code: str | None = httpx.URL(response.headers.get("Location", "")).params.get("code")
    return code
