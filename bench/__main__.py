"""`scripts/bench COMMAND`: see `--help`."""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from bench import installed
from bench.commands import Out, autoscale, everyday, quality, release, rendering, service, wide
from bench.results import fill

app = typer.Typer(
    help="Measure this service, and others beside it, in one run. Results go to bench-results/.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
)


def peers() -> None:
    """Install the others, each in a place of its own in the cache folder; what cannot be installed is left out."""
    failed = False
    for peer in [installed.LIBVIPS, installed.CELERY, installed.OPTIMIZED_CELERY, installed.THUMBOR, installed.PLOT]:
        reason = installed.install(peer)
        typer.echo(f"{peer.name}: {'installed' if reason is None else f'left out: {reason}'}")
        failed |= reason is not None
    if failed:
        raise typer.Exit(1)


def page(
    pages: Annotated[
        list[Path], typer.Argument(help="where <!-- bench: NAME --> and <!-- end --> say what goes between them")
    ],
    out: Out = Path("bench-results"),
) -> None:
    """Put the tables of what has been measured into pages of the documentation."""
    for path in pages:
        typer.echo(f"{path}: {', '.join(fill(path, out)) or 'nothing that it has a place for has been measured'}")


# In the order of the help. A final underscore only avoids a clash with another name.
COMMANDS: tuple[Callable[..., None], ...] = (
    peers,
    service.links,
    quality.weight,
    rendering.steps,
    rendering.pillows,
    rendering.renders,
    rendering.posters,
    rendering.pages,
    rendering.large_photos,
    quality.bytes_,
    quality.crops,
    quality.redaction,
    quality.ocr,
    rendering.accounts,
    service.memory,
    service.server,
    service.files,
    service.pipeline,
    service.fleet,
    autoscale.autoscale,
    service.spike,
    everyday.everyday,
    everyday.uploads,
    everyday.paths,
    everyday.start,
    wide.wide,
    everyday.changes,
    everyday.moves,
    service.size,
    service.simulate,
    rendering.costs,
    release.release,
    page,
)
for command in COMMANDS:
    app.command(command.__name__.removesuffix("_").replace("_", "-"))(command)

if __name__ == "__main__":
    app()
