"""Finds, lists, changes and destroys a cloud's pictures.

A *cloud* is Cloudinary's name for an account. Here it is a view of one source. A *public id* is a picture's name in its
cloud, and the image's *key* in the database is that name behind the source's key prefix: with the prefix `shop/`, the
public id `shoes/red` has the key `shop/shoes/red`. Nothing here reaches an image outside the prefix.

A *picture* is the image that has a public id now. Its *versions* are the images that had this public id before they
were overwritten.
"""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Principal
from common.domain.images.access_control import ACCESS_CONTROL
from common.domain.images.change import Change
from common.domain.images.image import Image, Upload
from common.domain.images.key_state import Superseded
from common.domain.images.label_checks import checked_key, checked_tags
from common.domain.images.list_filter import ListFilter
from common.domain.images.window import Window
from common.domain.processings.processing import Processing
from common.domain.sources.cloudinary import Cloud, version_of
from common.domain.sources.source import Source, SourcePath
from common.errors import (
    BadRequest,
    ImageNotFound,
    InvalidParameter,
    KeyTaken,
    OnHold,
    PreconditionFailed,
    Unavailable,
    WouldUncover,
)
from common.formats import Format
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.overlap import overlap
from gateway.cloudinary.access_control import read_window
from gateway.cloudinary.fields import MAX_PUBLIC_ID_LENGTH, Fields, build_public_id, without_dot_folder
from gateway.cloudinary.signatures import check_login, check_signature
from gateway.cloudinary.upload_options import SIGNED_NAMES
from gateway.dialects.cloudinary import delivery_path
from gateway.dialects.protections import all_protections
from gateway.http.list_names import json_list
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image
from gateway.images.list_images import list_images
from gateway.rate_limit import check_rate
from gateway.sources.show_picture import SourcePictures

DEFAULT_RESULTS = 10
MAX_RESULTS = 500
MAX_PUBLIC_IDS = 100
VERSIONS_AT_ONCE = 100
# How often a change is tried if other requests keep changing the same picture.
MAX_CHANGE_ATTEMPTS = 5
# One request works on this many pictures in parallel. A payer may make more changes at once than that, so its
# other requests don't have to wait.
PICTURES_AT_ONCE = 4

# The fields that the signature of each action covers.
_SIGNED_IN_BOTH = ("timestamp", "type", "invalidate", "notification_url", "batch_id")
_SIGNED_IN_DESTROY = (*_SIGNED_IN_BOTH, "public_id")
_SIGNED_IN_RENAME = (*_SIGNED_IN_BOTH, "from_public_id", "to_public_id", "to_type", "overwrite", "context", "metadata")
# `explicit` and `update` only set `access_control`, and refuse every other change.
_TAKEN_WITH_WINDOW = frozenset((*_SIGNED_IN_BOTH, "public_id", ACCESS_CONTROL, "api_key", "signature"))


class PicturePage(NamedTuple):
    """One page of a list of pictures. The next page begins after the image `last`, which is None on the last page."""

    pictures: Sequence[Upload]
    last: UUID | None


