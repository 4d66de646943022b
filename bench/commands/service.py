"""The commands that measure running gateways, workers and databases."""

import shutil
from pathlib import Path
from typing import Annotated

import typer

from bench import (
    beside_imgproxy,
    brokers,
    by_path,
    direct_uploads,
    first_requests,
    imgproxy_cases,
    importing,
    installed,
)
from bench import events as event_streams
from bench import floods as flooding
from bench import gateway as gateways
from bench import links as servers
from bench import memory as after_work
from bench import pipeline as pipelines
from bench import scale as scales
from bench import search as searches
from bench import server as one_server
from bench import simulation as simulations
from bench import statements as sql_statements
from bench import workers as several
from bench.commands import Out


def pipeline(
    broker: Annotated[
        list[brokers.Choice] | None, typer.Option(help="compare this broker with RabbitMQ instead; may be given again")
    ] = None,
    quick: Annotated[
        bool, typer.Option("--quick", help="one small picture, one turn each: whether it works, not how fast")
    ] = False,
    out: Out = Path("bench-results"),
) -> None:
    """CPU time of each process an image and time to completed, on the real services; the same job with Celery beside it."""
    if broker:
        brokers.run(out, broker, quick=quick)
    else:
        pipelines.run(out, quick=quick)


def memory(
    quick: Annotated[bool, typer.Option("--quick", help="two uploads each: whether it works, not how much")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Memory after work of one server, and of a gateway with a worker, beside Celery's."""
    after_work.run(out, quick=quick)


def gateway(
    quick: Annotated[bool, typer.Option("--quick", help="for a second each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Uploads and status reads per second of a gateway, beside an empty route; its memory under many large uploads."""
    gateways.run(out, quick=quick)


def direct(
    quick: Annotated[bool, typer.Option("--quick", help="one short turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """The gateway's CPU time for a direct upload, beside a form, and its memory for large files."""
    direct_uploads.run(out, quick=quick)


def floods(
    quick: Annotated[bool, typer.Option("--quick", help="a twentieth of the load: whether it works, not how well")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """An honest client's errors and waits beside floods, with and without nginx, and beside another account's bursts."""
    flooding.run(out, quick=quick)


def links(
    only: Annotated[list[by_path.Part] | None, typer.Option(help="measure only this; may be given again")] = None,
    row: Annotated[list[imgproxy_cases.Row] | None, typer.Option(help="beside imgproxy: only this row; may be given again")] = None,
    origin: Annotated[beside_imgproxy.Origin | None, typer.Option(help="beside imgproxy: only from this origin")] = None,
    stock: Annotated[bool, typer.Option("--stock", help="beside imgproxy: also measure a server on stock Pillow")] = False,
    turns: Annotated[int | None, typer.Option(metavar="N", min=1, help="beside imgproxy: turns for each row; default 3")] = None,
    photos: Annotated[
        Path | None, typer.Option(metavar="DIR", exists=True, file_okay=False, help="beside imgproxy: photos of your own")
    ] = None,
    quick: Annotated[bool, typer.Option("--quick", help="few requests: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """New pictures, a page of new thumbnails, and stored pictures, by link and by path; thumbor and imgproxy beside it.

    An option for the comparison with imgproxy selects that part, unless --only names the parts."""
    if not only and (row or origin or stock or turns or photos):
        only = [by_path.Part.IMGPROXY]
    if by_path.Part.FIRST in (only or by_path.Part) and not installed.THUMBOR.is_installed:
        raise typer.BadParameter("`first` needs thumbor, which scripts/bench peers installs", param_hint="--only")
    if only and by_path.Part.IMGPROXY in only and not shutil.which(installed.IMGPROXY):
        raise typer.BadParameter("the comparison with imgproxy needs the program `imgproxy` on the PATH")
    for part in only or by_path.Part:
        if part is by_path.Part.IMGPROXY and not shutil.which(installed.IMGPROXY):
            typer.echo("imgproxy: left out, because it isn't on the PATH")
        elif part is by_path.Part.IMGPROXY:
            rows, origins = row or [*imgproxy_cases.Row], [origin] if origin else [*beside_imgproxy.Origin]
            try:
                beside_imgproxy.run(out, rows, origins, turns=turns or (1 if quick else 3), stock=stock, photos=photos)
            except imgproxy_cases.NoPhotos as error:
                raise typer.BadParameter(str(error), param_hint="--photos") from error
        elif part is by_path.Part.LINKS:
            servers.run(out, quick=quick)
        elif part is by_path.Part.FIRST:
            first_requests.run(out, quick=quick)
        else:
            by_path.run(out, part, quick=quick)


def events(
    quick: Annotated[bool, typer.Option("--quick", help="few streams and events: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Memory of a gateway for each event stream, how soon events arrive, and what an event costs an image."""
    event_streams.run(out, quick=quick)


def scale(
    quick: Annotated[bool, typer.Option("--quick", help="few rows and messages: whether it works, not how fast")] = False,
    rows: Annotated[list[int] | None, typer.Option(metavar="N", help="how many images there are; may be given again")] = None,
    out: Out = Path("bench-results"),
) -> None:
    """What statements cost with few and with many rows, and messages with an empty and with a long queue."""
    scales.run(out, rows, quick=quick)


def search(
    quick: Annotated[bool, typer.Option("--quick", help="few images: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """What a search with `q` costs among 100,000 images of one owner, compared with one with `name`."""
    searches.run(out, quick=quick)


def server(
    quick: Annotated[bool, typer.Option("--quick", help="few images: whether it works, not how fast")] = False,
    images: Annotated[list[int] | None, typer.Option(metavar="N", min=0, help="images to start with; may be given again")] = None,
    out: Out = Path("bench-results"),
) -> None:
    """What `image-processor serve` holds: memory, uploads, links, and the time of a start, a list and a backup."""
    one_server.run(out, images, quick=quick)


def import_(
    quick: Annotated[bool, typer.Option("--quick", help="20 and 200 files: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """Time and memory of `image-processor import` for 2,000 and 20,000 tiny files."""
    importing.run(out, quick=quick)


def workers(
    quick: Annotated[bool, typer.Option("--quick", help="few pictures, one turn each: whether it works, not how fast")] = False,
    out: Out = Path("bench-results"),
) -> None:
    """How much sooner a backlog is done by 1 to 4 workers, in containers of the production stack. Needs a Docker engine."""
    several.run(out, quick=quick)


def simulate(
    rate: Annotated[
        list[float] | None, typer.Option(metavar="N", min=0.1, help="images a second; may be given again; default 10, 1000, 10000")
    ] = None,
    picture: Annotated[str, typer.Option(help="whose costs, where OUT has results of pipeline")] = "640x480",
    seed: Annotated[int, typer.Option(help="the same gives the same")] = 1,
    out: Out = Path("bench-results"),
) -> None:
    """Cores, network, disk and waits at a rate, from what pipeline has measured; see docs/operations/scaling.md."""
    simulations.run(out, rate or [10, 1_000, 10_000], picture, seed)


def statements(out: Out = Path("bench-results")) -> None:
    """CPU time of one SQL statement: on the driver, through SQLAlchemy, and as behind a pooler."""
    sql_statements.run(out)
