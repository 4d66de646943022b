"""A client of a one-process service that remembers what it was promised, and the audit of the five promises."""

import json
import re
from collections.abc import Callable
from functools import cache
from hashlib import sha256
from io import BytesIO
from itertools import count
from pathlib import Path

import httpx
from PIL import Image

from common.usecases.mark_store import MARKERS
from tests.support.files.pictures import jpeg, photo
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.stack import Stack
from tests.support.servers.receivers import Message

# Each upload has a gray corner of its own, which its result still shows.
GRAY_STEP = 10
# Longer than a delivery is held for a process that was killed.
DELIVERED_SECONDS = 90


@cache
def _photo() -> Image.Image:
    return photo(2400, 1600)


@cache
def picture(number: int) -> bytes:
    marked = _photo().copy()
    marked.paste((number * GRAY_STEP,) * 3, (0, 0, 600, 600))
    return jpeg(marked)


class OneProcess:
    """A client that uploads to a one-process stack and checks the outcome.

    `accepted`: the ids of the images that got a 202.

    `objects`: lists the stored objects' keys, if they aren't in the data folder.
    """

    def __init__(self, stack: Stack, objects: Callable[[], list[str]] | None = None) -> None:
        self.stack = stack
        self.data = stack.folder / "data"
        self.accepted: list[str] = []
        self._objects = objects or (lambda: [str(each) for each in (self.data / "blobs").rglob("*") if each.is_file()])
        self._numbers = count()
        self._finals: dict[str, dict] = {}
        self._first_position = ""
        self._received = []

    def subscribe(self, url: str, received: list[Message]) -> None:
        """From now on, every event has to reach this webhook and the stream."""
        self.stack.http.post("/api/v1/webhooks", headers=self.stack.as_user(), json={"url": url}).raise_for_status()
        self._first_position = self._events({})["next"]
        self._received = received

    def upload(self, processing: str = "") -> httpx.Response:
        number = next(self._numbers)
        return self.stack.upload(self.stack.as_user(), picture(number), f"{number}.jpg", processing=processing)

    def accept(self, processing: str = "") -> None:
        response = self.upload(processing)
        assert response.status_code == 202, response.text
        self.accepted.append(response.json()["id"])

    def images(self) -> list[dict]:
        """Also checks that no image has changed since it was final."""
        response = self.stack.http.get("/api/v1/images", headers=self.stack.as_user(), params={"limit": 100})
        images = response.raise_for_status().json()["items"]
        finals = {image["id"]: image for image in images if image["status"] in ("completed", "failed")}
        assert {image_id: finals.get(image_id) for image_id in self._finals} == self._finals
        self._finals = finals
        return images

    def is_at_work(self) -> bool:
        return any(image["status"] == "processing" for image in self.images())

    def uploads(self) -> set[str]:
        return {path.name for path in (self.data / "blobs" / "raw-images").glob("*") if path.is_file()}

    def half_written(self) -> list[Path]:
        return [*(self.data / "blobs" / ".incoming").iterdir()]

    def audit(self) -> None:
        """Checks that all that was accepted is completed, right and told.

        After a sweep there is only an upload and a result of each.
        """
        for image_id in self.accepted:
            self._check_picture(image_id)
        assert {image["id"] for image in self.images()} == set(self.accepted)
        self._check_events()
        self.stack.stop()
        command = ["sweep", "--data", str(self.data), "--grace", "0", "--however-many"]
        swept = run_command(*command, environment=self.stack.environment, cwd=self.stack.folder)
        assert swept.returncode == 0, swept.stderr
        reported = re.search(r"Set aside for .*: (\d+) original", swept.stdout)
        set_aside = int(reported[1]) if reported else 0
        objects = [key for key in self._objects() if f"/{MARKERS}/alive-" not in key]  # only a bucket has that sign
        assert len(objects) - set_aside == 2 * len(self.accepted) + 1, objects  # and the store's marker

    def _check_picture(self, image_id: str) -> None:
        user = self.stack.as_user()
        path = f"/api/v1/images/{image_id}"
        image = self.stack.final(user, image_id)
        assert image["status"] == "completed", image
        number = int(image["filename"].removesuffix(".jpg"))
        content = self.stack.http.get(f"{path}/content", headers=user).content
        assert sha256(content).hexdigest() == image["result"]["sha256"]
        with Image.open(BytesIO(content)) as result:
            result.load()
            assert (result.size, result.mode) == ((800, 533), "L")
            assert round(result.getpixel((50, 50)) / GRAY_STEP) == number
        assert self.stack.http.get(f"{path}/original", headers=user).content == picture(number)

    def _check_events(self) -> None:
        """Each image has ended once, and the stream has the order in which they did."""
        events = self._events({"after": self._first_position})["items"]
        in_order = sorted(self.accepted, key=lambda image_id: self._finals[image_id]["completed_at"])
        assert [(event["type"], event["data"]["id"]) for event in events] == [
            ("image.completed", each) for each in in_order
        ]

        def delivered() -> set[str]:
            return {json.loads(message.body)["data"]["id"] for message in self._received}

        wait_until(lambda: delivered() == set(self.accepted), "the webhook to get every event", DELIVERED_SECONDS)
        assert len({message.id for message in self._received}) == len(self.accepted)

    def _events(self, parameters: dict[str, str]) -> dict:
        headers = self.stack.as_user() | {"Accept": "application/json"}
        return self.stack.http.get("/api/v1/events", headers=headers, params=parameters).raise_for_status().json()
