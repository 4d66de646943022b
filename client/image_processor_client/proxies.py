"""Recognizes and describes the responses of proxies and other servers.

The JavaScript client has the same rules.
"""

import re
from contextlib import suppress
from typing import Any

import httpx

# The service, or a proxy in front of it, is busy or restarting. Those from 520 on are Cloudflare's.
BUSY = (429, 502, 503, 504, 520, 521, 522, 523, 524, 530)
MAX_QUOTED_CHARACTERS = 200
MAX_SEARCHED_CHARACTERS = 2000


def problem_of(response: httpx.Response) -> dict[str, Any]:
    """Returns the service's problem or an issuer's OAuth error.

    For anybody else's response, the result is empty.
    """
    body = _fields(response)
    # The types of the service's problems are URNs.
    is_foreign = str(body.get("type")).startswith(("http", "about:"))
    has_text = any(isinstance(body.get(name), str) for name in ("type", "code", "detail", "error", "error_description"))
    return body if has_text and not is_foreign else {}


def is_web_page(response: httpx.Response) -> bool:
    return response.status_code != 204 and response.headers.get("Content-Type", "").lower().startswith("text/html")


def describe(response: httpx.Response) -> str:
    """Returns one line, without markup, about a response that isn't the service's."""
    if target := _redirect_target(response):
        return (
            f"The request was redirected to {target}. "
            "Use the service's final address, or let API requests through the proxy."
        )
    if response.is_success:
        found = "a web page" if is_web_page(response) else "something that isn't JSON"
        return (
            f"This address responds with {found}, so it is not the service. "
            "Check the address, and any proxy in front of it."
        )
    if response.status_code == 413:
        return (
            "A proxy refused the file as too large. Its operator must raise its limit (client_max_body_size in nginx)."
        )
    reason = f' ("{words}")' if (words := _reason(response)) else ""
    is_busy = response.status_code in BUSY
    advice = (
        "The service may be busy or restarting. Try again."
        if is_busy
        else "Check the address, and that server's settings."
    )
    return f"A proxy or another server responded with {response.status_code}{reason}. {advice}"


def _fields(response: httpx.Response) -> dict[str, Any]:
    with suppress(ValueError, RecursionError):
        if isinstance(body := response.json(), dict):
            return body
    return {}


def _redirect_target(response: httpx.Response) -> str:
    """Leaves out the password, the query and a ticket, because they may be secrets."""
    if response.has_redirect_location or response.history:
        # A response without a request raises RuntimeError.
        with suppress(httpx.InvalidURL, ValueError, RuntimeError):
            url = response.url.join(response.headers.get("Location", "")).copy_with(
                userinfo=b"", query=None, fragment=None
            )
            return re.sub(r"/t/[^/]+", "/t/...", str(url))[:MAX_QUOTED_CHARACTERS]
    return ""


def _reason(response: httpx.Response) -> str:
    """Returns the message in plain text, in JSON or in an object store's XML."""
    body = _fields(response)
    text = str(body.get("message") or body.get("detail") or response.text)[:MAX_SEARCHED_CHARACTERS]
    if "<" in text:
        text = ": ".join(re.findall(r"<(?:Code|Message)>([^<]*)", text))
    return " ".join("".join(char if char.isprintable() else " " for char in text).split())[:MAX_QUOTED_CHARACTERS]
