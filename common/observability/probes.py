"""/health, /health/ready and /metrics of gateways and workers.

They need no token, and tell nothing about any image.
"""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor

from prometheus_client import REGISTRY, CollectorRegistry
from prometheus_client.exposition import choose_encoder
from prometheus_client.multiprocess import MultiProcessCollector
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from common.usecases.check_dependencies import READY_SECONDS, Dependencies

NO_STORE = {"Cache-Control": "no-store"}
# Many requests for metrics at once would slow down all others. They also have a thread of their own, because it may
# take a moment.
_encoding = ThreadPoolExecutor(1, thread_name_prefix="metrics")


async def health(request: Request) -> JSONResponse:
    """`200` while the process lives."""
    return JSONResponse({"status": "ok"}, headers=NO_STORE)


async def ready(request: Request) -> JSONResponse:
    """Whether the program can do its work: `503` if the database or the object store is unavailable.

    `checks` has a line for each dependency: "ok", "unavailable" (down or too slow), "full" (its memory or disk has \
run low),
    "misconfigured", "not migrated" or "failing" (see the log). The `status` "degraded" means that reads still work.
    So do uploads, unless `fitness` says that the program can't write."""
    dependencies: Dependencies = request.app.state.dependencies
    readiness = await dependencies.readiness(READY_SECONDS)
    status = 200 if readiness.is_ready else 503
    return JSONResponse({"status": readiness.status, "checks": readiness.checks}, status, headers=NO_STORE)


async def metrics(request: Request) -> Response:
    """The program's metrics in Prometheus' text format, or in OpenMetrics if the client accepts it."""
    registry = REGISTRY
    # Several processes share their metrics in the folder that this variable of prometheus_client names.
    if "PROMETHEUS_MULTIPROC_DIR" in os.environ:
        registry = CollectorRegistry()
        MultiProcessCollector(registry)  # type: ignore[no-untyped-call]  # the library's
    encode, content_type = choose_encoder(request.headers.get("Accept", ""))
    content = await asyncio.get_running_loop().run_in_executor(_encoding, encode, registry)
    return Response(content, headers={"Content-Type": content_type} | NO_STORE)


METRICS = "/metrics"
PROBES = {"/health": health, "/health/ready": ready, METRICS: metrics}
