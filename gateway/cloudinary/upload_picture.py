"""Accepts an upload in Cloudinary's form, and returns once the image is stored and its URL shows it.

An upload is either signed with the cloud's secret, or *unsigned*. An unsigned upload names an *upload preset*, in which
the operator has set its folder and its limits. An upload *overwrites* if a picture has its public id already.

A picture's *version* is the time of its upload in whole seconds, as in `/v1700000000/cat.jpg`. Caches tell a new
picture from the one that it overwrites only by this part of the URL, so the two must never get the same version.

A *slot* is a permit for one piece of concurrent work. Each payer has a limited number of slots.
"""

import asyncio
import hashlib
import time
from contextlib import AbstractAsyncContextManager, AsyncExitStack, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple, Protocol, cast
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.images.access_control import ACCESS_CONTROL
from common.domain.images.image import Image, Priority, Upload
from common.domain.images.key_state import Awaits, Holds
from common.domain.images.labels import Labels
from common.domain.images.rendition import ImageStatus
from common.domain.images.upload_options import UploadOptions
from common.domain.images.window import ALWAYS
from common.domain.jobs.job import Lane
from common.domain.sources.cloudinary import UploadPreset, version_of
from common.errors import (
    BadRequest,
    IdempotencyMismatch,
    ImageNotFound,
    InvalidParameter,
    KeyTaken,
    OnHold,
    Unavailable,
    UnsupportedMedia,
    WouldUncover,
)
from common.formats import Format, opt_ins_of
from common.ports import Ports
from common.ports.renderer import Measured
from common.ports.work_limits import Client, ReceivedFile, WorkLimits
from gateway.cloudinary.anonymous_limits import AnonymousLimits
from gateway.cloudinary.fields import Fields
from gateway.cloudinary.manage_pictures import CloudPictures, uncovering_refusal
from gateway.cloudinary.signatures import is_signed
from gateway.cloudinary.transform_file import EagerVariant, Transformer
from gateway.cloudinary.upload_options import (
    SIGNED_NAMES,
    CloudUploadOptions,
    authorize_upload,
    check_supported,
    read_upload,
)
from gateway.images.delete_image import delete_image
from gateway.images.get_image import get_image, wait_until_final
from gateway.rate_limit import check_rate
from gateway.sources.opt_in_formats import refusal_for
from gateway.tickets.check_ticket import count_for_owner
from gateway.uploads.accept_upload import UploadPolicy, check_upload, count_accepted
from gateway.uploads.import_image import downloaded
from gateway.uploads.measure_file import measure_file
from gateway.uploads.restore_original import restore_original, undelete_original
from gateway.uploads.store_upload import AcceptedUpload, store_upload
from gateway.uploads.upload_request import UploadRequest

# How long an overwrite waits for a worker to read the new file. The SDKs give up after a minute.
OVERWRITE_SECONDS = 30.0
# Concurrent uploads under one public id are stored a second apart. Each upload tries this many versions.
MAX_VERSION_ATTEMPTS = 20
# One second, and a margin for a timer that fires early.
_VERSION_SECONDS = 1.002
_UNSIGNED_FORMAT_MESSAGE = "An unsigned upload takes no SVG or PDF. Send a PNG or JPEG."


