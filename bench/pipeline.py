"""What an image costs the whole system, and how long it takes, on the real services; beside two Celery systems.

All systems run at once, each with one worker of one picture at a time, and take short turns. In a turn clients keep a
number of images under way; the CPU time that each process used meanwhile, divided by the images, is what one costs.
What the services use when nobody asks anything of them is measured before each round, and the median of that is taken
off.

Times are a client's: from the first byte of its upload to the response `completed`. They are of one image at a time.
Clients run on the same machine and take their share of its cores, so that images per second are of this machine with
its clients; their CPU time is not counted.
"""

import asyncio
import io
import math
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from PIL import Image, ImageCms, ImageOps
from rich.console import Console
from rich.markup import escape
from rich.progress import track
from rich.table import Column, Table

from bench import installed, processes
from bench.accounts import ACCOUNTS, own_accounts
from bench.as_shipped import install_checkout
from bench.camera_photos import phone_photo, progressive_photo
from bench.results import show, write_results
from bench.services import server_processes
from bench.systems import MANY_ACCOUNTS, PLAIN_CELERY, SAME_JOB, WAITING, Clients, System, ours, rivals
from bench.weight import score_against
from common.config.settings import load
from tests.support.files.pictures import photo_jpeg

PROCESSES = ("gateway", "worker", "postgres", "rabbitmq", "redis", "minio", "keycloak")
RIVALS = (PLAIN_CELERY, SAME_JOB)


@dataclass(frozen=True)
class Load:
    """What the clients upload, and how many images they keep in progress.

    `turn_factor` lengthens a turn.
    """

    name: str
    label: str
    make: Callable[[], bytes]
    in_progress: int = 8
    turn_factor: int = 1

    @cached_property
    def picture(self) -> bytes:
        return self.make()


SMALL = Load("640x480", "640 × 480", partial(photo_jpeg, 640, 480))
BACKLOG = Load("640x480-backlog", "640 × 480, 64 in progress", SMALL.make, in_progress=64, turn_factor=2)
CAMERAS = [Load("phone", "a phone's photo", phone_photo), Load("progressive", "a progressive photo", progressive_photo)]
LOADS = [
    SMALL,
    BACKLOG,
    Load("1920x1280", "1920 × 1280", partial(photo_jpeg, 1920, 1280)),
    Load("12mp", "12 megapixels", partial(photo_jpeg, 4000, 3000)),
    *CAMERAS,
]


@dataclass(frozen=True)
class Effort:
    rounds: int
    turn_seconds: float
    warm_up_seconds: float
    idle_seconds: float


# Many turns, because a virtual machine's speed changes from second to second.
FULL = Effort(16, 1, 4, 0.25)
QUICK = Effort(1, 0.5, 0.5, 0.25)


@dataclass(frozen=True)
class Turn:
    """CPU seconds by process."""

    used: dict[str, float]
    seconds: float
    images: int


@dataclass
class Measured:
    """Of one contender on one picture.

    Times in seconds.
    """

    turns: list[Turn] = field(default_factory=list)
    idle_seconds: list[float] = field(default_factory=list)

    def cpu_ms(self, idle: dict[str, float], *names: str) -> float:
        return statistics.fmean(self.cpu_ms_by_turn(idle, *names))

    def cpu_ms_by_turn(self, idle: dict[str, float], *names: str) -> list[float]:
        """An image.

        `idle`: CPU seconds a second, by service.
        """

        def of(turn: Turn) -> float:
            own = (max(0.0, turn.used[name] - idle.get(name, 0.0) * turn.seconds) for name in names)
            return sum(own) * 1000 / turn.images

        return [of(turn) for turn in self.turns]

    @property
    def rate(self) -> float:
        return statistics.fmean(turn.images / turn.seconds for turn in self.turns)


