"""What pictures by path cost: a stored one beside a link, with many keys, and beside a flood.

beside_imgproxy.py and first_requests.py have new ones. Each part here has a service of its own, with a public source whose origin
is a folder. All requests go to loopback.
"""

import asyncio
import json
import statistics
import tempfile
import time
from base64 import urlsafe_b64decode
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from enum import StrEnum
from pathlib import Path
from typing import Any

import asyncpg
import httpx
from rich.console import Console
from rich.table import Table

from bench import links, load
from bench.links import QUALITY, SIZE, WIDTH
from bench.load import Plan
from bench.results import show, write_results
from bench.running import Running, running
from bench.visits import BEHIND_SECONDS, ask, check
from common.config.settings import load as load_settings
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.pictures import jpeg, photo

Figures = dict[str, float]
# The flood's source stores this many sizes of a picture, and may add many more in a minute.
MAX_RENDITIONS, NEW_PER_MINUTE = 20, 600


class Part(StrEnum):
    IMGPROXY = "imgproxy"
    LINKS = "links"
    STORED = "stored"
    FIRST = "first"
    KEYS = "keys"
    FLOOD = "flood"


def run(out: Path, part: Part, *, quick: bool) -> None:
    title, measure = {
        Part.STORED: ("A stored picture", _stored),
        Part.KEYS: ("Few and many keys", _keys),
        Part.FLOOD: ("Beside a flood of new sizes", _flood),
    }[part]
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, httpx.Client(mounts=DIRECT, timeout=60) as http:
        (Path(folder) / "pictures").mkdir()
        figures = measure(Path(folder), http, quick)
    table = Table("", title=title, title_justify="left")
    table.add_column("", justify="right")
    for name, value in figures.items():
        table.add_row(name, f"{value:,}" if isinstance(value, int) else f"{value:,.2f}")
    console, rows = Console(), [{"part": part, "measure": name, "value": value} for name, value in figures.items()]
    show(console, out, f"path-{part}", [table])
    console.print(f"Written: {write_results(out, f'path-{part}', rows, x='measure', y='value', by='part')}")


@contextmanager
def _serving(folder: Path, new_per_minute: int = 100_000, owner: str | None = None, **settings: Any) -> Iterator[Running]:
    source = {"origin": str(folder / "pictures"), "public": True, "new_per_minute": new_per_minute}
    with running(folder, sources=json.dumps({"shop": source | ({"owner": owner} if owner else {})}), **settings) as system:
        yield system


def _path(name: str, width: int) -> str:
    return f"/s/shop/{name}?w={width}&q={QUALITY}"


def _stored(folder: Path, http: httpx.Client, quick: bool) -> Figures:
    turns, seconds = (1, 0.5) if quick else (9, 1.0)
    picture = jpeg(photo(*SIZE))
    (folder / "pictures" / "12mp.jpg").write_bytes(picture)
    with _serving(folder) as system:
        link = links.linked(system, picture)
        servers = link, replace(link, name="path", path=lambda width: _path("12mp.jpg", width))
        for server in servers:
            check(server.name, http.get(server.url + server.path(WIDTH)).raise_for_status().content, picture, WIDTH)
        rates = [[links.per_cpu_second(server, seconds) for server in servers] for _ in range(turns)]
    return {
        "by link: CPU ms": 1000 / statistics.median(by_link for by_link, _ in rates),
        "by path: CPU ms": 1000 / statistics.median(by_path for _, by_path in rates),
        "path to link": statistics.median(by_link / by_path for by_link, by_path in rates),
    }


def _keys(folder: Path, http: httpx.Client, quick: bool) -> Figures:
    """Two services take turns. A second gateway is asked for each key once, so it reads the database and the object store."""
    counts, turns, requests = ((1_000, 5_000), 2, 20) if quick else ((1_000, 1_000_000), 9, 100)
    (first := folder / "pictures" / "0.jpg").write_bytes(jpeg(photo(640, 480)))
    times: dict[int, list[float]] = {keys: [] for keys in counts}
    with _serving(folder, api_keys_only=True) as few, _serving(folder, api_keys_only=True) as many:
        asked, urls = {}, {}
        for system, keys in zip((few, many), counts, strict=True):
            http.get(system.gateway_url + _path("0.jpg", 200)).raise_for_status()
            time.sleep(BEHIND_SECONDS)
            asyncio.run(_multiply(system, keys - turns * requests))
            names = [f"{each * keys // (turns * requests)}-of-{keys}.jpg" for each in range(turns * requests)]
            for name in names:
                first.with_name(name).hardlink_to(first)
            asked[keys] = [_path(name, 200) for name in names]
            ask(system.gateway_url, asked[keys], 4)
            urls[keys] = system.start_gateway().url
        for turn in range(turns):
            for keys in counts:
                paths = asked[keys][turn::turns]
                said = load.run(Plan(url=urls[keys], paths=paths, headers={}, connections=1, seconds=60, requests=requests))
                if said.statuses != {"200": requests}:
                    raise RuntimeError(f"with {keys} keys, the responses were {said.statuses}")
                times[keys].append(said.p50_ms)
    ratio = statistics.median(with_many / with_few for with_few, with_many in zip(*times.values(), strict=True))
    return {f"{keys:,} keys: p50 ms": statistics.median(each) for keys, each in times.items()} | {"many to few": ratio}


