"""Creates the gateway's ASGI application."""

import asyncio
import re
from functools import wraps
from typing import TYPE_CHECKING, Any

from fastapi import FastAPI, Request, Response
from fastapi.routing import APIRoute
from starlette.middleware import Middleware
from starlette.types import ASGIApp

from common.config.settings import Settings
from common.domain.accounts.payer import ANY_VISITOR
from common.domain.sources.cloudinary import API_PREFIX
from common.errors import ImageNotFound
from common.observability.probes import METRICS, PROBES, metrics
from common.ports import Ports
from common.runtime.distribution import installed_version
from common.runtime.optional_imports import hiding
from common.usecases.guard_database import DatabaseGuard
from gateway.accounts.routes import accounts_router
from gateway.archives.routes import archives_router
from gateway.audit.routes import audit_router
from gateway.auth import check_admin
from gateway.await_database import AwaitDatabase
from gateway.cloudinary.routes.api import cloudinary_router
from gateway.events.routes import events_router
from gateway.first_series import count_requests_from_zero
from gateway.http.metrics_port import has_public_url, is_on_port, metrics_port_of
from gateway.http.router_bypass import RouterBypass
from gateway.images.routes.deletions import deletions_router
from gateway.images.routes.hidden_files import hidden_files_router
from gateway.images.routes.image import images_router
from gateway.images.routes.listing import listing_router
from gateway.images.routes.renditions import renditions_router
from gateway.images.routes.retries import retries_router
from gateway.jobs.routes import jobs_router
from gateway.links.routes import links_router, show_picture, shown_router
from gateway.middleware import RequestRecord, middleware
from gateway.overview.routes import overview_router
from gateway.pages.api_docs import add_docs
from gateway.pages.openapi import DescribedApi
from gateway.pages.web_page import add_page
from gateway.playground.routes import processing_router
from gateway.previews.routes import previews_router
from gateway.problems import DOCUMENTED, install_problems
from gateway.responses.reading import add_read
from gateway.sources.routes.paths import paths_router
from gateway.sources.routes.pictures import show_by_path, sources_router, thumbor_healthcheck
from gateway.sources.routes.purges import purges_router
from gateway.state import Gateway, gateway_of
from gateway.takedowns.routes import takedowns_router
from gateway.tickets.routes.direct_uploads import direct_uploads_router
from gateway.tickets.routes.results import results_router
from gateway.tickets.routes.tickets import tickets_router
from gateway.uploads.routes import uploads_router
from gateway.webhooks.routes import webhooks_router

if TYPE_CHECKING:
    from common.adapters.dev_issuer import DevIssuer

DESCRIPTION = """Send a picture, follow its status, fetch it processed.

All image routes need an API key or an access token. Every error is `application/problem+json` (RFC 9457)."""
# Routes are tried in this order, so the most frequent ones come first.
ROUTERS = (
    shown_router,
    images_router,
    uploads_router,
    renditions_router,
    previews_router,
    links_router,
    listing_router,
    tickets_router,
    direct_uploads_router,
    results_router,
    processing_router,
    events_router,
    webhooks_router,
    archives_router,
    deletions_router,
    retries_router,
    hidden_files_router,
    accounts_router,
    overview_router,
    jobs_router,
    audit_router,
    sources_router,
    purges_router,
    paths_router,
    takedowns_router,
    cloudinary_router,
)


class _Api(DescribedApi):
    def build_middleware_stack(self) -> ASGIApp:
        """Skips the layers that FastAPI puts around our middleware, which already handles errors and telemetry.

        One of them applies FastAPI's `max_body_size`, so that option has no effect here. Routes limit their own bodies.
        """
        layer: Any = super().build_middleware_stack()
        while not isinstance(layer, RequestRecord):
            layer = layer.app
        return layer


@hiding("pydantic.v1")  # FastAPI would import it, only to check that no route uses it.
def create_app(
    settings: Settings,
    ports: Ports,
    issuer: DevIssuer | None = None,
    stopping: asyncio.Event | None = None,
    *,
    guard: DatabaseGuard | None = None,
    example_url: str | None = None,
) -> FastAPI:
    """Creates the application.

    Each one has its own routes and limits.

    `issuer`: the standalone mode's token issuer, which serves Keycloak's addresses. `stopping`: set when the server
    stops.
    `guard`: says whether the database may be served, unless the caller has made sure of that.
    `example_url`: a source's picture that the web page offers.
    """
    routes = [route for make in ROUTERS for route in make().routes]
    for route in routes:
        # Starlette's `{name:path}` stops at a line break, which a text in a URL may have
        if isinstance(route, APIRoute):
            route.path_regex = re.compile(route.path_regex.pattern, re.DOTALL)
    pictures = [
        route
        for route in routes
        if isinstance(route, APIRoute)
        and route.endpoint in (show_picture, show_by_path, thumbor_healthcheck)
        and route.methods == {"GET"}
    ]
    waiting = [Middleware(AwaitDatabase, guard)] if guard else []
    gateway = Gateway(settings, ports, stopping, guard)
    app = _Api(
        title="Image processor",
        version=installed_version(),
        description=DESCRIPTION,
        openapi_url=None,
        responses=DOCUMENTED,
        redirect_slashes=False,
        middleware=[
            *middleware(settings, gateway.url_parser),
            *waiting,
            Middleware(RouterBypass, pictures, API_PREFIX),
        ],
        # The middleware does these. FastAPI would look for their providers in every request.
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.state.gateway = gateway
    app.state.dependencies = app.state.gateway.dependencies
    install_problems(app)
    # With `include_router`, FastAPI would search each router on the way, and the right one twice.
    app.router.routes.extend(routes)
    count_requests_from_zero(routes)
    as_text: dict[str, Any] = {"response_class": Response, "responses": {200: {"content": {"text/plain": {}}}}}
    for path, endpoint in (PROBES | {METRICS: _limited_metrics}).items():
        add_read(app.router, path, endpoint, tags=["System"], **(as_text if path == METRICS else {}))
    add_docs(app, settings)
    add_page(app, settings, example_url)
    if issuer is not None:
        from gateway.pages.dev_issuer import router

        app.include_router(router(issuer))
    return app


@wraps(metrics)
async def _limited_metrics(request: Request) -> Response:
    """Keeps a public gateway's metrics from strangers, because they can reveal single uploads."""
    gateway = await gateway_of(request)
    if has_public_url(gateway.settings) and not is_on_port(request.scope, metrics_port_of(gateway.settings)):
        if "Authorization" not in request.headers:
            raise ImageNotFound("Metrics aren't public. Ask on the gateway's METRICS_PORT, or send an admin's key.")
        await check_admin(gateway, request)

    # They take a thread many milliseconds.
    async with gateway.limits.scrapes.slot(ANY_VISITOR):
        return await metrics(request)
