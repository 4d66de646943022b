"""Defines a Django storage that keeps its files in the image service.

The service calls a stored file an image, and finds it by a key: the option `key_prefix`, followed by the file's name.
A source is the part of the service that serves those images at URLs, resized as the URL's parameters say.

The service takes only pictures. A project may name an "other storage" for its remaining files. Both storages then share
one set of names, and each method asks the storage that has the file.

The opt-ins are the options `pdf`, `video` and `raw`. Each lets one more kind of file count as a picture.
"""

import copy
import os
import threading
from collections.abc import Mapping
from datetime import datetime
from functools import cached_property
from pathlib import PurePosixPath
from typing import IO, Any, BinaryIO, Self, Unpack, cast
from uuid import uuid4

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.files.base import ContentFile, File
from django.core.files.storage import Storage
from django.core.files.utils import validate_file_name
from django.utils import timezone

from image_processor_client.clients import Client
from image_processor_client.django.names import is_valid_segment, normalize_name
from image_processor_client.django.opt_ins import check_after_upload, check_before_upload
from image_processor_client.django.options import (
    SECRET_OPTIONS,
    Options,
    login_from,
    merge_with_settings,
    required_option,
)
from image_processor_client.django.other_files import OtherFiles
from image_processor_client.django.recognition import OPT_INS
from image_processor_client.django.unsigned import report_unsigned
from image_processor_client.errors import Refused
from image_processor_client.files import Picture, opened
from image_processor_client.links import Moment
from image_processor_client.resources import Image
from image_processor_client.sources import Parameter, SourceUrls

MAX_KEY_LENGTH = 512
# The default of `max_seconds` is short, because a visitor is waiting, and Gunicorn ends a request after 30 seconds.
DEFAULT_MAX_SECONDS = 10
# The cheapest steps that make a worker decode a picture.
TRIAL_PROCESSING = "frame:1|resize:64x64|format:png"
OTHER_STORAGE_HINT = 'To store files that are not pictures, set the option "other_storage" to a name in STORAGES.'
OTHER_FOLDERS_HINT = (
    'Its name, its first bytes or its field say that it is a picture. The option "other_folders" exempts folders.'
)
# If a key already holds the same bytes, the service returns the existing image as if the upload had made it. To tell
# the two cases apart, each upload puts a random value into this field of the metadata.
UPLOAD_NONCE_FIELD = "django_upload"
_CLIENTS_LOCK = threading.Lock()


