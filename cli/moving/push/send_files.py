"""Sends many pictures at once, and writes their results to a folder.

For each picture, `push` looks in its notes for the results of earlier runs, uploads the picture if any are missing,
waits for the service, and downloads them. `notes.py` explains the terms source, target and version.
"""

import asyncio
import mimetypes
import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import cast
from uuid import uuid4

from cli.messages import RequestFailed, WrongUsage
from cli.moving.push.earlier_images import ADVICE, Closed, check_keeps_hidden, existing_images, labels_to_keep
from cli.moving.push.find_files import FoundFile, find, format_of, missing_option_message, should_send
from cli.moving.push.notes import Notes, Owner, SavedResult, open_notes
from cli.moving.push.report import PushReport
from cli.moving.refused_names import detecting_refused_name
from cli.running import finishes
from common.domain.images.image import DEFAULT_NAME
from common.domain.images.label_checks import folded
from common.domain.images.labels import Labels
from common.domain.images.page_names import number_of, page_in, pages_of
from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import DEFAULT
from common.errors import StalledBody, Unreadable
from common.formats import Format, opt_ins_of
from image_processor_client import (
    AsyncClient,
    Image,
    ImageProcessorError,
    NotFinished,
    ProcessingFailed,
    Refused,
    Result,
)
from image_processor_client.proxies import BUSY

# This many keep a dozen workers busy. More connections would slow down each request in the HTTP library.
PICTURES_AT_ONCE = 16
# Uploads share the bandwidth, and the service aborts an upload that is too slow, so only this many run at once.
UPLOADS_AT_ONCE = 8
WAIT_SECONDS = 600.0
# These refusals don't depend on the picture, so they end the run.
FATAL_STATUSES = (401, 403, *BUSY)
FATAL_SLUGS = ("quota-exceeded", "validation")
# With these codes, the stored original is at fault, so retrying the image would only fail again.
BAD_ORIGINAL_CODES = (FailureCode.CORRUPT_IMAGE, FailureCode.SOURCE_MISSING)


@dataclass(frozen=True, slots=True)
class PushOptions:
    """What a user asks `push` to do.

    Attributes:
        paths: The files and folders to send.
        out: The folder of the results.
        renditions: The steps to apply to each picture, by the rendition's name.
        again: Also make the results that exist already.
        include_closed: Also send the files that were trashed or otherwise closed to strangers.
        opt_ins: The options that are on, for the formats that need one.
        default_steps: The service's DEFAULT_PROCESSING, if the user has named no steps.
        stored_ids: The ids of images that the service has already, by file. They are remade without an upload.
    """

    paths: Sequence[Path]
    out: Path
    renditions: Mapping[str, str]
    again: bool = False
    include_closed: bool = False
    tags: Sequence[str] = ()
    exclude: Sequence[str] = ()
    opt_ins: frozenset[str] = field(default_factory=opt_ins_of)
    default_steps: str = ""
    stored_ids: Mapping[Path, str] = field(default_factory=dict)


async def push(client: AsyncClient, options: PushOptions, report: PushReport, stop: asyncio.Event) -> bool:
    """Sends the files, writes the results, and reports on each file.

    Returns False if `stop` ended it early.

    Raises RequestFailed if the service doesn't let this go on, and WrongUsage if `out` or a rendition's name can't be
    used.
    """
    with open_notes(options.out) as notes, ExitStack() as stack:
        if report.may_have_bar and any(path.is_dir() for path in options.paths):
            total = await asyncio.to_thread(_count_files, options)
            stack.enter_context(report.bar(total))
        files = find(options.paths, options.out, options.exclude)
        try:
            return await finishes(_PushRun(client, options, notes, report).run(files), stop)
        except ExceptionGroup as group:
            error = group.exceptions[0]
            if isinstance(error, Refused) and error.slug == "validation":
                raise WrongUsage(error.detail) from None
            if isinstance(error, ImageProcessorError):
                raise RequestFailed(f"{error} Then run the same command again to go on.") from None
            raise


def _count_files(options: PushOptions) -> int:
    return sum(1 for _ in find(options.paths, options.out, options.exclude))


