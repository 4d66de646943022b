"""A path's life in any order of steps, on two gateways, beside a model of the states in gateway/sources/records.py.

Each request must show what the model says, and ask the origin exactly when the model does. Races have tests of their
own.
"""

import random
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import reduce
from types import SimpleNamespace

import pytest

from common.domain.sources.source import Source, SourcePath
from gateway.sources import find_image, look_up_path, recent_failures, records
from gateway.state import Gateway
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, NEW, OLD, made, shop
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually

KEY = "shop/cat.jpg"
UPLOADED = photo_jpeg(40, 30)
MAX_AGE = 102
MISSING_SECONDS = 60
FAILURE_SECONDS = 5
PAUSE_SECONDS = 10
# Longer than a gateway caches an image, and no multiple of it meets one of the times above.
STEP_SECONDS = 3.7


@dataclass
class Memory:
    """What one gateway remembers.

    `failure`: a status, and when it ends.
    """

    failure: tuple[int, float] = (0, 0)
    paused_until: float = 0
    tried: set[str] = field(default_factory=set)
    versions: set[str] = field(default_factory=set)


@dataclass
class Model:
    """The expected state of one path.

    `file`: what the origin has.

    `content`: what the image with the path's key has.
    """

    state: str = "unknown"
    content: bytes | None = None
    file: bytes | None = OLD
    is_failing: bool = False
    is_pinned: bool = False
    now: float = 0
    checked_at: float = 0
    asked: int = 0
    gateways: list[Memory] = field(default_factory=lambda: [Memory(), Memory()])

    def request(self, memory, version):
        is_new = bool(version) and version not in memory.versions
        is_untried = is_new and version not in memory.tried
        if self.state == "uploaded":
            return self.content
        if self.state == "copied":
            is_due = is_new or self.now >= self.checked_at + MAX_AGE
            if not is_due or (self.now < memory.paused_until and not is_untried):
                return self.content
        elif self.now < memory.failure[1] and not is_untried:
            return memory.failure[0]
        return self._ask_origin(memory, version)

    def _ask_origin(self, memory, version):
        self.asked += 1
        is_shown = self.state == "copied"
        memory.failure = (0, 0)
        memory.paused_until = 0
        (memory.tried if self.is_failing else memory.versions).add(version)
        if self.is_failing and is_shown:
            memory.paused_until = self.now + PAUSE_SECONDS
            return self.content
        if self.is_failing:
            memory.failure = 502, self.now + FAILURE_SECONDS
            return 502
        if self.file is None:
            self.state, memory.failure = "hidden" if self.is_pinned else "unknown", (404, self.now + MISSING_SECONDS)
            return 404
        self.state, self.content, self.checked_at = "copied", self.file, self.now
        return self.content

    def purge(self, own):
        own.versions, own.tried = set(), set()
        self.forget_failures()
        self.state = "purged" if self.state == "copied" else self.state

    def forget_failures(self):
        for memory in self.gateways:
            memory.failure = (0, 0)
            memory.paused_until = 0


class Life:
    """Takes each step in the service and in the model."""

    def __init__(self, world, choose):
        self.world = world
        self.choose = choose
        self.model = Model()
        self.gateways = [world.app.state.gateway, Gateway(world.settings, world.ports)]

    def any_gateway(self):
        number = self.choose((0, 1))
        self.world.app.state.gateway = self.gateways[number]
        return self.model.gateways[number]

    async def holder(self):
        return await self.world.ports.keys.by_key("alice", KEY)

    async def wait(self, seconds=10 * STEP_SECONDS):
        self.model.now += seconds

    async def request(self):
        memory = self.any_gateway()
        version = self.choose(("", "", *"123456"))
        for _ in range(2):
            expected = self.model.request(memory, version)
            response = await self.world.http.get(f"{CAT}?w=32&v={version}")
            assert (
                response.text == made(expected, "resize:32|quality:80")
                if response.is_success
                else response.status_code == expected
            )
            assert len(self.world.origin.opened) == self.model.asked

    async def change_file(self):
        self.model.file = self.choose((OLD, NEW, None))
        self.world.origin.files = {"cat.jpg": self.model.file} if self.model.file else {}

    async def switch_origin(self):
        self.world.origin.failing = self.model.is_failing = self.choose((True, False))

    async def purge(self):
        self.model.purge(self.any_gateway())
        assert (await self.world.http.post("/api/v1/purges", json={"key": KEY}, headers=ALICE)).is_success

    async def pin(self):
        if self.model.state == "copied":
            address = f"/api/v1/images/{(await self.holder()).id}"
            assert (await self.world.http.patch(address, json={"tags": ["cat"]}, headers=ALICE)).is_success
            self.model.is_pinned = True

    async def upload_or_delete(self):
        if self.model.state != "uploaded" and self.choose((True, False, False)):
            image_id = await self.world.uploaded(content=UPLOADED, key=KEY, processing="none")

            async def has_the_key():
                return (await self.holder()).id == image_id

            await eventually(has_the_key, "the upload's key")
            self.model.state = "uploaded"
            self.model.content = UPLOADED
        elif holder := await self.holder():
            assert (await self.world.http.delete(f"/api/v1/images/{holder.id}", headers=ALICE)).is_success
            self.model.state = "unknown"
            self.model.is_pinned = False
            if holder.is_copy:
                self.model.forget_failures()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
async def test_a_path_behaves_as_its_states_say(seed, monkeypatch):
    choose = random.Random(seed).choice
    began = time.time()
    async with shop(max_age=MAX_AGE) as world:
        life = Life(world, choose)
        clock = SimpleNamespace(monotonic=lambda: life.model.now, time=lambda: began + life.model.now)
        for module in (find_image, look_up_path, recent_failures, records):
            monkeypatch.setattr(module, "time", clock)
        world.images.database.clock = lambda: datetime.fromtimestamp(clock.time(), UTC)
        monkeypatch.setattr(find_image, "REVALIDATION_SECONDS", 60)
        steps = [
            life.wait,
            life.pin,
            life.upload_or_delete,
            *[life.change_file, life.switch_origin, life.purge] * 3,
            *[life.request] * 12,
        ]
        for _ in range(300):
            await life.wait(STEP_SECONDS)
            await choose(steps)()
        for gateway in life.gateways:
            await gateway.sources.flush()


async def test_missing_paths_evict_no_image_and_versions_outlast_it(world, monkeypatch):
    monkeypatch.setattr(records, "MAX_IMAGES", 2)
    monkeypatch.setattr(records, "IMAGELESS_RECORDS_BYTES", 20 * records.RECORD_BYTES)
    known = records.Records(world.ports)
    source = Source(name="shop", owner="alice", key_prefix="shop/")
    upload = await world.ports.images.get(await world.uploaded())
    paths = [SourcePath(source, str(number)) for number in range(100)]

    def note(path, versions):
        with known.changing_path(path) as record:
            record.versions = reduce(records.with_version, versions, record.versions)

    known.set_image(paths[0], upload)
    note(paths[0], map(str, range(1000)))
    with known.changing_path(paths[1]) as record:
        record.watermark = records.PathImage(paths[1], upload)
    for path in paths[3:]:
        note(path, "1")
    assert known.path(paths[1]).watermark
    assert (known.path(paths[0]).fresh_image.id, known.path(paths[3]).is_new_version("1")) == (upload.id, True)

    for path in paths[1:3]:
        known.set_image(path, upload)
    first = known.path(paths[0])
    assert (first.fresh_image, first.is_new_version("999"), first.is_new_version("0")) == (None, False, True)