class ImageProcessorStorage(Storage):
    """Keeps pictures in the service, and other files in `other_storage`.

    Threads may share it.

    Options that aren't given come from the setting IMAGE_PROCESSOR.
    All methods but `url` and `srcset` ask the service, and raise Refused and Unreachable as `Client` does.
    """

    def __init__(self, **options: Unpack[Options]) -> None:
        self._explicit_options = options
        self._options = merge_with_settings(options)
        prefix = self._options.get("key_prefix", "")
        # `media` becomes `media/`, but `media-` stays. The service treats a source's key prefix alike, so both agree.
        self._key_prefix = f"{prefix}/" if prefix[-1:].isalnum() else prefix
        self._clients_by_pid: dict[int, Client] = {}
        alias = self._options.get("other_storage", "")
        folders = self._options.get("other_folders", ())
        self._other_files = OtherFiles(alias, folders) if alias or folders else None
        self._saves_other_files = True
        self._opt_ins = {name for name in OPT_INS if self._options.get(name)}

    def deconstruct(self) -> tuple[str, tuple[()], dict[str, object]]:
        """Describes the storage for a migration. The secrets are left out, because migrations are committed."""
        cls = type(self)
        module = __package__ if cls is ImageProcessorStorage else cls.__module__
        options = {name: value for name, value in self._explicit_options.items() if name not in SECRET_OPTIONS}
        return f"{module}.{cls.__name__}", (), options

    @property
    def client(self) -> Client:
        """This process's client. A forked process gets its own, because it must not use its parent's connections."""
        pid = os.getpid()
        with _CLIENTS_LOCK:
            if pid not in self._clients_by_pid:
                max_seconds = self._options.get("max_seconds", DEFAULT_MAX_SECONDS)
                url = required_option(self._options, "url")
                self._clients_by_pid[pid] = Client(url, login_from(self._options), max_seconds=max_seconds)
            return self._clients_by_pid[pid]

    @cached_property
    def owner(self) -> str:
        """The account that the login belongs to.

        The source's setting `owner` must name this account, or the source won't find the pictures.
        """
        return self.client.account()

    @cached_property
    def pictures_only(self) -> Self:
        """A copy of this storage whose `save` never uses the other storage, so the service checks every file."""
        storage = copy.copy(self)
        storage._saves_other_files = False
        return storage

    def other_storage_of(self, name: str) -> Storage | None:
        """Returns the other storage if it has this file, or None if the file is to be looked up in the service."""
        if self._other_files and self._other_files.has(normalize_name(name)):
            return self._other_files.storage
        return None

    def url(
        self,
        name: str | None,
        *,
        expires_in: int | None = None,
        expires_at: Moment | None = None,
        **parameters: Parameter,
    ) -> str:
        """Returns the URL at which the source serves a picture. Makes no request to the service.

        The other arguments are those of `SourceUrls.url`.

        A file in the other storage gets that storage's URL, whatever the arguments are.

        If a parameter needs a signature and there is no `link_key`, this raises ImproperlyConfigured when DEBUG is on,
        and otherwise logs an error.
        """
        if other := self.other_storage_of(name or ""):
            return other.url(normalize_name(name or ""))
        self._check_signing(parameters)
        return self._urls.url(normalize_name(name or ""), expires_in=expires_in, expires_at=expires_at, **parameters)

    def srcset(
        self,
        name: str,
        widths: list[int],
        *,
        expires_in: int | None = None,
        expires_at: Moment | None = None,
        **parameters: Parameter,
    ) -> str:
        """Returns the `srcset` of an `<img>`, as `SourceUrls.srcset` does."""
        self._check_signing(parameters)
        return self._urls.srcset(
            normalize_name(name), widths, expires_in=expires_in, expires_at=expires_at, **parameters
        )

    def save(self, name: str | None, content: IO[Any], max_length: int | None = None) -> str:
        """Stores the original, and returns its name.

        Never replaces a file. Raises Refused if the service refuses it.
        """
        name = content.name if name is None else name
        with opened(_as_picture(content)) as (_, file):
            try:
                return self._save_in_either(name, file, max_length)
            except FileExistsError:
                # Somebody took the name after Django had chosen it. Django's second choice has a random part.
                return self._save_in_either(name, file, max_length)

    def _save_in_either(self, name: str, file: BinaryIO, max_length: int | None) -> str:
        """Saves a file in the service or in the other storage, and returns its name.

        No lock spans both storages. So after a file is saved in one storage, its name is looked up in the other.

        Raises FileExistsError if the name was taken meanwhile.
        """
        other_files = self._other_files if self._saves_other_files else None
        if other_files and other_files.takes(normalize_name(name), file, self._opt_ins):
            return self._save_in_other(other_files.storage, name, file, max_length)
        return self._save_in_service(name, file, max_length)

    def _save_in_service(self, name: str, file: BinaryIO, max_length: int | None) -> str:
        saved_name = super().save(name, file, max_length)
        if self.other_storage_of(saved_name):
            self._delete_image(saved_name)
            raise FileExistsError(saved_name)
        return saved_name

    def _save_in_other(self, other: Storage, name: str, file: BinaryIO, max_length: int | None) -> str:
        validate_file_name(name, allow_relative_path=True)
        free_name = normalize_name(self.get_available_name(name, max_length))
        # Django's file storage moves an upload's temporary file instead of copying it. A plain `File` hides that path,
        # so the content is still there if `save` has to try another name.
        saved_name = other.save(free_name, File(file, free_name), max_length)
        if self._find_image(saved_name):
            other.delete(saved_name)
            raise FileExistsError(saved_name)
        return saved_name

    def _save(self, name: str, content: File[bytes]) -> str:
        """Uploads a picture. Django's `save` calls this with a name that it has found to be free."""
        name = normalize_name(name)
        try:
            is_new = self._upload_if_new(name, cast(BinaryIO, content))
        except Refused as error:
            if error.slug in ("key-taken", "would-uncover"):
                raise FileExistsError(name) from error
            error.add_note(f"The file {name} was not saved.")
            if error.slug == "unsupported-media-type":
                error.add_note(OTHER_STORAGE_HINT if self._other_files is None else OTHER_FOLDERS_HINT)
            raise
        if not is_new:
            # Refuse the name: if two database rows shared one image, deleting either row's file would delete both.
            raise FileExistsError(name)
        return name

    def _upload_if_new(self, name: str, file: BinaryIO) -> bool:
        """Uploads a file, and returns False if the service already had the same bytes under this name."""
        check_before_upload(file, self._opt_ins)
        nonce = uuid4().hex
        image = self.client.upload(
            file,
            processing="none",
            key=self._key_prefix + name,
            filename=PurePosixPath(name).name,
            metadata={UPLOAD_NONCE_FIELD: nonce},
            private=False,  # A URL by path shows no private image.
        )
        is_new = bool(image["metadata"].get(UPLOAD_NONCE_FIELD) == nonce)
        # An image that was already there belongs to another row, so it must not be deleted.
        check_after_upload(self.client, image, self._opt_ins, delete_if_refused=is_new)
        return is_new

    def try_upload(self, content: IO[Any], *, decode: bool = False) -> Image:
        """Checks that the service accepts a file, and raises Refused if it doesn't.

        Only the service knows its limits, so this uploads the file and deletes it again.

        `decode`: also waits for a worker to read the pixels, and raises ProcessingFailed and NotFinished as
        `Client.wait` does.
        """
        with opened(_as_picture(content)) as (_, file):
            check_before_upload(file, self._opt_ins)
            try:
                image = self.client.upload(file, processing=TRIAL_PROCESSING if decode else "none")
                check_after_upload(self.client, image, self._opt_ins, delete_if_refused=True)
            except Refused as error:
                # The service has refused TRIAL_PROCESSING, not the file. `save` asks for no steps, so try that way.
                if decode and error.slug == "invalid-processing":
                    return self.try_upload(file)
                raise
        try:
            if decode:
                self.client.wait(image["id"], self._options.get("max_seconds") or DEFAULT_MAX_SECONDS)
        finally:
            self.client.delete(image["id"])
        return image

    def _open(self, name: str, mode: str = "rb") -> File[bytes]:
        if other := self.other_storage_of(name):
            return other.open(normalize_name(name), mode)
        is_writing = any(letter in mode for letter in "wax")
        if is_writing and (other := self._other_storage_for_new(name)):
            return other.open(normalize_name(name), mode)
        if mode not in ("r", "rb"):
            raise ValueError(
                f"A stored picture can only be read, not opened with the mode {mode!r}. Use save() to store one."
            )
        try:
            return ContentFile(self.client.download(self.image(name)["id"], original=True), name)
        except Refused as error:
            if error.slug == "not-found":
                raise FileNotFoundError(f"There is no picture with the name {name}.") from error
            if error.slug == "original-deleted":
                raise FileNotFoundError(f"The original of the picture {name} was deleted.") from error
            raise

    def _other_storage_for_new(self, name: str) -> Storage | None:
        """Returns the other storage if a file of this name belongs there, and no picture has the name."""
        if self._other_files and self._other_files.may_have(normalize_name(name)) and not self._find_image(name):
            return self._other_files.storage
        return None

    def image(self, name: str) -> Image:
        """Returns the service's image for a name.

        Raises FileNotFoundError.
        """
        image = self._find_image(name)
        if image is None:
            raise FileNotFoundError(f"There is no picture with the name {name}.")
        return image

    def exists(self, name: str) -> bool:
        return self.other_storage_of(name) is not None or self._find_image(name) is not None

    def is_name_available(self, name: str, max_length: int | None = None) -> bool:
        """Returns whether neither storage has the name, and no image in the trash had it."""
        if not super().is_name_available(name, max_length):
            return False
        # A database row may still refer to a trashed picture. Reusing its name would make that row show the new file.
        if self._find_image(name, trashed=True):
            return False
        # `exists` skips the other storage for a name such as `a.jpg`, but somebody may have saved one there directly.
        return self._other_files is None or not self._other_files.storage.exists(normalize_name(name))

    def delete(self, name: str) -> None:
        # After an import into the service, both storages may have the file.
        self._delete_image(name)
        if other := self.other_storage_of(name):
            other.delete(normalize_name(name))

    def _delete_image(self, name: str) -> None:
        if image := self._find_image(name):
            self.client.delete(image["id"])

    def size(self, name: str) -> int:
        if other := self.other_storage_of(name):
            return other.size(normalize_name(name))
        return self.image(name)["size_bytes"]

    def path(self, name: str) -> str:
        if other := self.other_storage_of(name):
            return other.path(normalize_name(name))
        return super().path(name)

    def get_accessed_time(self, name: str) -> datetime:
        if other := self.other_storage_of(name):
            return other.get_accessed_time(normalize_name(name))
        return super().get_accessed_time(name)

    def get_created_time(self, name: str) -> datetime:
        if other := self.other_storage_of(name):
            return other.get_created_time(normalize_name(name))
        created = datetime.fromisoformat(self.image(name)["created_at"])
        return created if settings.USE_TZ else timezone.make_naive(created, timezone.get_default_timezone())

    def get_modified_time(self, name: str) -> datetime:
        if other := self.other_storage_of(name):
            return other.get_modified_time(normalize_name(name))
        # An image's bytes never change.
        return self.get_created_time(name)

    def get_available_name(self, name: str, max_length: int | None = None) -> str:
        max_name_length = MAX_KEY_LENGTH - len(self._key_prefix)
        return super().get_available_name(name, min(max_length or max_name_length, max_name_length))

    def listdir(self, path: str) -> tuple[list[str], list[str]]:
        """Returns the names of the folders and of the files in a folder, from both storages.

        A missing folder is empty.
        """
        folders, files = self._list_images(normalize_name(path))
        other_folders, other_files = self._other_files.listdir(normalize_name(path)) if self._other_files else ([], [])
        return sorted({*folders, *other_folders}), sorted({*files, *other_files})

    def _list_images(self, folder: str) -> tuple[list[str], list[str]]:
        """Returns the subfolders and the files that the service has in a folder."""
        prefix = self._key_prefix + (f"{folder}/" if folder else "")
        if len(prefix) >= MAX_KEY_LENGTH:
            return [], []
        entries = self.client.folders(prefix, owner=self.owner, with_keys=True)
        names = [entry["key_prefix"].removeprefix(prefix) for entry in entries]
        folders = [name.removesuffix("/") for name in names if name.endswith("/")]
        files = [name for name in names if not name.endswith("/")]
        return list(filter(is_valid_segment, folders)), list(filter(is_valid_segment, files))

    def _find_image(self, name: str, *, trashed: bool | None = None) -> Image | None:
        """Returns the image with this name, or None. `trashed=True` searches the trash instead."""
        name = normalize_name(name)
        key = self._key_prefix + name
        # An empty key would match every image.
        if not name or len(key) > MAX_KEY_LENGTH:
            return None
        # Without the owner, an admin would find other accounts' images.
        return next(self.client.images(owner=self.owner, key=key, trashed=trashed), None)

    @cached_property
    def _urls(self) -> SourceUrls:
        try:
            return SourceUrls(
                required_option(self._options, "source_url"),
                self._options.get("link_key"),
                source=self._options.get("source"),
            )
        except ValueError as error:
            raise ImproperlyConfigured(f"Check the storage's source_url, link_key and source. {error}") from None

    def _check_signing(self, parameters: Mapping[str, Parameter]) -> None:
        """Reports parameters that need a signature, if the storage has no key to sign with."""
        if not self._options.get("link_key"):
            report_unsigned(parameters)


def _as_picture(content: IO[Any]) -> Picture:
    """Returns the content in a form that the client can upload.

    A text file is encoded, so that the service can say what is wrong with it.
    """
    if isinstance(content.read(0), str):
        return str(content.read()).encode()
    return cast(BinaryIO, content if isinstance(content, File) else File(content))