async def _multiply(system: Running, keys: int) -> None:
    """Copies the rows of the only image until there are so many. Builds the indexes afterwards."""
    connection = await asyncpg.connect(system.environment["POSTGRES_URL"])
    try:
        names = await connection.fetch("SELECT column_name FROM information_schema.columns WHERE table_name = 'images'")
        indexes = await connection.fetch(
            "SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'images' AND indexname !~ 'pkey'"
        )
        changed = {name: f"md5({name}::text || n)::uuid" for name in ("id", "upload_id")}
        changed["key"] = "replace(key, '/0.jpg', '/' || n || '.jpg')"
        # As uploads, because the origin doesn't have these files.
        changed |= {"copy_validator": "NULL", "copy_checked_at": "NULL"}
        columns = ", ".join(f'"{name}"' for (name,) in names)
        values = ", ".join(changed.get(name, f'"{name}"') for (name,) in names)
        copy = f"INSERT INTO images ({columns}) SELECT {values} FROM images, generate_series(1, $1) AS n"  # noqa: S608 - no input
        async with connection.transaction():
            await connection.execute("SET LOCAL maintenance_work_mem = '256MB'; ALTER TABLE images DISABLE TRIGGER ALL")
            await connection.execute(f"DROP INDEX {', '.join(name for name, _ in indexes)}")
            await connection.execute(copy, keys - 1)
            for _, definition in indexes:
                await connection.execute(definition)
            await connection.execute("ALTER TABLE images ENABLE TRIGGER ALL")
        await connection.execute("VACUUM ANALYZE images")
    finally:
        await connection.close()


def _flood(folder: Path, http: httpx.Client, quick: bool) -> Figures:
    """One client asks for new sizes of one picture. Meanwhile a visitor asks for another's stored size, and the owner uploads."""
    seconds, picture = 30 if quick else 180, jpeg(photo(640, 480))
    for name in ("flooded.jpg", "stored.jpg"):
        (folder / "pictures" / name).write_bytes(picture)
    sizes = [f"{_path('flooded.jpg', width)}&h={height}&fit=crop" for height in range(100, 480) for width in range(100, 640)]
    responses: dict[str, Counter[bool]] = {"stored sizes": Counter(), "the owner's uploads": Counter()}
    stored: list[int] = []
    with _serving(folder, NEW_PER_MINUTE, _subject(http), max_renditions=MAX_RENDITIONS) as system:
        http.get(system.gateway_url + _path("stored.jpg", 200)).raise_for_status()
        with load.client(Plan(url=system.gateway_url, paths=sizes, headers={}, connections=8, seconds=seconds)) as flood:
            while flood.poll() is None:
                responses["stored sizes"][http.get(system.gateway_url + _path("stored.jpg", 200)).is_success] += 1
                upload = http.post(system.gateway_url + IMAGES, headers=system.as_user(), files={"image": picture})
                responses["the owner's uploads"][upload.is_success] += 1
                stored.append(asyncio.run(_stored_sizes(system)))
                time.sleep(0.25)
            said = load.said_by(flood)
    figures: Figures = {f"the flood's requests: {status}": number for status, number in sorted(said.statuses.items())}
    for name, counted in responses.items():
        figures |= {f"{name}: requests": counted.total(), f"{name}: errors": counted[False]}
    for third, name in enumerate(("first", "second", "last")):
        figures[f"most sizes in the store, {name} third"] = max(
            stored[third * len(stored) // 3 : (third + 1) * len(stored) // 3 or 1]
        )
    return figures


def _subject(http: httpx.Client) -> str:
    """Returns the account that `Running.as_user` logs in as."""
    settings = load_settings()
    form = {"grant_type": "password", "client_id": settings.keycloak_client_id, "username": "user", "password": "password"}
    token = http.post(f"{settings.issuer}/protocol/openid-connect/token", data=form).raise_for_status().json()["access_token"]
    return str(json.loads(urlsafe_b64decode(token.split(".")[1] + "=="))["sub"])


async def _stored_sizes(system: Running) -> int:
    """Counts the sizes that the bookkeeping knows. It is written in batches, so the newest may be missing."""
    connection = await asyncpg.connect(system.environment["POSTGRES_URL"])
    try:
        return int(await connection.fetchval("SELECT count(*) FROM variants"))
    finally:
        await connection.close()