class _PushRun:
    """One run of `push`."""

    def __init__(self, client: AsyncClient, options: PushOptions, notes: Notes, report: PushReport) -> None:
        self._client = client
        self._options = options
        self._notes = notes
        self._report = report
        self._upload_slots = asyncio.Semaphore(UPLOADS_AT_ONCE)
        # For each stem, an event that is set when the latest file with that stem is done.
        self._last_done_by_stem: dict[str, asyncio.Event] = {}

    async def run(self, sources: Iterator[FoundFile]) -> None:
        """Pushes the files, several at a time. Raises the errors that concern all pictures, in a group."""

        async def push_remaining() -> None:
            for source in sources:
                await self._push_in_order(source)
                # Skipping a file never awaits, so thousands in a row would block the other tasks and Ctrl-C.
                await asyncio.sleep(0)

        async with asyncio.TaskGroup() as tasks:
            for _ in range(PICTURES_AT_ONCE):
                tasks.create_task(push_remaining())

    async def _push_in_order(self, source: FoundFile) -> None:
        """Pushes a file so that the name of its result doesn't depend on timing.

        The results of cat.png and cat.gif may compete for the name cat.webp. Such files are sent at the same time, but
        each writes its result only when the file that was found before it is done.
        """
        stem = _competing_stem(source.relative_path)
        previous_done = self._last_done_by_stem.get(stem)
        done = asyncio.Event()
        self._last_done_by_stem[stem] = done

        await self._push_or_report_failure(source, previous_done)
        if previous_done:
            await previous_done.wait()
        done.set()
        if self._last_done_by_stem[stem] is done:
            del self._last_done_by_stem[stem]

    async def _push_or_report_failure(self, source: FoundFile, previous_done: asyncio.Event | None) -> None:
        try:
            await self._push(source, previous_done)
        except OSError as error:
            self._report.note_failed(source.path, error.strerror or str(error))
        except Closed as reason:
            self._notes.forget_upload(source.path)
            self._report.note_skipped(source.path, str(reason))
        except (Refused, ProcessingFailed) as error:
            if _concerns_all_pictures(error):
                raise
            if _needs_new_upload(error):
                self._notes.forget_upload(source.path)
            code = str(error.status) if isinstance(error, Refused) else error.code
            self._report.note_failed(source.path, error.detail, code)
        except NotFinished as error:
            self._report.note_failed(source.path, f"{error} Run the same command again to fetch it.")

    async def _push(self, source: FoundFile, previous_done: asyncio.Event | None) -> None:
        """Makes the results that a picture lacks, and reports on the file."""
        started = time.monotonic()
        if source.error:
            raise source.error
        kind = format_of(source.path)
        if self._is_skipped(source, kind):
            self._report.note_no_picture(source.path, kind)
            return
        if refusal := missing_option_message(kind, self._options.opt_ins):
            self._report.note_failed(source.path, refusal, code="415")
            return

        fingerprint = _fingerprint(source)
        self._notes.follow_move(source.path, fingerprint)
        versions = self._versions(fingerprint)
        existing = await self._existing_results(source, versions)
        done_names = {self._asked_name(name) for name in existing}
        missing_versions = {name: version for name, version in versions.items() if name not in done_names}
        if not missing_versions:
            self._report.note_done_before(source.path, existing)
            return

        if stored_id := self._options.stored_ids.get(source.path):
            image = await self._remake(stored_id, missing_versions)
        else:
            image = await self._upload(source, missing_versions)
        results = existing | await self._save_results(source, image, missing_versions, previous_done)
        self._report.note_done(source.path, results, time.monotonic() - started)
        if (image["pages"] or 1) > 1 and not self._has_chosen_pages(image, results):
            self._report.note_only_first_page(source.path, cast(int, image["pages"]))

    def _asked_name(self, name: str) -> str:
        """Returns the name that the user gave a result. That of a page such as text-2 is text."""
        return name if name in self._options.renditions else name.rpartition("-")[0]

    def _has_chosen_pages(self, image: Image, results: Iterable[str]) -> bool:
        """Returns whether the user's steps say which of a document's pages they want."""
        has_all_pages = any(name not in self._options.renditions for name in results)
        return has_all_pages or any(page_in(each["processing"]) for each in image["renditions"].values())

    def _is_skipped(self, source: FoundFile, kind: Format | None) -> bool:
        """Returns whether to skip a file: it is no picture, or is a result of `push`. A named file is never skipped."""
        if source.is_explicit:
            return False
        if not should_send(source.path, kind, self._options.opt_ins):
            return True
        return self._notes.owner_of(source.path) is not None

    def _versions(self, fingerprint: str) -> dict[str, str]:
        """Returns the version of each result, by the rendition's name."""
        # The built-in default steps are noted as an empty text. Spelling them out would change the versions in
        # existing notes, and so have all their results made again.
        noted_default = "" if self._options.default_steps == DEFAULT else self._options.default_steps
        return {name: fingerprint + (noted_default or steps) for name, steps in self._options.renditions.items()}

    async def _existing_results(self, source: FoundFile, versions: Mapping[str, str]) -> dict[str, SavedResult]:
        """Returns the results of earlier runs that needn't be made again, and adds the tags of --tag to their images.

        With --tag, a result is made again if its image is gone.
        """
        if self._options.again:
            return {}
        existing = {}
        for name, version in versions.items():
            if result := self._notes.find_result(source.path, name, version):
                existing[name] = result
            else:
                existing |= self._notes.find_pages(source.path, name, version)
        if not self._options.tags:
            return existing

        image_ids = {result.image_id for result in existing.values() if result.image_id}
        tagged_ids = set()
        for image_id in image_ids:
            if await self._add_tags(image_id):
                tagged_ids.add(image_id)
        return {name: result for name, result in existing.items() if result.image_id in tagged_ids}

    async def _add_tags(self, image_id: str) -> bool:
        """Adds the tags that an image lacks. Returns False if the image is gone."""
        try:
            tags = (await self._client.get(image_id))["tags"]
        except Refused as error:
            if error.slug != "not-found":
                raise
            return False
        if missing := [tag for tag in self._options.tags if tag not in tags]:
            await self._client.update(image_id, tags=tags + missing)
        return True

    async def _save_results(
        self, source: FoundFile, image: Image, versions: Mapping[str, str], previous_done: asyncio.Event | None
    ) -> dict[str, SavedResult]:
        """Downloads these renditions, or all of their pages, and moves them to their targets."""
        steps_by_name = {name: each["processing"] for name, each in image["renditions"].items()}
        names = [name for asked in versions for name in pages_of(asked, steps_by_name) or [asked]]
        downloads = {}
        for name in names:
            downloads[name] = await self._client.save(image["id"], self._notes.downloads_folder / uuid4().hex, name)
        if previous_done:
            await previous_done.wait()

        # Nothing below awaits, so no other picture can take the same target meanwhile.
        # A first page comes last, as `find_pages` needs it.
        results = {
            name: self._install_result(source, image, name, versions[self._asked_name(name)], downloads[name])
            for name in sorted(names, key=lambda name: name not in versions and number_of(name) == 1)
        }
        self._notes.forget_upload(source.path)
        return {name: results[name] for name in names}

    def _install_result(self, source: FoundFile, image: Image, name: str, version: str, download: Path) -> SavedResult:
        """Moves the download of the rendition `name` to its target, and notes the result."""
        result = cast(Result, image["renditions"][name]["result"])
        target = self._choose_target(source, name, result["content_type"])
        with detecting_refused_name(download):
            target.parent.mkdir(parents=True, exist_ok=True)
            self._notes.reserve(target, source.path, name)
            download.replace(target)
        saved = SavedResult(target, image["id"], result["url"])
        self._notes.note_link(saved, version)
        self._notes.note_content(target, version)
        self._notes.note_result(target, source.path, name, version)
        return saved

    async def _remake(self, image_id: str, names: Iterable[str]) -> Image:
        for name in names:
            steps = self._options.default_steps or self._options.renditions[name]
            await self._client.remake(image_id, name, steps, WAIT_SECONDS)
        return await self._client.get(image_id)

    async def _upload(self, source: FoundFile, versions: Mapping[str, str]) -> Image:
        """Uploads the picture, unless an earlier run has done so, and waits until it is processed."""
        if self._options.again:
            self._notes.forget_upload(source.path)
        upload = self._notes.begin_upload(source.path, _upload_version(versions, self._options.tags))
        if upload.image_id is not None:
            try:
                return await self._resume(upload.image_id)
            except Refused as error:
                # The image may have been deleted, or belong to another user or service. Then it is uploaded again.
                if error.slug != "not-found":
                    raise

        renditions = (
            None if self._options.default_steps else {name: self._options.renditions[name] for name in versions}
        )
        labels = await self._labels_for(source, versions)
        image = await self._send(source, renditions, labels, upload.key)
        self._notes.note_image(source.path, image["id"])
        return await self._client.wait(image["id"], WAIT_SECONDS)

    async def _labels_for(self, source: FoundFile, versions: Mapping[str, str]) -> Labels:
        """Returns the window and `private` of a file's new image. Raises Closed."""
        if self._options.include_closed:
            return Labels()
        earlier = self._notes.earlier_images(source.path, _fingerprint(source))
        images = await existing_images(self._client, {each.id for each in earlier.values()})
        for name, (image_id, version) in earlier.items():
            # Other steps are the user's own choice, as when they correct an area.
            asked_name = self._asked_name(name)
            if image_id in images and version == versions.get(asked_name):
                steps = self._options.default_steps or self._options.renditions[asked_name]
                await check_keeps_hidden(self._client, images[image_id], name, steps)
        return labels_to_keep(images.values())

    async def _send(
        self, source: FoundFile, renditions: Mapping[str, str] | None, labels: Labels, idempotency_key: str
    ) -> Image:
        """Sends the file. Raises Closed if the service keeps it out."""
        try:
            async with self._upload_slots:
                return await self._client.upload(
                    source.path,
                    renditions=renditions,
                    idempotency_key=idempotency_key,
                    tags=self._options.tags,
                    public_from=labels.public_from,
                    public_until=labels.public_until,
                    private=labels.private,
                    respect_trash=not self._options.include_closed,
                )
        except Refused as error:
            if error.slug == "trashed-file":
                raise Closed(f"This file was trashed. {ADVICE}") from None
            if error.slug == "hidden-file":
                raise Closed(error.detail) from None
            raise

    async def _resume(self, image_id: str) -> Image:
        """Waits for the image of an earlier run, and has the service try it again if it has failed."""
        try:
            return await self._client.wait(image_id, WAIT_SECONDS)
        except ProcessingFailed as error:
            if error.code in BAD_ORIGINAL_CODES:
                raise
        await self._client.retry(image_id)
        return await self._client.wait(image_id, WAIT_SECONDS)

    def _choose_target(self, source: FoundFile, name: str, content_type: str) -> Path:
        """Returns the path for a result. The second page of fax.tif is fax-2.png.

        The name gets a number, as in cat-2.webp, if it is taken by any file but this result's own unedited predecessor.
        """
        asked_name = self._asked_name(name)
        is_only_result = list(self._options.renditions) == [DEFAULT_NAME]
        folder = self._options.out if is_only_result else self._options.out / asked_name
        preferred = _with_fitting_suffix(folder / source.relative_path, content_type)
        if name != asked_name:
            preferred = preferred.with_stem(f"{preferred.stem}-{number_of(name)}")
        target = preferred
        number = 1
        while not self._may_write(target, source, name):
            number += 1
            target = preferred.with_stem(f"{preferred.stem}-{number}")
        return target

    def _may_write(self, target: Path, source: FoundFile, name: str) -> bool:
        """Returns whether the target is free, or is this same result's file and unedited. --again ignores edits."""
        owner = self._notes.owner_of(target)
        if owner is None:
            return not target.exists()
        if owner != Owner.of(source.path, name):
            return False
        return self._options.again or not self._notes.is_edited(target)


