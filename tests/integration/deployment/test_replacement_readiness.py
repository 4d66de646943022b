"""When scripts/upgrade and scripts/rotate take a new gateway for ready."""

import json
import re
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SCRIPT = (Path(__file__).parents[3] / "scripts/lib/replacement.sh").read_text()
PROBE = re.search(r"WAIT_UNTIL_READY='(.*?)'", SCRIPT, re.DOTALL)[1]


@pytest.mark.parametrize(
    ("down", "keys", "is_ready"),
    [(["identity_provider"], 2, True), (["identity_provider"], 0, False), (["identity_provider", "queue"], 2, False)],
)
def test_a_gateway_with_keys_needs_no_identity_provider(down, keys, is_ready):
    readiness = {"status": "degraded", "checks": {"database": "ok"} | dict.fromkeys(down, "unavailable")}
    bodies = {"/health/ready": json.dumps(readiness), "/metrics": f"other 1.0\nimage_processor_jwks_keys {keys}.0\n"}

    class Gateway(BaseHTTPRequestHandler):
        """With a public URL, so only the metrics port has the metrics."""

        def do_GET(self):
            is_served = (self.path == "/metrics") == (self.server is metrics)
            self.send_response(200 if is_served else 404)
            self.end_headers()
            self.wfile.write(bodies[self.path].encode() if is_served else b"")

    with HTTPServer(("127.0.0.1", 0), Gateway) as server, HTTPServer(("127.0.0.1", 0), Gateway) as metrics:
        for each in (server, metrics):
            threading.Thread(target=each.serve_forever, args=[0.01], daemon=True).start()
        ports = {"3000": server.server_port, "3090": metrics.server_port}
        probe = re.sub("3000|3090", lambda port: str(ports[port[0]]), PROBE)
        ended = subprocess.run(
            [sys.executable, "-c", probe, "gateway", "1"], capture_output=True, text=True, timeout=60
        )
        server.shutdown()
        metrics.shutdown()

    assert (ended.returncode == 0) == is_ready
    assert ended.stderr.startswith("Not ready") != is_ready
