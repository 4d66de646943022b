"""The manifest of an export, and an export as the source of an import.

The manifest lies beside the exported pictures. It has one line of JSON for each file, with its path, its checksum and
its image's labels. An image without its original has one line too, which lists the files of its pictures.
"""

import asyncio
import hashlib
import os
import sqlite3
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, closing
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Any, Self

from pydantic import AwareDatetime, BaseModel, ValidationError, ValidationInfo, field_validator, model_validator

from cli.messages import RequestFailed, WrongUsage
from cli.moving.importing.entry import BadFile, Entry, ImportSource
from cli.moving.importing.exports.exported_hiding import ExportedHiding
from cli.moving.importing.exports.exported_results import DeletedOriginal, ExportedPicture, ExportedResults
from cli.moving.importing.exports.exported_size import ExportedSize
from cli.moving.push.find_files import is_left_out
from common.domain.images.image import NO_PROCESSING
from common.domain.images.page_names import pages_of
from common.domain.images.protecting_fields import refuse_unread_protections
from common.domain.images.window import Window
from common.domain.times import checked_time
from common.domain.visibility.hiding import hidden_by, hiding_steps, in_order
from common.errors import InvalidParameter

MANIFEST = "image-processor-export.jsonl"
# Lists the files that an earlier run wrote and the manifest no longer names, to tell them from the user's own files.
EARLIER = "image-processor-export-earlier.jsonl"
# Lists the files that a run is about to write, so that the next run recognizes them if this run is killed.
PENDING = "image-processor-export-pending.jsonl"
# Exists until a run of the export reaches its end. Credentials that can't delete this file empty it instead, so an
# empty file counts as absent.
UNFINISHED = "image-processor-export-unfinished.txt"
NEVER_FINISHED = "This export never finished, so it may lack images. Run `export` again, and then `import`."
# The line of a long document has the steps of each page, and without the original also their files.
MAX_LINE_BYTES = 16 * 1024 * 1024


class Line(BaseModel):
    """One exported file, as a line of the manifest, of EARLIER or of PENDING.

    Attributes:
        path: The file's path within the export, or the folder of its `pictures`.
        private: None in an export before 2.2, which doesn't say.
        width, height: The size in which the image's areas are given. An export before 2.2 has none.
        embedded: What the original says about itself. An import doesn't send that, because the file is read again.
        renditions: The steps of the image's renditions, by name.
        hides: What each of them hides, in the API's words.
        focus_processings: For those that follow the focus, their steps with `fill:focus`.
        first_rendition: The name of the first, or None if the upload asked for none.
        first_processing: The steps of the upload's own picture. They differ from those of the first name if a PUT has
            pointed that name at another rendition.
        rendition: The name of the exported rendition, or None for an original.
        fingerprint: A text that changes with the file, so that the next export can skip the file without reading it.
        deleted_original, pictures: What is left of an image without its original. `sha256` is still the original's.
    """

    path: str
    id: str
    key: str | None
    filename: str
    sha256: str
    width: int | None = None
    height: int | None = None
    tags: tuple[str, ...] = ()
    metadata: dict[str, Any] = {}
    embedded: dict[str, Any] | None = None
    focus: tuple[float, float] | None = None
    public_from: AwareDatetime | None = None
    public_until: AwareDatetime | None = None
    private: bool | None = None
    hold: bool = False
    renditions: dict[str, str] = {}
    hides: dict[str, list[str]] = {}
    focus_processings: dict[str, str] = {}
    first_rendition: str | None = None
    first_processing: str = ""
    content_type: str = ""
    owner: str = ""
    rendition: str | None = None
    fingerprint: str = ""
    deleted_original: DeletedOriginal | None = None
    pictures: list[ExportedPicture] = []

    @model_validator(mode="before")
    @classmethod
    def _refuse_unread_protections(cls, members: object, info: ValidationInfo) -> object:
        """Checks a line of a file, which somebody may have edited. The service's images may have any other fields."""
        if info.mode == "json" and isinstance(members, dict):
            refuse_unread_protections(members, cls.model_fields)
        return members

    @field_validator("public_from", "public_until", mode="before")
    @classmethod
    def _read_edge(cls, edge: object, info: ValidationInfo) -> object:
        return None if edge is None else checked_time(str(edge), str(info.field_name))

    @model_validator(mode="after")
    def _complete_earlier_form(self) -> Self:
        """Adds what the line of an earlier release doesn't say. Its first name counts as the first rendition."""
        if "hides" in self.model_fields_set:
            return self
        for name, steps in self.renditions.items():
            self.hides[name] = [hidden.value for hidden in in_order(hidden_by(hiding_steps(steps)))]
        self.first_rendition, self.first_processing = next(iter(self.renditions.items()), (None, ""))
        return self

    @property
    def exported_name(self) -> str | None:
        """The name of the file's rendition. That is its page, if `rendition` stands for only one."""
        pages = pages_of(self.rendition, self.renditions) if self.rendition else []
        return pages[0] if len(pages) == 1 else self.rendition

    @property
    def hiding(self) -> ExportedHiding:
        """What an import of this file has to hide again. An exported rendition has that in its pixels."""
        if self.rendition:
            return ExportedHiding()
        hiding = ExportedHiding.of(self.first_rendition, self.first_processing, self.renditions, self.hides)
        return hiding.with_followers(self.renditions, self.focus_processings)

    @property
    def results(self) -> ExportedResults | None:
        """What an import needs to make an image without its original again, or None for any other line."""
        if self.deleted_original is None:
            return None
        kept = {"content_type", "sha256", "width", "height", "embedded", "renditions", "focus_processings"}
        fields = self.model_dump(include=kept) | self.deleted_original.model_dump()
        fields["processing"] = self.first_processing or NO_PROCESSING
        return ExportedResults(self.pictures, fields)

    def file_lines(self) -> list[Line]:
        """Returns a line for each file that this line names."""
        if self.deleted_original is None:
            return [self]
        image = self.model_dump(include={"id", "key", "filename", "owner"})
        return [
            Line(**image, **each.model_dump(exclude={"name", "processing"}), rendition=each.name)
            for each in self.pictures
        ]

    @property
    def labels(self) -> tuple[object, ...]:
        """The fields by which two lines are taken for the same image, even if their ids differ."""
        return self.key, self.filename, set(self.tags), self.metadata, self.focus