class CloudPictures:
    """The pictures of one cloud."""

    def __init__(
        self,
        ports: Ports,
        limits: WorkLimits,
        source_pictures: SourcePictures,
        source: Source,
        cloud: Cloud,
        *,
        presets_only: bool,
    ) -> None:
        self._ports = ports
        self._limits = limits
        self._payer = Payer(source.owner)
        self._source_pictures = source_pictures
        self._presets_only = presets_only
        self.source = source
        self.cloud = cloud
        self.principal = Principal(subject=source.owner, source_name=source.name)

    # ---- Public ids and URLs

    def public_id(self, image: Upload) -> str:
        return (image.key or "").removeprefix(self.source.key_prefix)

    def new_key(self, public_id: str, field: str) -> str:
        """Returns the image key for a picture that gets this public id. Raises InvalidParameter, naming `field`."""
        key = self._key_of(public_id)
        if key is None:
            raise InvalidParameter(field, "is too long, or lies in a folder that belongs to another source")
        return key

    def url_path(self, image: Upload, public_id: str, transformation: str = "", extension: str = "") -> str:
        """Returns the path of a URL that shows the picture, from the cloud's name on."""
        extension = extension or _default_extension(Format(image.content_type))
        is_signed = self._should_sign(transformation)
        return delivery_path(self.cloud, public_id, version_of(image), extension, transformation, is_signed=is_signed)

    def _key_of(self, public_id: str) -> str | None:
        """Returns the image key of a public id, or None if no picture of this cloud can have that id."""
        public_id = without_dot_folder(public_id)
        if not public_id or public_id.startswith(self.cloud.foreign_paths):
            return None
        try:
            return checked_key(self.source.key_prefix + public_id)
        except InvalidParameter:
            return None

    def _should_sign(self, transformation: str) -> bool:
        """Whether a URL with this transformation gets a signature."""
        if not self.source.public:
            return True
        # A signed URL is exempt from some of a source's protections, such as its watermark. Applications publish the
        # URLs that this API returns, so those of a protected source stay unsigned.
        if any(protections.has_stamps or protections.steps for protections in all_protections(self.source)):
            return False
        # Without a signature, a transformation might exceed the limits, and PRESETS_ONLY would refuse even a plain URL.
        return bool(transformation) or self._presets_only

    # ---- Admitting requests

    async def log_in(self, api_key: str, api_secret: str) -> None:
        """Admits a request with basic authentication. Raises Unauthorized and RateLimited."""
        check_login(self.cloud, api_key, api_secret)
        await check_rate(self._ports, self._limits, self._payer)

    async def _admit_signed(self, fields: Fields, signed_names: Collection[str], required: Sequence[str]) -> None:
        """Admits a request with a signature, and checks that it has the required fields."""
        check_signature(self.cloud, fields, signed_names)
        await check_rate(self._ports, self._limits, self._payer)

        fields.refuse_private_types()
        fields.refuse_native_window()
        if ACCESS_CONTROL not in signed_names:
            fields.refuse_if_set((ACCESS_CONTROL,), "Send it with an upload, explicit or update")
        for name in required:
            if not fields.text(name):
                raise BadRequest(f"Missing required parameter - {name}")

    # ---- Finding and listing

    async def find(self, public_id: str) -> Upload | None:
        """Returns the picture with this public id, or None.

        A *copy*, which another source has fetched from its origin, may have a matching key but isn't this cloud's.
        """
        key = self._key_of(public_id)
        if key is None:
            return None

        with self._limits.paid_by(self._payer):
            image = await self._ports.keys.by_key(self.source.owner, key)
        if image is None or image.is_copy:
            return None
        return image

    async def get(self, public_id: str) -> Upload:
        """Returns the picture with this public id. Raises ImageNotFound."""
        picture = await self.find(public_id)
        if picture is None:
            raise _not_found(public_id)
        return picture

    async def list_page(self, fields: Fields, tag: str | None, after: UUID | None) -> PicturePage:
        """Lists pictures by `public_ids`, or else by `prefix` and tag, the newest first. Raises InvalidParameter."""
        fields.refuse_if_set(("start_at",), "List by prefix or by tag")
        if fields.sent_values("public_ids"):
            public_ids = await self._read_public_ids(fields)
            found = await overlap(self.find, public_ids, PICTURES_AT_ONCE)
            return PicturePage([picture for picture in found if picture], last=None)

        limit = _read_max_results(fields)
        list_filter = ListFilter(
            key_prefix=checked_key(self.source.key_prefix + without_dot_folder(fields.text("prefix")), "prefix"),
            tags=checked_tags([] if tag is None else [tag], "tag"),
            oldest_first=fields.text("direction").lower() in ("asc", "1"),
        )
        with self._limits.paid_by(self._payer):
            page = await list_images(self._ports, self.principal, list_filter, after=after, limit=limit)
        return PicturePage([image for image in page.items if self._is_own_picture(image)], page.last)

    def _is_own_picture(self, image: Upload) -> bool:
        """Whether an image below the key prefix belongs to this cloud, and not to another source."""
        return not image.is_copy and self._key_of(self.public_id(image)) is not None

    async def _read_public_ids(self, fields: Fields) -> list[str]:
        """Returns the ids in the field `public_ids`, each once.

        Go's SDK joins the ids with commas. An id may contain a comma too, so `a,b` is refused if a picture has exactly
        that id: guessing wrong could delete the pictures `a` and `b`.
        """
        text = fields.text("public_ids")
        may_be_joined = not fields.was_sent_as_list("public_ids") and ("," in text or json_list(text) is not None)
        if may_be_joined and await self.find(text):
            raise InvalidParameter(
                "public_ids", "is one picture's id, and also several with commas. Send a list, or use destroy"
            )

        sent_ids = fields.split_list("public_ids") if may_be_joined else fields.sent_values("public_ids")
        public_ids = list(dict.fromkeys(sent_ids))
        if not 1 <= len(public_ids) <= MAX_PUBLIC_IDS:
            raise InvalidParameter("public_ids", f"must name 1 to {MAX_PUBLIC_IDS} pictures")
        return public_ids

    # ---- Deleting

    async def destroy(self, fields: Fields) -> bool:
        """Deletes the picture that a signed request names, and returns whether it existed."""
        await self._admit_signed(fields, _SIGNED_IN_DESTROY, required=["public_id"])
        return await self.delete(fields.text("public_id"))

    async def delete_many(self, fields: Fields) -> dict[str, bool]:
        """Deletes each of `public_ids`, and returns for each whether it existed.

        Raises InvalidParameter. Raises OnHold once it has deleted all that no hold keeps.
        """
        fields.refuse_if_set(("keep_original", "transformations", "prefix", "all"), "Name whole pictures in public_ids")
        public_ids = await self._read_public_ids(fields)
        held_ids = []

        async def delete_unless_held(public_id: str) -> bool:
            try:
                return await self.delete(public_id)
            except OnHold:
                held_ids.append(public_id)
                return True

        existed = await overlap(delete_unless_held, public_ids, PICTURES_AT_ONCE)
        if held_ids:
            raise OnHold(
                f"A hold keeps {len(held_ids)} of these pictures, or earlier versions of them: "
                f"{', '.join(sorted(held_ids))}. The rest was deleted. Ask an admin to end the holds."
            )
        return dict(zip(public_ids, existed, strict=True))

    async def delete(self, public_id: str) -> bool:
        """Deletes a picture and all its versions, also those in the trash. Returns whether there were any.

        If an error interrupts it, calling it again deletes the remaining versions.

        Raises OnHold. A held picture stays as it is. If only earlier versions are held, it deletes the rest first.
        """
        key = self._key_of(public_id)
        if key is None:
            return False

        existed = False
        has_held = False
        while True:
            # Trash the picture first. A trashed picture can't be renamed, so no concurrent request can move it or its
            # versions to another public id while they are being deleted.
            if await self._change_picture(public_id, Change(trashed=True), refuses_held=True):
                self.drop_from_cache(public_id)

            async with self._limits.searches.slot(self._payer):
                versions = await self._ports.keys.versions(
                    self.source.owner, key, VERSIONS_AT_ONCE, trashed=True, with_held=not has_held
                )
            if not versions:
                break

            existed = True
            for version in versions:
                if version.hold or not await self._try_delete_version(version.id):
                    has_held = True

        if has_held:
            raise OnHold(
                f"A version of {public_id} is on hold, and stays in the trash. The other versions were deleted. "
                "Ask an admin to end the hold."
            )
        return existed

    async def _try_delete_version(self, image_id: UUID) -> bool:
        """Returns False if the version is on hold."""
        try:
            with suppress(ImageNotFound):
                async with self._limits.changes.slot(self._payer):
                    await delete_image(self._ports, self.principal, image_id)
        except OnHold:
            return False
        return True

    # ---- Windows

    async def explicit(self, fields: Fields) -> Upload:
        """Sets the `access_control` of the picture that a signed request names."""
        # The SDKs sign the fields of an upload. An upload's own signature is useless here, as those fields are refused.
        await self._admit_signed(fields, SIGNED_NAMES, required=["public_id"])
        return await self._set_window_of(fields.text("public_id"), _read_only_window(fields))

    async def update(self, public_id: str, fields: Fields) -> Upload:
        """Sets a picture's `access_control`. Call `log_in` first."""
        fields.refuse_private_types()
        return await self._set_window_of(public_id, _read_only_window(fields))

    async def set_window(self, image: Image, window: Window) -> Image:
        """Gives an image of this cloud exactly this window."""
        changed = await change_image(self._ports, self._limits, self.principal, image, Change(labels=window._asdict()))
        self.drop_from_cache(self.public_id(changed))
        return changed

    async def _set_window_of(self, public_id: str, window: Window) -> Upload:
        changed = await self._change_picture(public_id, Change(labels=window._asdict()))
        if changed is None:
            raise _not_found(public_id)
        self.drop_from_cache(public_id)
        return changed

    # ---- Renaming and overwriting

    async def rename(self, fields: Fields) -> Upload:
        """Gives a picture another public id, as a signed request says.

        With `overwrite`, a picture that has the new id goes into the trash.
        """
        await self._admit_signed(fields, _SIGNED_IN_RENAME, required=["from_public_id", "to_public_id"])
        old_id = fields.text("from_public_id")
        new_id = build_public_id("to_public_id", fields.text("to_public_id"))
        key = self.new_key(new_id, "to_public_id")
        overwrites = fields.boolean("overwrite")
        overwritten = await self.find(new_id) if overwrites else None

        try:
            moved = await self._change_picture(old_id, Change(key=key, sets_key=True, overwrites=overwrites))
        except KeyTaken as error:
            # For the same file, the refusal is a plain KeyTaken. An overwrite has no other reason for it.
            if overwritten or isinstance(error, WouldUncover):
                raise uncovering_refusal(new_id) from None
            raise BadRequest(f"to_public_id {new_id} already exists. Choose another, or send overwrite=true.") from None
        finally:
            self.drop_from_cache(old_id, new_id)

        if moved is None:
            raise _not_found(old_id)
        if overwritten:
            await self.trash_versions(key, oldest_id=overwritten.id, newest_id=overwritten.id)
        return moved

    async def trash_versions(self, key: str, oldest_id: UUID, newest_id: UUID) -> None:
        """Trashes the overwritten versions of a key whose ids lie from `oldest_id` to `newest_id`.

        Image ids sort by time, so the range selects the versions that one overwrite has displaced.

        An outage is only logged: the new picture is in place already, and these images remain as earlier versions.
        """
        try:
            with self._limits.paid_by(self._payer):
                versions = await self._ports.keys.versions(self.source.owner, key, VERSIONS_AT_ONCE, trashed=False)
            for version in versions:
                if version.key_state == Superseded(key) and oldest_id <= version.id <= newest_id:
                    await self._trash_version(version.id)
        except Unavailable as error:
            log.warning(
                "earlier version not trashed", image_id=str(oldest_id), service=error.service, reason=error.reason
            )

    def drop_from_cache(self, *public_ids: str) -> None:
        """Drops these pictures from this gateway's memory, so that it shows a change at once.

        The other gateways learn of the change by a notification.
        """
        paths = [SourcePath(self.source, without_dot_folder(public_id)) for public_id in public_ids]
        self._source_pictures.forget(paths, ())

    async def _trash_version(self, image_id: UUID) -> None:
        with suppress(ImageNotFound):
            image = await self._read_image(image_id)
            if image is not None:
                await change_image(self._ports, self._limits, self.principal, image, Change(trashed=True))

    async def _change_picture(self, public_id: str, change: Change, *, refuses_held: bool = False) -> Image | None:
        """Changes the image that has the public id, and returns it. Returns None if no image has that id.

        Another request may rename the image between the lookup and the change. So the change is conditional on the
        image's row being unchanged, and otherwise starts again with the lookup.

        With `refuses_held`, it raises OnHold for an image on hold.
        """
        for _ in range(MAX_CHANGE_ATTEMPTS):
            picture = await self.find(public_id)
            if picture is None:
                return None

            with suppress(PreconditionFailed, ImageNotFound):
                image = await self._read_image(picture.id)
                if image and image.key == picture.key:
                    if refuses_held and image.hold:
                        raise OnHold(f"{public_id} is on hold, so it wasn't deleted. Ask an admin to end the hold.")
                    conditional_change = replace(change, versions=frozenset({image.version}))
                    return await change_image(self._ports, self._limits, self.principal, image, conditional_change)

        raise Unavailable("database", "a picture keeps changing", "The picture keeps changing. Try again.")

    async def _read_image(self, image_id: UUID) -> Image | None:
        with self._limits.paid_by(self._payer):
            return await self._ports.images.get(image_id)


