"""A control plane without a node, on loopback.

It has etcd, the API server, and the controllers of Deployments and autoscalers.
"""

import json
import secrets
import ssl
import subprocess
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import trustme
import yaml

from bench.installed import ROOT
from tests.support.polling import eventually
from tests.support.running.stack import Process, free_port

COMPONENT = ROOT / "k8s/components/backlog-hpa"
KUBERNETES_VERSION = "1.34"
ETCD_VERSION = "3.4"
START_SECONDS = 180
# As in k8s/overlays/prod.
MIN_WORKERS = 2


class Cluster:
    def __init__(self, api: aiohttp.ClientSession) -> None:
        self._api = api

    async def create(self, path: str, name: str, spec: dict[str, Any]) -> None:
        async with self._api.post(path, json={"metadata": {"name": name}, "spec": spec}) as response:
            if not response.ok:
                raise RuntimeError(f"Kubernetes refused {path}: {await response.text()}")

    async def deploy(self, namespace: str, workers: int) -> None:
        """Creates a namespace with a Deployment of workers.

        Its pods stay pending.
        """
        labels = {"app": "worker"}
        pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "worker", "image": "none"}]}}
        deployment = {"replicas": workers, "selector": {"matchLabels": labels}, "template": pod}
        await self.create("/api/v1/namespaces", namespace, {})
        await self.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", "worker", deployment)

    async def autoscale(self, namespace: str) -> None:
        """Creates the autoscaler of our manifest."""
        manifest = yaml.safe_load((COMPONENT / "horizontal-pod-autoscaler.yaml").read_text(encoding="utf-8"))
        await self.create(_autoscalers(namespace), "worker", manifest["spec"] | {"minReplicas": MIN_WORKERS})

    async def is_scaling(self, namespace: str) -> bool:
        """Returns whether the autoscaler gets its metrics."""
        conditions = (await self._read(f"{_autoscalers(namespace)}/worker"))["status"].get("conditions", [])
        return any((each["type"], each["status"]) == ("ScalingActive", "True") for each in conditions)

    async def replicas(self, namespace: str) -> int:
        return int(
            (await self._read(f"/apis/apps/v1/namespaces/{namespace}/deployments/worker/scale"))["spec"]["replicas"]
        )

    async def _read(self, path: str) -> Any:
        return await (await self._api.get(path, raise_for_status=True)).json()


def _autoscalers(namespace: str) -> str:
    return f"/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers"


@asynccontextmanager
async def control_plane(folder: Path) -> AsyncIterator[Cluster]:
    """Installs the programs from conda-forge, once, and runs them with their files and logs in `folder`."""
    etcd = _install("etcd", ETCD_VERSION)
    kubernetes = _install("kubernetes-server", KUBERNETES_VERSION)
    port = free_port()
    etcd_url = f"http://127.0.0.1:{free_port()}"
    token = secrets.token_hex()
    url = f"https://127.0.0.1:{port}"
    _write_credentials(folder, url, token)
    connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=folder / "ca.crt"))
    api = aiohttp.ClientSession(url, connector=connector, headers={"Authorization": f"Bearer {token}"})
    async with api, AsyncExitStack() as cleanup:

        def start(program: Path, *arguments: str) -> None:
            cleanup.callback(Process([*arguments], {}, folder / f"{program.name}.log", [str(program)]).kill)

        start(etcd / "etcd", *_etcd_flags(etcd_url))
        start(kubernetes / "kube-apiserver", *_api_server_flags(port, etcd_url))
        await eventually(lambda: responds(api, "/readyz"), f"the API server; logs in {folder}", START_SECONDS)
        start(
            kubernetes / "kube-controller-manager",
            "--kubeconfig=kubeconfig",
            "--leader-elect=false",
            "--secure-port=0",
            "--controllers=deployment,replicaset,horizontalpodautoscaling",
        )
        yield Cluster(api)


async def responds(http: aiohttp.ClientSession, url: str) -> bool:
    try:
        async with http.get(url, timeout=aiohttp.ClientTimeout(5)) as response:
            return response.ok
    except aiohttp.ClientError, TimeoutError:
        return False


def _install(package: str, version: str) -> Path:
    return Path(subprocess.check_output([ROOT / "scripts/conda_forge", package, version], text=True).strip())


def _write_credentials(folder: Path, url: str, token: str) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "ca.crt")
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(folder / "server.pem")
    (folder / "tokens.csv").write_text(f"{token},bench,bench,system:masters\n", encoding="utf-8")
    config = {
        "current-context": "bench",
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "clusters": [{"name": "bench", "cluster": {"server": url, "certificate-authority": "ca.crt"}}],
        "users": [{"name": "bench", "user": {"token": token}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config), encoding="utf-8")


def _etcd_flags(url: str) -> list[str]:
    peer = f"http://127.0.0.1:{free_port()}"
    return [
        "--unsafe-no-fsync",
        f"--listen-client-urls={url}",
        f"--advertise-client-urls={url}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}",
    ]


def _api_server_flags(port: int, etcd_url: str) -> list[str]:
    return [
        f"--etcd-servers={etcd_url}",
        f"--secure-port={port}",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--tls-cert-file=server.pem",
        "--tls-private-key-file=server.pem",
        "--token-auth-file=tokens.csv",
        "--anonymous-auth=false",
        "--disable-admission-plugins=ServiceAccount",
        "--service-account-issuer=bench",
        "--service-account-key-file=server.pem",
        "--service-account-signing-key-file=server.pem",
        "--service-cluster-ip-range=10.96.0.0/24",
    ]