async def read_manifest(path: Path) -> AsyncGenerator[Line]:
    """Yields the lines of an export's manifest.

    Raises WrongUsage and OSError.
    """
    with path.open("rb") as file:
        raw_lines = iter(lambda: file.readline(MAX_LINE_BYTES), b"")
        for number, text in enumerate(raw_lines, 1):
            await asyncio.sleep(0)
            try:
                if text.strip():
                    yield Line.model_validate_json(text)
            except InvalidParameter as error:
                raise WrongUsage(f"line {number} of {path.name}: {error}") from None
            except ValidationError:
                raise WrongUsage(f"line {number} of {path.name} is damaged; correct or remove that line") from None


def stays_inside(path: str) -> bool:
    """Returns whether a relative path stays below its folder on every system.

    `a/b.jpg` does. `../b.jpg` and `/b.jpg` don't, and a backslash is refused because Windows takes it for a separator.
    """
    return "\\" not in path and "\0" not in path and all(name.strip(". ") for name in path.split("/"))


def follows_link(folder: Path, path: str) -> bool:
    """Returns whether `path`, which is relative to the resolved `folder`, leads through a symbolic link."""
    return os.path.realpath(folder / path) != str(folder / path)


def sha256_of(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@dataclass(frozen=True, slots=True)
class FilesInFolder:
    """An export's pictures on this machine. `root` must be a resolved path."""

    root: Path

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        if follows_link(self.root, entry.address):
            raise BadFile("Its path has a symbolic link, which may lead outside the export.")
        file = self.root / entry.address
        if not file.is_file():
            raise BadFile("The file is missing. Export it again.")
        return file


@dataclass(frozen=True, slots=True)
class FilesInBucket:
    """An export's pictures in a bucket, below `prefix`."""

    bucket: ImportSource
    prefix: str

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        return await self.bucket.fetch(replace(entry, address=self.prefix + entry.address), scratch)


@dataclass(frozen=True, slots=True)
class Exported:
    """An export, as the source of an import.

    Attributes:
        manifest: A local copy of the manifest. PENDING and UNFINISHED are beside it, if the export has them.
        files: The folder or bucket with the pictures.
    """

    manifest: Path
    files: FilesInFolder | FilesInBucket
    exclude: Sequence[str]

    @property
    def is_unfinished(self) -> bool:
        marker = self.manifest.with_name(UNFINISHED)
        return marker.is_file() and marker.stat().st_size > 0

    async def entries(self) -> AsyncGenerator[Entry]:
        try:
            # An entry without a key needs the number of keyless lines with its checksum, which is known only at the
            # end. So those lines wait in a temporary database, and are yielded last.
            with closing(sqlite3.connect("")) as keyless:
                keyless.execute("CREATE TABLE lines (sha256, line)")
                async for line in read_manifest(self.manifest):
                    name = line.key if line.deleted_original and line.key else line.path
                    if is_left_out(PurePosixPath(name), self.exclude, skip_ignored=False):
                        continue
                    if line.key:
                        yield _entry_for(line, twin_count=0)
                    else:
                        keyless.execute("INSERT INTO lines VALUES (?, ?)", (line.sha256, line.model_dump_json()))
                for text, twin_count in keyless.execute(
                    "SELECT line, count(*) OVER (PARTITION BY sha256) FROM lines ORDER BY rowid"
                ):
                    yield _entry_for(Line.model_validate_json(text), twin_count)
        except (OSError, sqlite3.Error) as error:
            raise RequestFailed(f"cannot read {MANIFEST}: {error}") from None

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        """Returns the entry's file. Raises BadFile if the file doesn't match its checksum."""
        file = await self.files.fetch(entry, scratch)
        sha256 = await asyncio.to_thread(sha256_of, file)
        if sha256 != entry.sha256 and not await self._is_pending(entry, sha256):
            raise BadFile(
                "The file doesn't match its checksum. "
                "Move it out of the export, in case it is a newer picture, and export again."
            )
        return file

    async def _is_pending(self, entry: Entry, sha256: str) -> bool:
        """Returns whether a stopped export has written these bytes to the entry's file.

        An export overwrites a rendition before it saves the manifest, so only PENDING may know the new checksum.
        """
        pending = self.manifest.with_name(PENDING)
        if not pending.is_file():
            return False
        async with aclosing(read_manifest(pending)) as lines:
            async for line in lines:
                key = line.key or line.path
                if line.path == entry.address and key == entry.key and line.sha256 == sha256:
                    return True
        return False

    async def fingerprint(self, entry: Entry) -> str:
        return ""


def _entry_for(line: Line, twin_count: int) -> Entry:
    return Entry(
        key=line.key or line.path,
        address=line.path,
        filename=line.filename,
        tags=line.tags,
        metadata=line.metadata,
        error="" if stays_inside(line.path) else "Its path leads outside the export.",
        sha256=line.sha256,
        focus=line.focus,
        twin_count=twin_count,
        hiding=line.hiding,
        size=ExportedSize(line.width, line.height) if line.rendition is None else None,
        window=Window(line.public_from, line.public_until),
        private=line.private,
        hold=line.hold,
        results=line.results,
    )