def run(out: Path, *, quick: bool, rounds: int | None, photos: Sequence[Path] = ()) -> None:
    """With `photos`, measures those files and the generated cameras' photos, and no other rows."""
    console = Console(width=140)
    effort = QUICK if quick else FULL
    effort = replace(effort, rounds=rounds or effort.rounds)
    loads = [SMALL, BACKLOG] if quick else LOADS
    if photos:
        loads = [*CAMERAS, *(Load(file.name, escape(file.name), file.read_bytes) for file in photos)]
    server_processes(load())  # fails before the installation if a service is missing
    with console.status("installing this checkout as in its containers; the first time takes a few minutes"):
        install_checkout()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, ExitStack() as stack:
        realm, accounts = stack.enter_context(own_accounts(load(), ACCOUNTS))
        systems = stack.enter_context(ours(Path(folder), realm, accounts))
        if installed.OPTIMIZED_CELERY.is_installed:
            others = stack.enter_context(rivals(Path(folder), realm, accounts[0]))
            # Our turn comes between theirs, so that each meets the machine at the same speed as we do.
            systems = {
                PLAIN_CELERY: others[PLAIN_CELERY],
                "ours": systems["ours"],
                SAME_JOB: others[SAME_JOB],
            } | systems
        else:
            console.print("celery is not installed; scripts/bench peers installs it", style="dim")
        found, idle = _take_turns(console, systems, loads, effort)
        scores = (
            [_compare_results(systems, [each for each in loads if each != BACKLOG])] if PLAIN_CELERY in systems else []
        )
    rows = [_row(contender, picture, measured, idle) for (contender, picture), measured in found.items()]
    cpu, speed = _tables(rows)
    show(console, out, "pipeline", [cpu])
    console.print(speed)
    console.print(f"Written: {write_results(out, 'pipeline', rows, x='picture', y='cpu_ms', by='contender')}")
    if PLAIN_CELERY in systems:
        _compare_with_celery(console, out, found, idle, scores)


def _compare_with_celery(
    console: Console,
    out: Path,
    found: dict[tuple[str, Load], Measured],
    idle: dict[str, float],
    scores: list[Table | str],
) -> None:
    columns = (Column(title, justify="right") for title in (*RIVALS, "ours", "ours ÷ plain", "ours ÷ same-job"))
    table = Table("", *columns, title="CPU ms for an upload, in all processes and services", title_justify="left")
    rows = []
    for (contender, picture), measured in found.items():
        if contender in RIVALS:
            continue
        own = measured.cpu_ms_by_turn(idle, *PROCESSES)
        theirs = [found[rival, picture].cpu_ms_by_turn(idle, *PROCESSES) for rival in RIVALS]
        ratios = [ratio_with_margin(own, each) for each in theirs]
        table.add_row(
            picture.label + contender.removeprefix("ours"),
            *(f"{statistics.fmean(each):.1f}" for each in (*theirs, own)),
            *(f"{ratio:.2f} ± {margin:.2f}" if margin else f"{ratio:.2f}" for ratio, margin in ratios),
        )
        rows += [
            {"picture": picture.name, "contender": f"{contender} ÷ {rival}", "to_celery": ratio, "margin": margin}
            for rival, (ratio, margin) in zip(RIVALS, ratios, strict=True)
        ]
    show(console, out, "celery", [table, *scores])
    console.print(f"Written: {write_results(out, 'celery', rows, x='picture', y='to_celery', by='contender')}")


def ratio_with_margin(values: list[float], bases: list[float]) -> tuple[float, float | None]:
    """Returns the quotient of the means, and twice its standard error.

    A round's two turns are a pair, so drift cancels out.
    """
    ratio = sum(values) / sum(bases)
    if len(values) == 1:
        return ratio, None
    spread = statistics.stdev(value - ratio * base for value, base in zip(values, bases, strict=True))
    return ratio, 2 * spread / math.sqrt(len(values)) / statistics.fmean(bases)


def _compare_results(systems: dict[str, System], loads: list[Load]) -> Table | str:
    if not installed.SSIMULACRA2.is_installed and (reason := installed.install(installed.SSIMULACRA2)):
        return f"There are no scores, because SSIMULACRA2 couldn't be built with cargo: {reason}"
    contenders = (*RIVALS, "ours")
    columns = (Column(title, justify="right") for title in contenders)
    table = Table(
        "", *columns, title="The results' SSIMULACRA2 against a full decode, and their kB", title_justify="left"
    )
    for sent in loads:
        cells = []
        for each in contenders:
            result = asyncio.run(_result(systems[each], sent.picture))
            reference = _fully_decoded(sent.picture, result, is_turned=each != PLAIN_CELERY)
            cells.append(f"{score_against(reference, result, each):.1f} ({len(result) / 1000:.0f})")
        table.add_row(sent.label, *cells)
    return table


async def _result(system: System, picture: bytes) -> bytes:
    async with system.clients() as clients:
        return await clients.result_of(picture)


def _fully_decoded(picture: bytes, result: bytes, *, is_turned: bool) -> bytes:
    """Does the systems' job with all the pixels, in sRGB.

    Returns a PNG of the result's size.
    """
    with Image.open(io.BytesIO(picture)) as image, Image.open(io.BytesIO(result)) as made, io.BytesIO() as file:
        if is_turned:
            ImageOps.exif_transpose(image, in_place=True)
        if image.mode == "RGB" and (profile := image.info.get("icc_profile")):
            ImageCms.profileToProfile(image, io.BytesIO(profile), ImageCms.createProfile("sRGB"), inPlace=True)
        image.convert("L").resize(made.size, Image.Resampling.LANCZOS).save(file, "PNG")
        return file.getvalue()


