"""The gateway over SQLite and fakes of the other services, asked as a client would ask it."""

import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import copy
from datetime import timedelta
from typing import Any
from uuid import UUID

import httpx
from fastapi import FastAPI
from starlette.datastructures import State

from common.adapters.configured_sources import ConfiguredSources
from common.adapters.memory import (
    MemoryQueue,
    MemoryRenderCalls,
    MemorySelectionStore,
    MemoryStatusCache,
    MemoryStatusNotifier,
)
from common.config.settings import Settings
from common.domain.accounts.principal import Principal
from common.domain.images.rendition import Failure, FailureCode, Result
from common.domain.jobs.job import Job
from common.errors import Unavailable
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.check_dependencies import Dependencies
from gateway.app import create_app
from gateway.state import Gateway
from gateway.url_settings import served_sources
from tests.support.api.webhooks import NO_WEB, NO_WEBHOOKS
from tests.support.files.pictures import photo_jpeg
from tests.support.rows.memory_stores import MemoryStores
from tests.support.worlds.fakes import FakeBlobStore, FakeEventLog, FakeTokenVerifier

ALICE = {"Authorization": "Bearer alice-token"}
BOB = {"Authorization": "Bearer bob-token"}
ADMIN = {"Authorization": "Bearer admin-token"}
PICTURE = photo_jpeg(64, 48)
RESULT = bytes(range(256)) * 1024
RESULT_SHA256 = hashlib.sha256(RESULT).hexdigest()
MOMENT = timedelta(seconds=1)
# Where an image is read.
RESOURCES = ("/api/v1/images/{}", "/api/v1/images/{}/status", "/status/{}")
CONTENTS = ("/api/v1/images/{}/content", "/image/{}")
ORIGINAL = "/api/v1/images/{}/original"


async def unavailable(*_: Any, **__: Any) -> Any:
    raise Unavailable("something", "connection refused by 10.0.0.7:5432")


# Reading the settings takes longer than most tests.
DEFAULTS = Settings(_env_file=None)
_apps: list[tuple[Settings, FastAPI]] = []


def _app(settings: Settings, ports: Ports) -> FastAPI:
    """An application with its own state.

    Those with the same settings share their routes, which take most of the time.
    """
    made = next((app for known, app in _apps if known == settings), None)
    if made is None:
        made = create_app(settings, ports)
        _apps.append((settings, made))
    app = copy(made)
    gateway = Gateway(settings, ports)
    app.state = State({"gateway": gateway, "dependencies": Dependencies(ports, judges_tokens=True)})
    return app


class World:
    """`alice`, `bob` and an admin, whose tokens are their names with `-token`."""

    def __init__(self, **settings: Any) -> None:
        self.settings = Settings(_env_file=None, **settings) if settings else DEFAULTS
        self.images = MemoryStores()
        self.blobs = FakeBlobStore()
        self.queue = MemoryQueue()
        self.notifier = MemoryStatusNotifier()
        self.cache = MemoryStatusCache(self.notifier)
        self.tokens = FakeTokenVerifier(
            {
                "alice-token": Principal(subject="alice", roles=frozenset({"user"})),
                "bob-token": Principal(subject="bob", roles=frozenset({"user"})),
                "admin-token": Principal(subject="root", roles=frozenset({"user", "admin"})),
            }
        )
        self.events = FakeEventLog()
        self.handover = MemorySelectionStore()
        self.ports = Ports(
            **self.images.ports | {"events": self.events, "webhooks": NO_WEBHOOKS},
            blobs=self.blobs,
            queue=self.queue,
            messages=self.queue,
            cache=self.cache,
            notifier=self.notifier,
            renders=MemoryRenderCalls(),
            selections=self.handover,
            tokens=self.tokens,
            web=NO_WEB,
            sources=ConfiguredSources(served_sources(self.settings).values()),
        )
        self.app = _app(self.settings, self.ports)
        self.http: httpx.AsyncClient

    async def upload(
        self, content: bytes = PICTURE, name: str = "cat.jpg", field: str = "image", **form: str
    ) -> httpx.Response:
        return await self.http.post("/api/v1/upload", headers=ALICE, files={field: (name, content)}, data=form)

    async def get(self, path: str, image_id: UUID | str = "", method: str = "GET", **headers: str) -> httpx.Response:
        """Sends a request as alice.

        `{}` in the path stands for the image's id.
        """
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        return await self.http.request(method, path.format(image_id), headers=ALICE | named)

    async def uploaded(self, **how: Any) -> UUID:
        response = await self.upload(**how)
        assert response.status_code == 202, response.text
        return UUID(response.json()["id"])

    async def completed(self, **how: Any) -> UUID:
        """An image whose result is RESULT, said to be a JPEG."""
        image_id = await self.uploaded(**how)
        await self.complete(image_id)
        return image_id

    async def complete(self, image_id: UUID) -> None:
        image = await self._claimed(image_id)
        self.blobs.objects[Bucket.PROCESSED, image.result_key] = RESULT
        result = Result(
            key=image.result_key,
            content_type="image/jpeg",
            size_bytes=len(RESULT),
            sha256=RESULT_SHA256,
            width=800,
            height=600,
        )
        await self._known((await self.images.complete(image_id, image.fence, result)).job)

    async def failed(self) -> UUID:
        image_id = await self.uploaded()
        await self.fail(image_id)
        return image_id

    async def fail(self, image_id: UUID) -> None:
        image = await self._claimed(image_id)
        failure = Failure(code=FailureCode.CORRUPT_IMAGE, detail="The JPEG is cut off.")
        await self._known((await self.images.fail(image_id, image.fence, failure, MOMENT)).job)

    async def _claimed(self, image_id: UUID) -> Job:
        image = await self.images.claim(image_id, MOMENT)
        assert image is not None
        return image

    async def _known(self, job: Job | None) -> None:
        assert job is not None
        await self.cache.put(job.image or await self.images.get(job.image_id))


@asynccontextmanager
async def running(**settings: Any) -> AsyncIterator[World]:
    world = World(**settings)
    # Without the environment's proxies, for each of which httpx would read all certificates of this machine.
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(world.app), base_url="http://gateway", trust_env=False
    ) as http:
        world.http = http
        yield world
        await world.app.state.gateway.sources.flush()


def slug(response: httpx.Response) -> tuple[int, str]:
    """Status and slug of a problem, which has to be a whole one."""
    assert response.headers["Content-Type"] == "application/problem+json", response.text
    problem = response.json()
    assert problem["status"] == response.status_code
    assert problem["title"]
    assert problem["detail"]
    assert problem["instance"] == response.request.url.raw_path.decode().partition("?")[0]
    assert problem["request_id"] == response.headers["X-Request-ID"]
    return response.status_code, problem["type"].removeprefix("urn:image-processor:problem:")
