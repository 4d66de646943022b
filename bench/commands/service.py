"""The commands that measure running gateways, workers and databases."""

import shutil
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from bench import beside_imgproxy, distance, first_requests, imgproxy_cases, installed
from bench import files as other_files
from bench import fleet as many_workers
from bench import memory as after_work
from bench import pipeline as pipelines
from bench import server as one_server
from bench import simulation as simulations
from bench.commands import Out, resolve_commit
from bench.size import audit, backlog, captions, job_lists, library, migration, update
from bench.spike import report as spikes
from bench.spike.measure import Spikes
from bench.spike.targets import Kind, System


class Part(StrEnum):
    FIRST = "first"
    IMGPROXY = "imgproxy"


class PipelinePart(StrEnum):
    CPU = "cpu"
    DISTANCE = "distance"


class Subject(StrEnum):
    AUDIT = "audit"
    BACKLOG = "backlog"
    CAPTIONS = "captions"
    JOBS = "jobs"
    LIBRARY = "library"
    MIGRATION = "migration"
    UPDATE = "update"


SUBJECTS = {
    Subject.AUDIT: audit.run,
    Subject.BACKLOG: backlog.run,
    Subject.CAPTIONS: captions.run,
    Subject.JOBS: job_lists.run,
    Subject.LIBRARY: library.run,
    Subject.MIGRATION: migration.run,
    Subject.UPDATE: update.run,
}


