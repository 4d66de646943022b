"""What the operations and the ways out share during one seed: the service, the owner's files and the model."""

import json
from hashlib import sha256
from pathlib import Path
from random import Random
from typing import Any, NamedTuple
from uuid import uuid4

import httpx

from tests.support.commands import Ended, run_command
from tests.support.leaks.model import Marker, Model, hides_marker
from tests.support.leaks.pictures import DETAIL_STEPS, PLAIN_STEPS, area_steps, marked_file, random_area
from tests.support.leaks.publicity import FUTURE_END, FUTURE_START, PAST_END, PAST_START, Edges, Resource
from tests.support.polling import wait_until
from tests.support.stack import Stack

SOURCE = "shop"
CLOUD = "acme"


def source_settings(stack: Stack) -> dict[str, str]:
    """Returns the settings of two public sources that show the same uploads. Cloudinary's can't have an origin."""
    origin = stack.folder / "origin"
    origin.mkdir()
    (origin / "readme.txt").write_text("An empty folder would count as unavailable.")
    shared = {"owner": stack.account(), "public": True, "key_prefix": f"{SOURCE}/", "new_per_minute": 1_000_000}
    sources = {
        SOURCE: shared | {"origin": str(origin)},
        "cloud": shared | {"cloudinary_url": f"cloudinary://123:a-secret-of-more-than-32-characters@{CLOUD}"},
    }
    return {"SOURCES": json.dumps(sources), "RATE_LIMIT": "off"}


def path_of(key: str) -> str:
    return key.removeprefix(f"{SOURCE}/")


class ReportedLink(NamedTuple):
    """A link in the report of an import, and what it must give while its image is public."""

    url: str
    image_id: str
    marker: Marker


class Scene:
    """One owner with a few files, in a folder of image keys that no other seed uses."""

    def __init__(self, stack: Stack, seed: int) -> None:
        self.stack = stack
        self.rng = Random(seed)
        self.name = f"seed{seed}-{uuid4().hex[:6]}"
        self.prefix = f"{SOURCE}/{self.name}/"
        # Earlier versions and the trash have no key, so the list finds them by the name in their file names.
        self.keys = [f"{self.prefix}{letter}-{self.name}.png" for letter in "abc"]
        self.area = random_area(self.rng)
        self.files = [marked_file(self.area) for _ in range(2)]
        self.model = Model(marked_files={sha256(file).hexdigest() for file in self.files})
        self.reported_links: list[ReportedLink] = []
        self.history: list[str] = []
        self.put_at_origin(self.keys[0], self.files[0])
        # The origin has the same file under a second name, at which the owner never uploads.
        self.put_at_origin(f"{self.prefix}twin-{self.name}.png", self.files[0])

    def put_at_origin(self, key: str, file: bytes) -> None:
        path = self.stack.folder / "origin" / path_of(key)
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(file)
        self.model.origin_files[key] = sha256(file).hexdigest()

    def new_folder(self) -> Path:
        folder = self.stack.folder / "work" / uuid4().hex[:8]
        folder.mkdir(parents=True)
        return folder

    def any_steps(self) -> str:
        """Returns steps that leave the marker, or hide its area, or hide all detail."""
        kind = self.rng.choice([PLAIN_STEPS, area_steps(self.area), DETAIL_STEPS])
        return self.rng.choice(kind)

    def any_edges(self, *, may_remove: bool) -> Edges:
        """Returns one edge of a window or both. With `may_remove`, an edge may be None."""
        removal = [None] if may_remove else []
        start = {"public_from": self.rng.choice([PAST_START, FUTURE_START, *removal])}
        end = {"public_until": self.rng.choice([PAST_END, FUTURE_END, *removal])}
        return self.rng.choice([start, end, start | end])

    def note(self, line: str) -> None:
        """Adds a line to what a failure prints."""
        self.history.append(line)

    def story(self) -> str:
        """Returns the noted lines, without the parts of keys that all of them share."""
        return "\n".join(self.history).replace(self.prefix, "…/").replace(f"-{self.name}", "")

    def request(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Sends a request as the owner. The service may refuse it, but must not fail."""
        headers = self.stack.as_user() | {"Prefer": "wait=30", "Accept": "application/json"}
        response = self.stack.http.request(method, f"/api/v1/{path}", headers=headers, **options)
        assert response.status_code < 500, response.text
        return response

    def change(self, method: str, path: str, **options: Any) -> bool:
        """Sends a request and notes it. Returns whether the service has accepted it."""
        return self.send(method, path, **options).is_success

    def send(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Sends a request and notes it."""
        response = self.request(method, path, **options)
        fields = options.get("json") or options.get("data") or ""
        outcome = response.json().get("id", "") if response.is_success and response.content else response.text[:200]
        self.note(f"{method} {path} {fields} -> {response.status_code} {outcome}")
        return response

    def run_client(self, *arguments: str) -> Ended:
        """Runs a command that uses the API."""
        if self.stack.embedded:
            login = ["--api-key", self.stack.token()]
        else:
            login = ["--user", "user", "--password", "password"]
        return self._run(arguments, ["--url", self.stack.url, *login])

    def run_on_database(self, *arguments: str) -> Ended:
        """Runs a command that works on the database, for this seed's images."""
        data = ["--data", str(self.stack.folder / "data")] if self.stack.embedded else []
        return self._run(arguments, ["--key-prefix", self.prefix, *data])

    def _run(self, arguments: tuple[str, ...], options: list[str]) -> Ended:
        ended = run_command(*arguments, *options, environment=self.stack.environment, cwd=self.stack.folder)
        output = " ".join((ended.stdout + ended.stderr).split())
        line = f"image-processor {' '.join(arguments)} -> {ended.returncode} {output}"
        self.note(line.replace(f"{self.stack.folder}/", ""))
        assert ended.returncode in (0, 1), output
        return ended

    def uploads(self) -> list[Resource]:
        """Returns this seed's uploads once their renditions are made, also those in the trash, oldest first."""
        images = self._listed()
        if any(map(_is_busy, images)):
            wait_until(lambda: not any(map(_is_busy, self._listed())), "the renditions", 60)
            images = self._listed()
        return sorted([*images, *self._listed(trashed="true")], key=lambda image: image["created_at"])

    def copies(self) -> list[Resource]:
        """Returns the source's copies that have a path, by their keys' order."""
        copies = [image for image in self._with_copies() if image["is_copy"] and image["key"]]
        return sorted(copies, key=lambda image: image["key"])

    def _listed(self, **filters: str) -> list[Resource]:
        return [image for image in self._with_copies(**filters) if not image["is_copy"]]

    def _with_copies(self, **filters: str) -> list[Resource]:
        response = self.request("GET", "images", params={"name": self.name, "limit": 100} | filters)
        return response.raise_for_status().json()["items"]


def _is_busy(image: Resource) -> bool:
    parts = [image, *image["renditions"].values()]
    first = image["renditions"].get(image["rendition"])
    if first and first["result"] and hides_marker(first["processing"]) and not hides_marker(image["processing"]):
        return True  # The image's `result` is about to follow its first name.
    return any(part["status"] not in ("completed", "failed") or part.get("remaking") for part in parts)
