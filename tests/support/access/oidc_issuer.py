"""An OpenID Connect issuer on loopback that is unlike Keycloak, with the habits of hosted ones.

Its name ends with a slash, its endpoints are at another origin, it gives a JWT only for a named audience, its access
tokens have no user name, and it takes a client's secret only in the header.
"""

import base64
import hashlib
import json
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode, urlsplit

from tests.support.access.minting import RSA_KEY, jwks, raw_token, rsa_jwk

API = "https://images.example.com"


def mint(claims, **header):
    now = int(time.time())
    payload = {"iat": now, "exp": now + 600} | claims
    return raw_token(json.dumps({"alg": "RS256", "kid": "k="} | header).encode(), json.dumps(payload).encode())


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        address = urlsplit(self.path)
        issuer = self.server
        query = dict(parse_qsl(address.query))
        issuer.asked[address.path] = query
        if address.path == "/authorize":
            result = (
                {"error": "access_denied", "error_description": issuer.refusal} if issuer.refusal else {"code": "c"}
            )
            self.respond(302, Location=f"{query['redirect_uri']}?{urlencode(result | {'state': query['state']})}")
        elif address.path == "/leave":
            self.respond(302, Location=query["post_logout_redirect_uri"])
        elif address.path == "/keys":
            self.respond(200, json.loads(jwks(rsa_jwk(RSA_KEY, "k="))))
        else:
            self.respond(200 if address.path == "/.well-known/openid-configuration" else 404, issuer.document)

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.server.asked["/token"] = form
        if form["grant_type"] == "client_credentials":
            asked = form
            subject = "shop@clients"
            is_right = self.headers["Authorization"] == f"Basic {base64.b64encode(b'shop:s3cret').decode()}"
        else:
            asked = self.server.asked["/authorize"]
            subject = "auth0|123456"
            challenge = (
                base64.urlsafe_b64encode(hashlib.sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
            )
            is_right = (form["client_id"], challenge) == ("page", asked["code_challenge"])
        if not is_right:
            return self.respond(401, {"error": "invalid_client"})
        who = {"iss": self.server.url, "sub": subject}
        access = mint(who | {"aud": asked["audience"], "scope": asked["scope"]}) if "audience" in asked else "opaque"
        person = mint(who | {"aud": "page", "name": "<b>Zoë</b>"})
        return self.respond(
            200, {"access_token": access, "id_token": person, "expires_in": "600", "token_type": "Bearer"}
        )

    def do_OPTIONS(self):
        self.respond(200)

    def respond(self, status, content=None, **headers):
        self.send_response(status)
        cors = {"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "*"}
        for name, value in (headers | cors | {"Content-Type": "application/json"}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())

    def log_message(self, *_):
        pass


@contextmanager
def running_issuer():
    """Yields the server.

    `asked` has the last parameters for each path; `refusal` makes the login page refuse.
    """
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url, other = f"http://localhost:{server.server_port}/", f"http://127.0.0.1:{server.server_port}"
        server.asked = {}
        server.refusal = None
        server.document = {
            "issuer": server.url,
            "jwks_uri": f"{other}/keys",
            "authorization_endpoint": f"{other}/authorize?policy=in",
            "token_endpoint": f"{other}/token",
            "end_session_endpoint": f"{other}/leave",
        }
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()