def pipeline(
    only: Annotated[PipelinePart | None, typer.Option(help="measure only this")] = None,
    turns: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="turns for each row; default 16 for cpu, 3 for distance")
    ] = None,
    photos: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER", exists=True, file_okay=False, help="measure only its JPEGs, beside the generated photos"
        ),
    ] = None,
    quick: Annotated[
        bool, typer.Option("--quick", help="one picture, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Uploads on the real services, beside Celery: `cpu` measures CPU time and scores, \
and `distance` rates near and far."""
    if photos:
        files = sorted(file for file in photos.glob("[!.]*") if file.suffix.lower() in (".jpg", ".jpeg"))
        if not files:
            raise typer.BadParameter("the folder has no .jpg or .jpeg file", param_hint="--photos")
        if only is PipelinePart.DISTANCE:
            raise typer.BadParameter("it measures CPU time, so leave out --only distance", param_hint="--photos")
        pipelines.run(out, quick=quick, rounds=turns, photos=files)
        return
    if only is not PipelinePart.DISTANCE:
        pipelines.run(out, quick=quick, rounds=turns)
    if only is not PipelinePart.CPU:
        distance.run(out, quick=quick, rounds=turns)


def memory(
    quick: Annotated[bool, typer.Option("--quick", help="two uploads each: whether it works, not how much")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Memory after work of one server, and of a gateway with a worker, beside Celery's."""
    after_work.run(out, quick=quick)


def links(
    only: Annotated[list[Part] | None, typer.Option(help="measure only this; may be given again")] = None,
    row: Annotated[
        list[imgproxy_cases.Row] | None, typer.Option(help="beside imgproxy: only this row; may be given again")
    ] = None,
    origin: Annotated[
        beside_imgproxy.Origin | None, typer.Option(help="beside imgproxy: only from this origin")
    ] = None,
    stock: Annotated[
        bool, typer.Option("--stock", help="beside imgproxy: also measure a server without the kernels")
    ] = False,
    turns: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="beside imgproxy: turns for each row; default 3")
    ] = None,
    photos: Annotated[
        Path | None,
        typer.Option(metavar="DIR", exists=True, file_okay=False, help="beside imgproxy: photos of your own"),
    ] = None,
    quick: Annotated[bool, typer.Option("--quick", help="few requests: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """New pictures by path: `first` compares with thumbor, and `imgproxy` with imgproxy.

    An option for the comparison with imgproxy selects that part, unless --only names the parts."""
    if not only and (row or origin or stock or turns or photos):
        only = [Part.IMGPROXY]
    if Part.FIRST in (only or Part) and not installed.THUMBOR.is_installed:
        raise typer.BadParameter("`first` needs thumbor, which scripts/bench peers installs", param_hint="--only")
    if only and Part.IMGPROXY in only and not shutil.which(installed.IMGPROXY):
        raise typer.BadParameter("the comparison with imgproxy needs the program `imgproxy` on the PATH")
    for part in only or Part:
        if part is Part.IMGPROXY and not shutil.which(installed.IMGPROXY):
            typer.echo("imgproxy: left out, because it isn't on the PATH")
        elif part is Part.IMGPROXY:
            rows = row or [*imgproxy_cases.Row]
            origins = [origin] if origin else [*beside_imgproxy.Origin]
            try:
                beside_imgproxy.run(out, rows, origins, turns=turns or (1 if quick else 3), stock=stock, photos=photos)
            except imgproxy_cases.NoPhotos as error:
                raise typer.BadParameter(str(error), param_hint="--photos") from error
        else:
            first_requests.run(out, quick=quick)


def server(
    quick: Annotated[bool, typer.Option("--quick", help="few images: whether it works, not how fast")] = False,
    images: Annotated[
        list[int] | None, typer.Option(metavar="N", min=0, help="images to start with; may be given again")
    ] = None,
    out: Out = Path("bench-results"),
) -> None:
    """What `image-processor serve` holds: memory, uploads, links, and the time of a start, a list and a backup."""
    one_server.run(out, images, quick=quick)


def files(
    quick: Annotated[bool, typer.Option("--quick", help="a small file: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """How fast a source sends a large file, beside nginx, and what stalled downloads cost its pictures."""
    other_files.run(out, quick=quick)


def fleet(
    workers: Annotated[
        list[int] | None, typer.Option(metavar="N", min=1, help="may be given again; default 1, 4, 16, 40")
    ] = None,
    seconds: Annotated[
        float, typer.Option(min=0.5, max=9, help="how long a render sleeps; raise it if the CPU is full")
    ] = 3,
    out: Out = Path("bench-results"),
) -> None:
    """How busy many workers stay, and their connections and queries. Renders sleep, so that few cores are enough."""
    many_workers.run(out, workers or list(many_workers.SIZES), seconds)


def spike(
    kind: Annotated[list[Kind] | None, typer.Option(help="only these requests; may be given again")] = None,
    system: Annotated[list[System] | None, typer.Option(help="only this; may be given again")] = None,
    times: Annotated[
        list[float] | None,
        typer.Option(metavar="N", min=0.1, help="load ÷ capacity; may be given again; default 0.8, 2, 4"),
    ] = None,
    seconds: Annotated[
        float, typer.Option(min=3, max=120, help="how long a spike lasts; below 30, a collapse may not show")
    ] = 30,
    capacity: Annotated[
        float | None, typer.Option(metavar="N", min=1, help="requests a second that --times multiplies; else measured")
    ] = None,
    against: Annotated[
        str | None, typer.Option(metavar="REF", help="a commit that gets the same requests at the same rates")
    ] = None,
    out: Out = Path("bench-results"),
) -> None:
    """How many clients are served in time while more arrive than a system can serve, beside imgproxy.

    `nginx` is the full stack behind our proxy. It gets only pictures by path, unless --kind names others."""
    cases: list[tuple[System, Kind]] = []
    for each in system or System:
        kinds = kind or ([Kind.PATH] if each is System.NGINX else [*Kind])
        if each.is_ours:
            cases += [(each, one) for one in kinds]
        elif Kind.PATH in kinds and shutil.which(installed.IMGPROXY):
            cases.append((each, Kind.PATH))
        elif system:
            raise typer.BadParameter(
                f"{each} needs --kind path, and the program `imgproxy` on the PATH", param_hint="--system"
            )
        elif Kind.PATH in kinds:
            typer.echo(f"{each}: left out, because it isn't on the PATH")
    base = resolve_commit(against, "--against") if against else None
    spikes.run(out, cases, Spikes(times or [0.8, 2, 4], seconds, capacity), base)


def size(
    only: Annotated[list[Subject] | None, typer.Option(help="measure only this; may be given again")] = None,
    rows: Annotated[
        list[int] | None, typer.Option(metavar="N", min=1000, help="rows to start with; may be given again")
    ] = None,
    quick: Annotated[bool, typer.Option("--quick", help="few rows: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """What gets slower with a million waiting jobs (`backlog`, `jobs`), images (`library`) or entries (`audit`).

    `captions` searches photos, `update` changes a size, and `migration` upgrades a database of 1.x."""
    for subject in only or Subject:
        SUBJECTS[subject](out, rows, quick=quick)


def simulate(
    rate: Annotated[
        list[float] | None,
        typer.Option(metavar="N", min=0.1, help="images a second; may be given again; default 10, 1000, 10000"),
    ] = None,
    picture: Annotated[str, typer.Option(help="whose costs, where OUT has results of pipeline")] = "640x480",
    seed: Annotated[int, typer.Option(help="the same gives the same")] = 1,
    out: Out = Path("bench-results"),
) -> None:
    """Cores, network, disk and waits at a rate, from what pipeline has measured; see docs/operations/scaling.md."""
    simulations.run(out, rate or [10, 1_000, 10_000], picture, seed)
