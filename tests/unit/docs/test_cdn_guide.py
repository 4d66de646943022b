"""The receiver in docs/guides/cdn.md, with a mock of the CDN on loopback."""

import json
import re
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import httpx
import pytest
from standardwebhooks import Webhook

from tests.support.api.webhooks import SECRET

GUIDE = (Path(__file__).parents[3] / "docs/guides/cdn.md").read_text()
RECEIVER, FOR_FASTLY = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
[EVENT] = re.findall(r"```json\n(.*?)```", GUIDE, re.DOTALL)


class Cdn(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.calls.append((self.headers, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
        self.send_response(self.server.status)
        self.end_headers()


@pytest.fixture
def cdn(monkeypatch):
    with HTTPServer(("127.0.0.1", 0), Cdn) as server:
        server.calls = []
        server.status = 200
        url = f"http://127.0.0.1:{server.server_port}/purge"
        for name, value in {
            "PURGE_URL": url,
            "PURGE_TOKEN": "token",
            "WEBHOOK_SECRET": SECRET,
            "no_proxy": "*",
        }.items():
            monkeypatch.setenv(name, value)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def signed(body):
    now = datetime.now(UTC)
    signature = Webhook(SECRET).sign("1", now, body)
    return {"webhook-id": "1", "webhook-timestamp": str(int(now.timestamp())), "webhook-signature": signature}


@pytest.mark.parametrize(
    ("code", "header", "value", "field"),
    [
        (RECEIVER, "Authorization", "Bearer token", "tags"),
        (re.sub(r"response = await .*\n", FOR_FASTLY, RECEIVER), "Fastly-Key", "token", "surrogate_keys"),
    ],
    ids=["Cloudflare", "Fastly"],
)
async def test_the_receiver_purges_the_tags_of_signed_events(cdn, code, header, value, field):
    program = {}
    exec(code, program)  # noqa: S102 - the guide's code
    test_event = '{"type": "test", "data": {}}'
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(program["app"]), base_url="http://localhost"
    ) as receiver:
        assert (await receiver.post("/purge", content=EVENT, headers=signed("{}"))).status_code == 401
        assert (await receiver.post("/purge", content=test_event, headers=signed(test_event))).status_code == 204
        assert (await receiver.post("/purge", content=EVENT, headers=signed(EVENT))).status_code == 204
        [(headers, body)] = cdn.calls
        assert (headers[header], body) == (value, {field: json.loads(EVENT)["data"]["tags"]})

        cdn.status = 429
        assert (await receiver.post("/purge", content=EVENT, headers=signed(EVENT))).status_code == 502