def _take_turns(
    console: Console, systems: dict[str, System], loads: list[Load], effort: Effort
) -> tuple[dict[tuple[str, Load], Measured], dict[str, float]]:
    """Returns the measurements, and what the services use when idle, in CPU seconds a second."""
    found = {}
    idle = []
    for sent in loads:
        # What accounts and waiting change hardly depends on the picture, so they get only the one where it shows most.
        contenders = [each for each in systems if sent == SMALL or each not in (MANY_ACCOUNTS, WAITING)]
        for contender in contenders:  # loads programs, makes connections and fills caches
            asyncio.run(
                _turn(systems[contender], sent, effort.warm_up_seconds if sent == loads[0] else effort.turn_seconds)
            )
            found[contender, sent] = Measured()
        for _ in track(range(effort.rounds), sent.label, console=console):
            idle.append(_idle_cpu(effort.idle_seconds))
            for contender in contenders:
                # its render processes have released their memory during the others' turns
                if contender == MANY_ACCOUNTS:
                    asyncio.run(_turn(systems[contender], sent, effort.turn_seconds))
                found[contender, sent].turns.append(asyncio.run(_turn(systems[contender], sent, effort.turn_seconds)))
            contenders.reverse()  # so that none gains from its place
    for (contender, sent), measured in track(found.items(), "time to completed", console=console):
        if sent != BACKLOG:
            asyncio.run(_time(systems[contender], sent.picture, effort, measured))
    return found, {name: statistics.median(sample[name] for sample in idle) for name in idle[0]}


def _idle_cpu(seconds: float) -> dict[str, float]:
    """CPU seconds a second, by service."""
    servers = server_processes(load())
    before = {name: processes.cpu_seconds(pid) for name, pid in servers.items()}
    began = time.monotonic()
    time.sleep(seconds)
    after = {name: processes.cpu_seconds(pid) for name, pid in servers.items()}
    passed = time.monotonic() - began
    return {name: (after[name] - before[name]) / passed for name in servers}


async def _turn(system: System, sent: Load, seconds: float) -> Turn:
    picture = sent.picture
    async with system.clients() as clients:
        # The change from the turn before, such as a new render process, doesn't count.
        await _one(clients, picture)
        before = system.cpu_seconds()
        began = time.monotonic()
        until = began + seconds * sent.turn_factor
        images = sum(
            await asyncio.gather(*(_one_after_another(clients, picture, until) for _ in range(sent.in_progress)))
        )
        passed = time.monotonic() - began
        after = system.cpu_seconds()
    return Turn({name: after[name] - before[name] for name in PROCESSES}, passed, images)


async def _one_after_another(clients: Clients, picture: bytes, until: float) -> int:
    """Returns the number of images."""
    count = 0
    while time.monotonic() < until:
        await _one(clients, picture)
        count += 1
    return count


async def _time(system: System, picture: bytes, effort: Effort, measured: Measured) -> None:
    async with system.clients() as clients:
        await _one(clients, picture)
        until = time.monotonic() + effort.turn_seconds
        while time.monotonic() < until:
            measured.idle_seconds.append(await _one(clients, picture))


async def _one(clients: Clients, picture: bytes) -> float:
    """Returns the seconds from upload to completion."""
    began = time.monotonic()
    await clients.completed(await clients.upload(picture))
    return time.monotonic() - began


def _row(contender: str, picture: Load, measured: Measured, idle: dict[str, float]) -> dict[str, Any]:
    return {
        "picture": picture.name,
        "label": picture.label,
        "contender": contender,
        "images_per_second": measured.rate,
        "cpu_ms": measured.cpu_ms(idle, *PROCESSES),
        "cpu_ms_by_process": {name: measured.cpu_ms(idle, name) for name in PROCESSES},
        "idle_p50_ms": 1000 * statistics.median(measured.idle_seconds) if measured.idle_seconds else None,
    }


def _tables(rows: list[dict[str, Any]]) -> tuple[Table, Table]:
    """Returns the CPU times, and the speed.

    "ms until completed" lasts from an upload's first byte, with one image at a time.
    """

    def table(title: str, *columns: str) -> Table:
        return Table(
            "picture", "system", *(Column(each, justify="right") for each in columns), title=title, title_justify="left"
        )

    cpu = table("CPU ms for an upload", *PROCESSES)
    speed = table("Speed", "images a second", "ms until completed")
    for row in rows:
        labels = row["label"], row["contender"]
        cpu.add_row(*labels, *(f"{each:.1f}" for each in row["cpu_ms_by_process"].values()))
        speed.add_row(
            *labels, f"{row['images_per_second']:.1f}", f"{row['idle_p50_ms']:.0f}" if row["idle_p50_ms"] else "-"
        )
    return cpu, speed