def uncovering_refusal(public_id: str) -> BadRequest:
    """Returns the error for an overwrite that would show what the picture hides. This API has no way to insist."""
    return BadRequest(
        f"The picture {public_id} hides something that the new one would show, so it wasn't overwritten. "
        "To replace it anyway, destroy it first."
    )


def _default_extension(kind: Format) -> str:
    """Returns the extension in a picture's URL. The URL of a PDF shows its first page, so it has a picture's format."""
    if kind.traits.is_measured:
        kind = Processing().output_format(kind)
    return kind.traits.extensions[0]


def _read_only_window(fields: Fields) -> Window:
    """Reads `access_control` from a request that may ask for no other change. Raises InvalidParameter, BadRequest."""
    advice = "On this server, explicit and update only set access_control"
    if others := sorted(fields.names - _TAKEN_WITH_WINDOW):
        raise InvalidParameter(others[0][:100], f"isn't supported. {advice}")
    window = read_window(fields)
    if window is None:
        raise BadRequest(f"Missing required parameter - {ACCESS_CONTROL}. {advice}.")
    return window


def _read_max_results(fields: Fields) -> int:
    """Returns the size of a page. A number above MAX_RESULTS is lowered to that."""
    text = fields.text("max_results")
    if not text:
        return DEFAULT_RESULTS
    if not re.fullmatch("[0-9]{1,9}", text) or int(text) == 0:
        raise InvalidParameter("max_results", f"must be a number from 1 to {MAX_RESULTS}")
    return min(int(text), MAX_RESULTS)


def _not_found(public_id: str) -> ImageNotFound:
    return ImageNotFound(f"Resource not found - {public_id[:MAX_PUBLIC_ID_LENGTH]}")