class UploadBody(Protocol):
    """A request whose fields before the file have been read."""

    fields: Fields

    def receive(self, payer: Payer) -> AbstractAsyncContextManager[None]:
        """Reads the file and the fields that follow it. The file is discarded on exit."""

    async def file(self) -> ReceivedFile | str:
        """Returns the file, or the address that was sent in its place.

        Decodes a data URI. Raises BadRequest and TooLarge.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class Uploaded:
    """The result of an upload.

    Attributes:
        existing: Nothing was stored. `image` is the picture that already had the public id and wasn't overwritten.
        overwritten: `image` has taken the place of another picture.
        eager: The variants that the upload has asked to be made in advance.
    """

    image: Upload
    public_id: str
    existing: bool = False
    overwritten: bool = False
    eager: tuple[EagerVariant, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class _AdmittedUpload:
    """An upload whose sender has passed the checks of signature or preset, and of rate.

    Attributes:
        unsigned_preset: The preset of an unsigned upload, or None if the upload is signed.
        payer: The owner if the upload is signed, and else the anonymous clients.
    """

    options: CloudUploadOptions
    unsigned_preset: UploadPreset | None
    payer: Payer
    request_id: str


class _PendingImage(NamedTuple):
    """An image that is checked but not stored yet, and its file."""

    image: Image
    file: ReceivedFile


class CloudUploads:
    """Accepts the uploads to one cloud."""

    def __init__(
        self, ports: Ports, limits: WorkLimits, policy: UploadPolicy, pictures: CloudPictures, transformer: Transformer
    ) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._pictures = pictures
        self._transformer = transformer
        self._anonymous_limits = AnonymousLimits(ports, limits, pictures.source)
        self._owner = pictures.source.owner

    async def upload(self, client: Client, body: UploadBody, request_id: str) -> Uploaded:
        """Stores the picture, and returns once its URL shows it.

        Raises Unauthorized, BadRequest, InvalidParameter, RateLimited, ImportFailed, and what `accept_upload` does.
        """
        async with AsyncExitStack() as stack:  # holds the upload's slot and its temporary files
            unsigned_preset = await self._admit(client, body, stack)
            file = await self._get_file(body, unsigned_preset, stack)
            options = read_upload(self._pictures.cloud, body.fields, unsigned_preset, file.filename)
            payer = self._anonymous_limits.payer if unsigned_preset else Payer(self._owner)
            request = _AdmittedUpload(
                options=options, unsigned_preset=unsigned_preset, payer=payer, request_id=request_id
            )

            previous = await self._pictures.find(options.public_id) if options.has_chosen_id else None
            if previous and not options.overwrite:
                await self._restore_lost_file(request, previous, file)
                return _result_for_existing(previous, options)
            if previous:
                await _wait_for_next_version(previous)

            pending = await self._validate_and_transform(request, file, previous, stack)
            try:
                accepted = await self._store(request, pending)
            except WouldUncover:
                raise uncovering_refusal(options.public_id) from None
            except KeyTaken:  # A concurrent upload has taken the public id, and this upload may not overwrite.
                if not options.has_chosen_id:
                    raise BadRequest("The random public_id is taken. Try again.") from None
                return _result_for_existing(await self._pictures.get(options.public_id), options)

        # A concurrent upload of the same file has been stored in place of this upload.
        if not accepted.is_new and not options.overwrite:
            return _result_for_existing(accepted.image, options)

        # A concurrent upload may have taken the public id since `previous` was looked up, and be replaced now.
        has_replaced = accepted.is_new and accepted.image.replaces is not None
        image = await self._finish_overwrite(accepted.image, pending.image.key, options.public_id)
        if options.window is not None and image.window != options.window:
            # An overwrite inherits each edge that it lacks, but `access_control` states the whole window.
            image = await self._pictures.set_window(image, options.window)
        return Uploaded(
            image=image,
            public_id=options.public_id,
            overwritten=previous is not None or has_replaced,
            eager=await self._make_eager_variants(client, image, options),
        )

    # ---- Receiving

    async def _admit(self, client: Client, body: UploadBody, stack: AsyncExitStack) -> UploadPreset | None:
        """Receives the body, and checks that its sender may upload. Returns the preset of an unsigned upload.

        The SDKs send the signature before the file, but a web page may send it afterwards. Until the signature has
        arrived, the sender counts as anonymous, so that a stranger can't use up the owner's slots.
        """
        is_signed_early = is_signed(self._pictures.cloud, body.fields, SIGNED_NAMES)
        if is_signed_early:
            await check_rate(self._ports, self._limits, Payer(self._owner))
            await stack.enter_async_context(self._limits.uploads.slot(Payer(self._owner)))
            await stack.enter_async_context(body.receive(Payer(self._owner)))
        else:
            await stack.enter_async_context(self._anonymous_limits.slot(client.address))
            await stack.enter_async_context(body.receive(self._anonymous_limits.payer))

        unsigned_preset = authorize_upload(self._pictures.cloud, body.fields)
        check_supported(body.fields, is_signed=unsigned_preset is None)

        if unsigned_preset:
            await self._anonymous_limits.count_upload(unsigned_preset, client.address)
        elif not is_signed_early:
            await check_rate(self._ports, self._limits, Payer(self._owner))
        return unsigned_preset

    async def _get_file(
        self, body: UploadBody, unsigned_preset: UploadPreset | None, stack: AsyncExitStack
    ) -> ReceivedFile:
        """Returns the file that was sent, or downloads it if its address was sent."""
        file_or_address = await body.file()
        if not isinstance(file_or_address, str):
            return file_or_address

        if unsigned_preset:
            raise InvalidParameter("file", "can be an address only in a signed upload. Send the picture itself")
        download = downloaded(self._ports, self._limits, self._policy, self._owner, file_or_address)
        return await stack.enter_async_context(download)

    async def _restore_lost_file(self, request: _AdmittedUpload, previous: Upload, file: ReceivedFile) -> None:
        """Repairs the previous picture, if its original is lost or deleted and `file` has the same bytes."""
        if previous.sha256 != file.sha256:
            return
        rules = self._policy.renditions
        transfer_slot = partial(self._limits.transfers.slot, request.payer)
        if previous.has_original:
            await restore_original(self._ports, previous, file, rules.stale_after, transfer_slot())
        elif not request.unsigned_preset:
            await undelete_original(self._ports, previous, file, rules, self._pictures.principal.actor, transfer_slot)

    # ---- Checking

    async def _validate_and_transform(
        self, request: _AdmittedUpload, file: ReceivedFile, previous: Upload | None, stack: AsyncExitStack
    ) -> _PendingImage:
        """Checks the file, and applies the upload's transformation and format. Returns the image to store."""
        options = request.options
        pending = await self._prepare_image(request, replace(file, filename=options.filename))
        kind = Format(pending.image.content_type)
        if request.unsigned_preset and kind.traits.opt_in:
            raise BadRequest(_UNSIGNED_FORMAT_MESSAGE)

        # A worker must decode the file once, to find damage. Transforming does that, and so does an overwrite (see
        # `_wait_for_worker`). Only a plain upload under a new public id needs a check of its own.
        extension = _target_extension(kind, options)
        if options.transformation or extension:
            transformed = self._transformer.transformed(pending.file, pending.image, options.transformation, extension)
            pending = await self._prepare_image(request, await stack.enter_async_context(transformed))
        elif previous is None:
            await self._transformer.check_readable(pending.file, pending.image, request.payer)

        # A URL that can't work, or an invalid variant, must refuse the upload before anything is stored.
        self._transformer.check_own_url(pending.image, options.public_id)
        for transformation in options.eager:
            self._transformer.plan_variant(pending.image, options.public_id, transformation)
        return pending

    async def _prepare_image(self, request: _AdmittedUpload, file: ReceivedFile) -> _PendingImage:
        """Checks the file, and makes an image whose version is the current second."""
        upload = self._upload_request(request, file)
        image = await check_upload(self._ports, self._limits, self._policy.renditions, upload)
        return _PendingImage(image, file)

    def _upload_request(self, request: _AdmittedUpload, file: ReceivedFile) -> UploadRequest:
        """Translates the upload into a request for the service's own use cases."""
        window = request.options.window or ALWAYS
        # This API hands out URLs by path, which show no private image.
        labels = Labels(tags=request.options.tags, metadata=request.options.context, private=False)
        options = UploadOptions(
            renditions={},
            priority=Priority.NORMAL,
            labels=labels.with_window(window),
            key=self._pictures.new_key(request.options.public_id, "public_id"),
            replace=request.options.overwrite,
            opt_ins=opt_ins_of(pdf=self._pictures.source.pdf and not request.unsigned_preset),
        )
        return UploadRequest(
            owner=self._owner,
            file=file,
            options=options,
            request_id=request.request_id,
            actor=self._pictures.principal.actor,
            payer=request.payer,
            measure=partial(self._measure, request, file),
        )

    async def _measure(self, request: _AdmittedUpload, file: ReceivedFile, _image_id: UUID, kind: Format) -> Measured:
        """Has a worker find the width and height of a PDF.

        This is called for every format whose header doesn't give the size. This API refuses all of them but PDF.
        """
        if kind.needs_extra:
            raise UnsupportedMedia(
                f"The file is a {kind.noun}, which is not supported in this API. Send a JPEG or PNG."
            )
        if request.unsigned_preset:
            raise BadRequest(_UNSIGNED_FORMAT_MESSAGE)
        if not self._pictures.source.pdf:
            raise BadRequest(refusal_for(kind))
        return await measure_file(self._ports, self._limits, file.content, Payer(self._owner), Lane(self._owner))

    # ---- Storing

    async def _store(self, request: _AdmittedUpload, pending: _PendingImage) -> AcceptedUpload:
        """Stores the image under a version that no other file with its public id has.

        The idempotency key is made of the public id and the version. The database accepts each key only once, so only
        one upload gets a version, even across gateways. The other uploads wait for the next second, and try again.
        """
        upload = self._upload_request(request, pending.file)
        if not request.options.has_chosen_id:  # No other file has a random public id.
            return await self._store_within_budget(request, upload, pending.image)

        key = cast(str, pending.image.key)
        key_hash = hashlib.sha256(key.encode()).hexdigest()
        for _ in range(MAX_VERSION_ATTEMPTS):
            upload = replace(upload, idempotency_key=f"cloudinary {key_hash} v{version_of(pending.image)}")
            with suppress(IdempotencyMismatch):  # Another file has this version.
                accepted = await self._store_within_budget(request, upload, pending.image)
                # If the same file already has this version, that image is returned. It is of no use if it has been
                # renamed since: the URL wouldn't show it.
                has_public_id = accepted.image.key_state in (Holds(key), Awaits(key))
                if accepted.is_new or has_public_id:
                    return accepted

            await _wait_for_next_version(pending.image)
            pending = await self._prepare_image(request, pending.file)

        detail = "Too many uploads have this public_id at once. Try again."
        raise Unavailable("database", "a picture keeps changing", detail)

    async def _store_within_budget(
        self, request: _AdmittedUpload, upload: UploadRequest, image: Image
    ) -> AcceptedUpload:
        """Stores the image. An unsigned upload counts against its preset's folder and the owner's rate."""
        unsigned_preset = request.unsigned_preset
        budget = (
            self._anonymous_limits.within_budget(unsigned_preset, image.size_bytes)
            if unsigned_preset
            else nullcontext()
        )
        async with budget:
            accepted = await store_upload(self._ports, self._limits, self._policy.renditions, upload, image)

        if unsigned_preset:
            await count_for_owner(self._ports, self._limits, self._owner)
        count_accepted(accepted.image)
        return accepted

    # ---- After the image is stored

    async def _finish_overwrite(self, image: Image, key: str | None, public_id: str) -> Image:
        """Waits until the image has taken over the public id, and trashes the picture that it replaces, if any."""
        if image.is_waiting:
            image = await self._wait_for_worker(image)
            self._pictures.drop_from_cache(public_id)
        if image.replaces and key:
            await self._pictures.trash_versions(key, image.replaces, image.id)
        return image

    async def _wait_for_worker(self, image: Image) -> Image:
        """Waits until a worker has decoded a replacement, and returns it.

        A replacement gets its key only then, so a damaged file never takes the place of a picture.
        """
        principal = self._pictures.principal
        read_image = partial(get_image, self._ports, principal, image.id)
        async with self._limits.waits.slot(Payer(self._owner)):
            image = await wait_until_final(self._ports, read_image, image.id, OVERWRITE_SECONDS)

        if image.status is ImageStatus.FAILED:
            with suppress(ImageNotFound, OnHold, Unavailable):
                await delete_image(self._ports, principal, image.id)
            reason = image.failure.detail if image.failure else ""
            raise UnsupportedMedia(f"{reason} The earlier picture stays.".strip())

        if not image.status.is_final:
            detail = (
                "The picture is stored, and replaces the earlier one once a worker has read it. "
                "It is safe to send it again."
            )
            raise Unavailable("workers", "no worker has read an overwriting upload", detail)
        return image

    async def _make_eager_variants(
        self, client: Client, image: Image, options: CloudUploadOptions
    ) -> tuple[EagerVariant, ...]:
        """Renders the upload's `eager` variants. With `eager_async`, it only describes them."""
        variants = [self._transformer.plan_variant(image, options.public_id, text) for text in options.eager]
        if not options.eager_async:
            variants = [await self._transformer.render_variant(client, variant) for variant in variants]
        return tuple(variants)


def _result_for_existing(image: Upload, options: CloudUploadOptions) -> Uploaded:
    """Describes the picture that keeps its public id. Raises InvalidParameter if the upload wants another window."""
    if options.window is not None and options.window != image.window:
        raise InvalidParameter(
            ACCESS_CONTROL, "wasn't set, because the public_id exists and overwrite is false. Set it with update"
        )
    return Uploaded(image=image, public_id=options.public_id, existing=True)


async def _wait_for_next_version(image: Upload) -> None:
    """Sleeps until the second of the image's version has passed, but for at most one second."""
    seconds_left = version_of(image) + _VERSION_SECONDS - time.time()
    await asyncio.sleep(min(seconds_left, _VERSION_SECONDS))


def _target_extension(kind: Format, options: CloudUploadOptions) -> str:
    """Returns the extension of the format to convert the file to, or an empty string to keep its format.

    With `allowed_formats`, a file is converted only if its own format isn't allowed.
    """
    own_names = {kind.label, *kind.traits.extensions}
    if not options.allowed_formats:
        return "" if options.format in own_names else options.format

    if own_names.intersection(options.allowed_formats):
        return ""
    if not options.format:
        raise BadRequest(f"Image file format {kind.traits.extensions[0]} not allowed")
    return options.format
