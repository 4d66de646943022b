"""Alice publishes pictures through the source `shop`, on real stores."""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from tests.support.api.gateway import ALICE
from tests.support.by_path.origins import FakeOrigin
from tests.support.by_path.sources import OLD, shop

KEY = "shop/cat.jpg"
WAITING = ALICE | {"Prefer": "wait=20"}


def after(**time):
    return (datetime.now(UTC) + timedelta(**time)).isoformat()


class Publisher:
    def __init__(self, world):
        self.earlier_gateways = []
        self.world = world
        self.http = world.http
        self.origin = world.origin

    async def send(self, file=OLD, key=KEY, **form):
        fields = {"processing": "resize:20"} | ({"key": key} if key else {}) | form
        return await self.http.post("/api/v1/images", headers=WAITING, files={"image": file}, data=fields)

    async def upload(self, file=OLD, key=KEY, **form):
        """Returns the completed image."""
        return await self.get((await self.send(file, key, **form)).raise_for_status().json())

    async def get(self, image):
        return (await self.http.get(f"/api/v1/images/{image['id']}", headers=WAITING)).raise_for_status().json()

    async def patch(self, image, **change):
        return await self.http.patch(f"/api/v1/images/{image['id']}", json=change, headers=ALICE)

    async def change(self, image, **change):
        return (await self.patch(image, **change)).raise_for_status().json()

    async def copy(self, url="/s/shop/cat.jpg"):
        """Has the source fetch a file, and returns the newest image."""
        (await self.http.get(url)).raise_for_status()
        return (await self.world.get("/api/v1/images")).json()["items"][0]

    async def link(self, image, processing="resize:10", **options):
        body = {"processing": processing} | options
        made = await self.http.post(f"/api/v1/images/{image['id']}/links", json=body, headers=ALICE)
        return urlsplit(made.raise_for_status().json()["url"]).path

    async def take_down(self, target, caller=ALICE, **body):
        """`target` is an image or a URL."""
        if isinstance(target, str):
            return await self.http.post("/api/v1/takedowns", json={"url": target} | body, headers=caller)
        return await self.http.post(f"/api/v1/images/{target['id']}/takedown", json=body or None, headers=caller)

    async def statuses(self, *urls):
        return [(await self.http.get(url)).status_code for url in urls]

    def restart(self):
        """Drops what the gateway has in memory, as five seconds would."""
        self.earlier_gateways.append(self.world.app.state.gateway)
        self.world.app.state.gateway = type(self.world.app.state.gateway)(self.world.settings, self.world.ports)


def link_of(image):
    return urlsplit(image["result"]["url"]).path


@asynccontextmanager
async def publishing(stores, **fields):
    """Bob's source `press` has the same origin."""
    press = {"press": {"origin": "http://127.0.0.1:9/press/", "public": True, "owner": "bob"}}
    async with shop(beside=press, stores=stores, **fields) as world:
        world.ports.origins["press"] = FakeOrigin(world.origin.files)
        world.ports.budgets["press"] = world.ports.budgets["shop"]
        publisher = Publisher(world)
        yield publisher
        # Their background writes must not reach the next test's database.
        for gateway in (*publisher.earlier_gateways, world.app.state.gateway):
            await gateway.sources.flush()
