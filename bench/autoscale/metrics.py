"""Prometheus, and a stand-in for prometheus-adapter that queries it by the rules of our manifest."""

import json
import math
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import aiohttp
import trustme
import yaml
from aiohttp import web

from bench.autoscale.cluster import COMPONENT, START_SECONDS, Cluster, responds
from bench.installed import ROOT
from tests.support.polling import eventually
from tests.support.running.stack import Process, free_port
from tests.support.servers.certified_server import certified

GROUP = "external.metrics.k8s.io"
VERSION = "v1beta1"
API = f"{GROUP}/{VERSION}"
# As in k8s/components/monitoring.
SCRAPE_INTERVAL = "15s"


class Prometheus:
    def __init__(self, http: aiohttp.ClientSession, targets: Path) -> None:
        self._http = http
        self._targets = targets

    def scrape(self, namespace: str, ports_by_job: dict[str, list[int]]) -> None:
        """Replaces the namespace's targets."""
        groups = [
            {"targets": [f"127.0.0.1:{port}" for port in ports], "labels": {"job": job, "namespace": namespace}}
            for job, ports in ports_by_job.items()
        ]
        draft = self._targets / f"{namespace}.new"
        draft.write_text(json.dumps(groups), encoding="utf-8")
        draft.replace(draft.with_suffix(".json"))

    async def query(self, expression: str) -> list[float]:
        response = await self._http.get("/api/v1/query", params={"query": expression}, raise_for_status=True)
        return [float(series["value"][1]) for series in (await response.json())["data"]["result"]]


@asynccontextmanager
async def external_metrics(cluster: Cluster, folder: Path) -> AsyncIterator[Prometheus]:
    """Starts Prometheus and the adapter, and registers the adapter with the cluster."""
    (targets := folder / "targets").mkdir()
    pods = {"job_name": "pods", "scrape_interval": SCRAPE_INTERVAL, "file_sd_configs": [{"files": ["targets/*.json"]}]}
    (folder / "prometheus.yml").write_text(json.dumps({"scrape_configs": [pods]}), encoding="utf-8")
    address = f"127.0.0.1:{free_port()}"
    adapter_port = free_port()
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={address}"]
    async with aiohttp.ClientSession(f"http://{address}") as http, AsyncExitStack() as cleanup:
        cleanup.callback(Process(flags, {}, folder / "prometheus.log", [str(ROOT / "scripts/prometheus")]).kill)
        await eventually(lambda: responds(http, "/-/ready"), f"Prometheus; logs in {folder}", START_SECONDS)
        prometheus = Prometheus(http, targets)
        runner = web.AppRunner(_adapter(prometheus))
        await runner.setup()
        cleanup.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", adapter_port, ssl_context=certified(trustme.CA(), "localhost")).start()
        await _register(cluster, adapter_port)
        yield prometheus


def _adapter(prometheus: Prometheus) -> web.Application:
    values = yaml.safe_load((COMPONENT / "prometheus-adapter-values.yaml").read_text(encoding="utf-8"))
    queries = {rule["name"]["as"]: rule["metricsQuery"] for rule in values["rules"]["external"]}

    async def discover(_: web.Request) -> web.Response:
        resources = [
            {"name": name, "namespaced": True, "kind": "ExternalMetricValueList", "verbs": ["get"]} for name in queries
        ]
        return web.json_response(
            {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": API, "resources": resources}
        )

    async def read(request: web.Request) -> web.Response:
        name = request.match_info["name"]
        namespace = request.match_info["namespace"]
        found = await prometheus.query(queries[name].replace("<<.LabelMatchers>>", f'namespace="{namespace}"'))
        about = {"metricName": name, "timestamp": datetime.now(UTC).isoformat()}
        items = [about | {"value": f"{int(1000 * value)}m"} for value in found if not math.isnan(value)]
        return web.json_response({"kind": "ExternalMetricValueList", "apiVersion": API, "items": items})

    app = web.Application()
    app.add_routes([web.get(f"/apis/{API}", discover), web.get(f"/apis/{API}/namespaces/{{namespace}}/{{name}}", read)])
    return app


async def _register(cluster: Cluster, port: int) -> None:
    await cluster.create("/api/v1/namespaces", "monitoring", {})
    await cluster.create(
        "/api/v1/namespaces/monitoring/services", "adapter", {"type": "ExternalName", "externalName": "localhost"}
    )
    service = {
        "group": GROUP,
        "version": VERSION,
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "insecureSkipTLSVerify": True,
        "service": {"namespace": "monitoring", "name": "adapter", "port": port},
    }
    await cluster.create("/apis/apiregistration.k8s.io/v1/apiservices", f"{VERSION}.{GROUP}", service)
