"""A backend rehearses production in the standalone mode."""

from contextlib import closing
from pathlib import Path

import pytest

from image_processor_client import Client, ClientCredentials
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedStack

pytestmark = pytest.mark.slow

SAMPLE = Path(__file__).parents[2] / "samples/sample.jpg"


def test_a_backend_pushes_with_its_secret_and_meets_the_rate_limit(tmp_path):
    with closing(ForkedStack(tmp_path, {"RATE_LIMIT": "30/hour", "WORKER_PROCESSES": "1"}, None)) as stack:
        stack.start()
        login = ["--client-id", "my-backend", "--client-secret", "secret"]
        pushed = run_command("push", str(SAMPLE), "--url", stack.url, *login, cwd=tmp_path)
        assert pushed.returncode == 0, pushed.stderr
        with Client(stack.url, ClientCredentials("my-backend", "secret")) as client:
            backend = {"Authorization": f"Bearer {client.token()}"}

        first, *_, last = [stack.http.get("/api/v1/images", headers=backend) for _ in range(35)]
        of_user = stack.http.get("/api/v1/images", headers=stack.as_user())

    assert (tmp_path / "processed/sample.jpg").is_file()
    assert "sample.jpg" in first.text
    assert last.status_code == 429
    assert int(last.headers["Retry-After"]) > 0
    assert of_user.status_code == 200
    assert "sample.jpg" not in of_user.text