def _competing_stem(relative_path: Path) -> str:
    """Returns a text that is equal for files whose results could get the same name, such as cat.png and Cat-2.gif."""
    without_suffix = folded(str(relative_path.parent / relative_path.stem))
    return re.sub(r"(-\d+)+$", "", without_suffix)


def _with_fitting_suffix(path: Path, content_type: str) -> Path:
    """Returns the path with a suffix of this content type. A suffix that fits already keeps its spelling."""
    if content_type == Format.ICO:
        # Python knows icons by another content type.
        return path if path.suffix.lower() == ".ico" else path.with_suffix(".ico")
    present_type, _ = mimetypes.guess_type(path.name, strict=False)
    if present_type == content_type:
        return path
    return path.with_suffix(mimetypes.guess_extension(content_type, strict=False) or path.suffix)


def _upload_version(versions: Mapping[str, str], tags: Sequence[str]) -> str:
    """Returns a text that changes with everything that an upload sends."""
    renditions = [f"{name}\n{version}" for name, version in versions.items()]
    return "\n\n".join([*renditions, *tags])


def _concerns_all_pictures(error: Refused | ProcessingFailed) -> bool:
    if not isinstance(error, Refused) or error.code == Unreadable.code:
        return False
    return error.status in FATAL_STATUSES or error.slug in FATAL_SLUGS


def _needs_new_upload(error: Refused | ProcessingFailed) -> bool:
    """Whether the next run must send the file as a new image, instead of going on with this upload."""
    if isinstance(error, ProcessingFailed):
        return error.code == FailureCode.SOURCE_MISSING
    # After a stalled upload, the next run must reuse the Idempotency-Key. An earlier attempt may have arrived, and a
    # new key would then store the picture twice.
    return error.code != StalledBody.code


def _fingerprint(source: FoundFile) -> str:
    """Returns a text that changes with the file and its relative path. Each version of the file begins with it."""
    file = source.path.stat()
    return f"{file.st_size}\n{file.st_mtime_ns}\n{str(source.relative_path)!a}\n"
