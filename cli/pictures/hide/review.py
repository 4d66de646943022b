"""Lets a person look at the redacted picture and the earlier versions, and decide."""

import asyncio
import os
import select
import sys
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

import typer

from cli.messages import RequestFailed
from cli.pictures.hide.redacted import RedactedPicture
from common.domain.images.filenames import fitting_name
from image_processor_client import AsyncClient, Refused
from image_processor_client.resources import Image


@dataclass(frozen=True, slots=True)
class Choices:
    """The ids of the earlier versions that a person has looked at."""

    to_trash: set[str] = field(default_factory=set)
    to_keep: set[str] = field(default_factory=set)


async def review(client: AsyncClient, old: Image, redacted: RedactedPicture, versions: list[Image]) -> Choices:
    """Asks about the redacted picture, and about each earlier version that can be shown.

    Raises RequestFailed if the person declines the redacted picture.
    """
    with TemporaryDirectory(prefix="hide-") as folder:
        await asyncio.to_thread(Path(folder, f"copy{redacted.suffix}").write_bytes, redacted.content)
        names = {}
        for each in versions:
            name = fitting_name(each["id"], each["content_type"])
            try:
                await client.save(each["id"], Path(folder, name), original=True)
                names[each["id"]] = name
            except Refused as error:
                typer.echo(f"The earlier version {each['id']} can't be shown, so it stays: {error}")
        typer.echo(f"Look at the files in this private folder, which is removed after your answers:\n  {folder}")
        if not await confirm(f"Replace {old['id']} with copy{redacted.suffix}, and trash it?"):
            raise RequestFailed("This run has changed nothing.")
        question = "Does the earlier version {} show the area too? Then it is trashed, and its file refused."
        to_trash = {image_id for image_id, name in names.items() if await confirm(question.format(name))}
        return Choices(to_trash=to_trash, to_keep=names.keys() - to_trash)


async def confirm(question: str) -> bool:
    """Polls the terminal, because `input` would block Ctrl-C and a service that runs in this process."""
    while _read_typed_line():  # a line that was typed before the question can't answer it
        pass
    typer.echo(f"{question} [y/N] ", nl=False, err=True)
    while True:
        if (line := _read_typed_line()) is not None:
            return line.strip().lower() in (b"y", b"yes")
        await asyncio.sleep(0.05)


def _read_typed_line() -> bytes | None:
    """Returns None if no line is waiting, and no bytes at the end of the input."""
    return os.read(sys.stdin.fileno(), 4096) if select.select([sys.stdin], [], [], 0)[0] else None
