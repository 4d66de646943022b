"""What the operations and the ways out share during one seed: the service, the owner's files and the model."""

from hashlib import sha256
from pathlib import Path
from random import Random
from typing import Any, NamedTuple
from uuid import uuid4

import httpx

from tests.support.leaks import pictures
from tests.support.leaks.closed_files import Resource
from tests.support.leaks.model import Marker, Model, Word, hides_marker
from tests.support.leaks.pictures import DETAIL_STEPS, PLAIN_STEPS, Photo
from tests.support.leaks.publicity import FUTURE_END, FUTURE_START, PAST_END, PAST_START, Edges
from tests.support.leaks.service import SOURCE
from tests.support.leaks.witness import Subject
from tests.support.polling import wait_until
from tests.support.running.commands import Ended, run_command
from tests.support.running.stack import Stack


def path_of(key: str) -> str:
    return key.removeprefix(f"{SOURCE}/")


def hash_of(file: bytes) -> str:
    return sha256(file).hexdigest()


class ReportedLink(NamedTuple):
    """A link that `import` or `push` has reported, and what it must give while its image is public."""

    url: str
    image_id: str
    marker: Marker


class Scene:
    """One owner with a few files, in a folder of image keys that no other seed uses.

    Attributes:
        keys: Where the owner uploads. The origin has the first file at the first key.
        aside: A key to which the owner only moves images.
        files: The owner's files, by their hashes.
        fills_areas: Every `redact` fills its area, so a placeholder tells whether it was made with one.
        links: The ids of the images whose links the stranger knows, by URL.
        reported_links: The last link that a command has reported, by the command and the hash of the file.
    """

    def __init__(self, stack: Stack, rng: Random, *, key_count: int, extension: str) -> None:
        self.stack = stack
        self.rng = rng
        self.extension = extension
        self.name = f"seed-{uuid4().hex[:8]}"
        self.prefix = f"{SOURCE}/{self.name}/"
        self.keys = [self.key(letter) for letter in "abc"[:key_count]]
        self.aside = self.key("aside")
        self.area = pictures.random_area(rng)
        self.fills_areas = rng.random() < 0.7
        self.model = Model()
        self.files: dict[str, bytes] = {}
        self.links: dict[str, str] = {}
        self.reported_links: dict[tuple[str, str], ReportedLink] = {}
        self.history: list[str] = []
        self._photos: dict[str, Photo] = {}
        self.origins_file = self.save(Photo.FIRST)
        self.save(Photo.SECOND)
        self.put_at_origin(self.keys[0])

    def key(self, stem: str) -> str:
        """Earlier versions and the trash have no key, so the list finds them by the seed's name in their file names."""
        return f"{self.prefix}{stem}-{self.name}.{self.extension}"

    def save(self, photo: Photo) -> bytes:
        """Returns a new file of a photo, with the same pixels and another caption."""
        file = pictures.saved(pictures.draw(photo, self.area), self.extension)
        self.files[hash_of(file)] = file
        self._photos[hash_of(file)] = photo
        self.model.marked_files.add(hash_of(file))
        return file

    def any_file(self) -> bytes:
        return self.rng.choice([self.origins_file, *self.files.values()])

    def photo_of(self, file_hash: str) -> Photo | None:
        return self._photos.get(file_hash)

    def subject(self, image: Resource) -> Subject:
        return Subject(self.photo_of(image["sha256"]), image["sha256"], image["id"], image["key"])

    def note_file(self, file: bytes) -> None:
        if photo := self.photo_of(hash_of(file)):
            self.note(f"with file {list(self.files).index(hash_of(file))} of {photo.name}:")

    def put_at_origin(self, key: str) -> None:
        path = self.stack.folder / "origin" / path_of(key)
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(self.origins_file)
        self.model.origin_files[key] = hash_of(self.origins_file)

    def new_folder(self) -> Path:
        folder = self.stack.folder / "work" / uuid4().hex[:8]
        folder.mkdir(parents=True)
        return folder

    def redacting_steps(self) -> str:
        smudging = () if self.fills_areas else pictures.smudging_steps(self.area) * 3
        return self.rng.choice(pictures.filling_steps(self.area) + smudging)

    def any_steps(self) -> str:
        """Returns steps that leave the marker, or hide its area, or hide all detail."""
        plain = self.rng.choice(PLAIN_STEPS)
        return self.rng.choices([plain, self.redacting_steps(), self.rng.choice(DETAIL_STEPS)], [2, 2, 1])[0]

    def closing_edge(self) -> Edges:
        return self.rng.choice([{"public_from": FUTURE_START}, {"public_until": PAST_END}])

    def says_so(self) -> bool:
        """Decides whether the owner adds an explicit word, such as `--force`."""
        return self.rng.random() < 0.15

    def any_edges(self, *, may_remove: bool) -> Edges:
        """Returns one edge of a window or both. With `may_remove`, an edge may be None."""
        removal = [None] if may_remove else []
        start = {"public_from": self.rng.choice([PAST_START, FUTURE_START, *removal])}
        end = {"public_until": self.rng.choice([PAST_END, FUTURE_END, *removal])}
        return self.rng.choice([start, end, start | end])

    def note(self, line: str) -> None:
        """Adds a line to what a failure prints."""
        self.history.append(line)

    def shortened(self, text: str) -> str:
        """Returns a text without the parts of keys that all of them share."""
        return text.replace(self.prefix, "…/").replace(f"-{self.name}", "")

    def request(self, method: str, path: str, user: str = "user", **options: Any) -> httpx.Response:
        """Sends a request, by default as the owner. The service may refuse it, but must not fail."""
        headers = self.stack.as_user(user) | {"Prefer": "wait=30", "Accept": "application/json"}
        response = self.stack.http.request(method, f"/api/v1/{path}", headers=headers, **options)
        assert response.status_code < 500, response.text
        return response

    def change(self, method: str, path: str, **options: Any) -> bool:
        """Sends a request and notes it. Returns whether the service has accepted it."""
        return self.send(method, path, **options).is_success

    def send(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Sends a request and notes it."""
        response = self.request(method, path, **options)
        fields = options.get("json") or options.get("data") or options.get("params") or ""
        outcome = response.json().get("id", "") if response.is_success and response.content else response.text[:200]
        self.note(f"{method} {path} {fields} -> {response.status_code} {outcome}")
        return response

    def run_client(self, *arguments: str) -> Ended:
        """Runs a command that uses the API."""
        if self.stack.is_one_process:
            login = ["--api-key", self.stack.token()]
        else:
            login = ["--user", "user", "--password", "password"]
        return self._run(arguments, ["--url", self.stack.url, *login])

    def run_on_database(self, *arguments: str) -> Ended:
        """Runs a command that works on the database, for this seed's images."""
        data = ["--data", str(self.stack.folder / "data")] if self.stack.is_one_process else []
        return self._run(arguments, ["--key-prefix", self.prefix, *data])

    def _run(self, arguments: tuple[str, ...], options: list[str]) -> Ended:
        ended = run_command(*arguments, *options, environment=self.stack.environment, cwd=self.stack.folder)
        output = " ".join((ended.stdout + ended.stderr).split())
        line = f"image-processor {' '.join(arguments)} -> {ended.returncode} {output}"
        self.note(line.replace(f"{self.stack.folder}/", ""))
        assert ended.returncode in (0, 1), output
        return ended

    def refresh(self, word: Word | None = None) -> None:
        """Shows the model this seed's images once their renditions are made, also those in the trash."""
        [images] = wait_until(self._list_if_done, "the renditions", 60)
        images += self._listed(trashed="true")
        self.model.update(sorted(images, key=lambda image: image["created_at"]), word)

    def _list_if_done(self) -> list[list[Resource]]:
        images = self._listed()
        return [] if any(map(_is_busy, images)) else [images]

    def _listed(self, **filters: str) -> list[Resource]:
        response = self.request("GET", "images", params={"name": self.name, "limit": 100} | filters)
        return response.raise_for_status().json()["items"]


def _is_busy(image: Resource) -> bool:
    parts = [image, *image["renditions"].values()]
    first = image["renditions"].get(image["rendition"])
    if first and first["result"] and hides_marker(first["processing"]) and not hides_marker(image["processing"]):
        return True  # The image's `result` is about to follow its first name.
    return any(part["status"] not in ("completed", "failed") or part.get("remaking") for part in parts)
