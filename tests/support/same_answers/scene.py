"""One seed's owner on one service, and all that this owner and an admin can read."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from random import Random
from typing import Any

import httpx

from common.domain.events.event import ALL_TYPES
from tests.support.same_answers.service import Service, owner_of
from tests.support.same_answers.transcript import Transcript

Resource = dict[str, Any]

EVENT_TYPES = ",".join(ALL_TYPES)


class NotPossible(Exception):
    """The owner has nothing for this operation."""


class Scene:
    """`images` are the owner's, with the trash, as the last look has found them."""

    def __init__(self, service: Service, seed: int) -> None:
        self.service = service
        self.rng = Random(seed)
        self.owner = owner_of(seed)
        self.transcript = Transcript()
        self.images: list[Resource] = []
        self.links: list[str] = []
        self.tickets: list[Resource] = []
        self.cancellations: list[Resource] = []
        self._last_event = self.read("events")["next"]

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def one_of(self, things: list[Any]) -> Any:
        if not things:
            raise NotPossible
        return self.rng.choice(things)

    def some_of(self, probability: float, **fields: Any) -> dict[str, Any]:
        return {name: value for name, value in fields.items() if self.chance(probability)}

    def an_image(self, suits: Callable[[Resource], object] = lambda image: not image["trashed"]) -> Resource:
        """Returns an image that suits, and sometimes any other, so that refusals are compared too."""
        return self.one_of(self.images if self.chance(0.15) else list(filter(suits, self.images)))

    def send(self, method: str, path: str, *, user: str | None = None, **options: Any) -> httpx.Response:
        """Sends a request, by default as the owner, and writes it down. A relative path is one of /api/v1."""
        url = path if path.startswith(("/", "http")) else f"/api/v1/{path}"
        headers = self.service.as_user(user or self.owner) | options.pop("headers", {})
        fields = {name: options[name] for name in ("params", "data", "json") if name in options}
        self.transcript.note(f"{method} {path} {json.dumps(fields)}")
        response = self.service.http.request(method, url, headers=headers, **options)
        self.transcript.note_response(response)
        assert response.status_code != 500, self.service.log()[-4000:]
        return response

    def read(self, path: str, user: str | None = None, **params: Any) -> Resource:
        return (
            self.send("GET", path, user=user, params=params, headers={"Accept": "application/json"})
            .raise_for_status()
            .json()
        )

    def visit(self, url: str) -> None:
        """Asks for a public picture. The request may wait for a job, so the worker does all jobs."""
        self.work_off()
        self.transcript.note(f"GET {url}")
        with ThreadPoolExecutor(1) as thread:
            visit = thread.submit(self.service.http.get, url)
            while wait([visit], timeout=0.05).not_done:
                self.work_off()
        self.work_off()
        self.transcript.note_response(visit.result())

    def work_off(self) -> None:
        while self.service.order("claim"):
            self.service.order("finish")

    def look(self) -> None:
        """Reads what most operations change."""
        self.service.order("flush")
        self.images = [
            *self.read("images", limit=100, order="oldest")["items"],
            *self.read("images", limit=100, order="oldest", trashed=True)["items"],
        ]
        self.read("usage")
        self.service.wait_for_events()
        self._last_event = self.read("events", after=self._last_event, types=EVENT_TYPES)["next"]
