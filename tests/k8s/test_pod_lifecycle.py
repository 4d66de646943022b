"""An overlay's pods on a real node: they start, get deleted and are rolled out, and nothing is lost.

It takes minutes, so it runs only with TEST_PODS=1. It needs the cluster that docs/operations/kubernetes.md describes:
on this machine, with the two images, and with the node ports on localhost.
"""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from tests.support.deployment.manifests import name_of, of_kind, rendered
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = [
    pytest.mark.skipif(
        os.environ.get("TEST_PODS") != "1", reason="it runs pods for minutes; ask for it with TEST_PODS=1"
    ),
    pytest.mark.timeout(1800),
]

GATEWAY = "http://127.0.0.1:30080"
TOKENS = "http://127.0.0.1:30081/realms/ImageProcessor/protocol/openid-connect/token"
LOGIN = {"grant_type": "password", "client_id": "api-gateway-client", "username": "user", "password": "password"}
START_SECONDS = 600


def slowly(condition, what):
    """Each query starts kubectl or reaches a starting pod, so it leaves the node a second in between."""
    return wait_until(lambda: condition() or time.sleep(1), what, START_SECONDS)


class Overlay:
    def __init__(self, server, name):
        self.server = server
        self.documents = rendered(name)
        self.namespace = of_kind(self.documents, "Namespace")[0]

    def kubectl(self, *arguments, document=None):
        return self.server.must("-n", name_of(self.namespace), *arguments, document=document)

    def apply(self, without=None):
        items = [document for document in self.documents if document["kind"] not in ("Namespace", without)]
        self.kubectl("apply", "-f", "-", document={"apiVersion": "v1", "kind": "List", "items": items})

    def pods(self, name):
        return json.loads(self.kubectl("get", "pods", "-l", f"app.kubernetes.io/name={name}", "-o", "json"))["items"]

    def container(self, name):
        """The status of the container in the only pod; empty until there is one."""
        return next((status for pod in self.pods(name) for status in pod["status"].get("containerStatuses", [])), {})

    def wait_for(self, *names):
        """Until each has exactly one pod, which is ready."""

        def is_ready(name):
            states = [
                "deletionTimestamp" not in pod["metadata"]
                and pod["status"].get("containerStatuses", [{}])[0].get("ready")
                for pod in self.pods(name)
            ]
            return states == [True]

        for name in names:
            slowly(lambda name=name: is_ready(name), f"one ready pod of {name}")


class User:
    def __init__(self, http):
        self.http = http
        self.picture = photo_jpeg(320, 240)
        self.uploaded = []

    def request_once_up(self, method, url, **arguments):
        """A Service reaches a pod a moment after that is ready."""

        def attempt():
            try:
                response = self.http.request(method, url, **arguments)
            except httpx.TransportError:
                return None
            return None if response.is_server_error else response.raise_for_status()

        return slowly(attempt, url)

    def log_in(self):
        token = self.request_once_up("POST", TOKENS, data=LOGIN).json()["access_token"]
        self.http.headers["Authorization"] = f"Bearer {token}"
        self.request_once_up("GET", "/api/v1/images")

    def upload(self):
        response = self.http.post("/api/v1/upload", files={"image": ("a.jpg", self.picture)})
        assert response.status_code == 202, response.text
        self.uploaded.append(response.json()["id"])

    def result(self, image_id):
        path = f"/api/v1/images/{image_id}"
        slowly(
            lambda: self.http.get(f"{path}/status").raise_for_status().json()["status"] in ("completed", "failed"), path
        )
        return self.http.get(f"{path}/content").raise_for_status().content

    def results(self):
        """All uploads are the same picture, so there should be one."""
        return {self.result(image_id) for image_id in self.uploaded}


@pytest.fixture(params=["small", "dev"])
def overlay(request, any_api_server):
    if not any_api_server.runs_pods():
        pytest.skip("this server has no nodes")
    overlay = Overlay(any_api_server, request.param)
    any_api_server.make_namespace(overlay.namespace)
    yield overlay
    any_api_server.remove_namespace(name_of(overlay.namespace))


def start_with_a_late_migration(overlay):
    overlay.apply(without="Job")
    overlay.wait_for("postgres")
    slowly(
        lambda: (
            (worker := overlay.container("worker")).get("restartCount")
            or (worker.get("started") and "waiting for the migration" in overlay.kubectl("logs", "deployment/worker"))
        ),
        "the worker to pass its startup probe, and to wait for the migration",
    )
    assert not overlay.container("worker")["ready"]

    overlay.apply()
    overlay.wait_for("worker", "gateway", "keycloak")
    assert overlay.container("worker")["restartCount"] == 0


def delete_pods_while_images_wait(overlay, user):
    """Keycloak has its turn later."""
    names = [
        name_of(each) for each in of_kind(overlay.documents, "StatefulSet", "Deployment") if name_of(each) != "keycloak"
    ]
    overlay.kubectl("scale", "deployment/worker", "--replicas=0")
    slowly(lambda: not overlay.pods("worker"), "the worker to stop")
    for _ in range(5):
        user.upload()

    overlay.kubectl("delete", "pods", "--wait=false", "-l", f"app.kubernetes.io/name in ({','.join(names)})")
    overlay.kubectl("scale", "deployment/worker", "--replicas=1")
    overlay.wait_for(*names)


def roll_out_under_traffic(overlay, user):
    link = user.http.get(f"/api/v1/images/{user.uploaded[0]}").json()["result"]["url"]
    old = {name: name_of(overlay.pods(name)[0]) for name in ("gateway", "worker")}

    def roll_out():
        overlay.kubectl("rollout", "restart", "deployment/gateway", "deployment/worker")
        for name, pod in old.items():
            slowly(lambda name=name, pod=pod: pod not in map(name_of, overlay.pods(name)), f"{pod} to be replaced")
        overlay.wait_for(*old)

    with ThreadPoolExecutor(1) as threads:
        rollout = threads.submit(roll_out)
        while not rollout.done():
            httpx.get(link, timeout=60, trust_env=False).raise_for_status()
            user.upload()
            time.sleep(1)  # bounds the load
    rollout.result()


def test_nothing_is_lost_when_pods_are_deleted_and_rolled_out(overlay):
    # A connection for each request, so that each goes through the Service.
    with httpx.Client(base_url=GATEWAY, timeout=60, trust_env=False, headers={"Connection": "close"}) as http:
        user = User(http)
        start_with_a_late_migration(overlay)
        user.log_in()
        user.upload()
        first = user.results()

        delete_pods_while_images_wait(overlay, user)
        user.log_in()
        assert user.results() == first

        user.log_in()
        overlay.kubectl("scale", "statefulset/keycloak", "--replicas=0")
        slowly(lambda: not overlay.pods("keycloak"), "Keycloak to stop")
        roll_out_under_traffic(overlay, user)
        assert user.results() == first

        overlay.kubectl("scale", "statefulset/keycloak", "--replicas=1")
        overlay.wait_for("keycloak")
        user.log_in()
        assert user.results() == first
