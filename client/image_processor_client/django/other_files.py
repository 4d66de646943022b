"""The second storage, for the files that the service doesn't take."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import PurePosixPath
from typing import BinaryIO

from django.core.exceptions import ImproperlyConfigured
from django.core.files.storage import InvalidStorageError, Storage, storages

from image_processor_client.django.recognition import begins_as_picture, has_picture_extension, option_for_name


class OtherFiles:
    """The storage that takes the files that aren't pictures.

    `alias`: its name in STORAGES.

    `folders`: where it takes pictures too. All names are in their canonical form.
    """

    def __init__(self, alias: str, folders: Sequence[str]) -> None:
        if not isinstance(alias, str) or not alias or isinstance(folders, str):
            raise ImproperlyConfigured(
                '"other_storage" must be a name in STORAGES. "other_folders" needs it, and is a list.'
            )
        self._alias = alias
        self._folders = [folder.strip("/") for folder in folders]

    @property
    def storage(self) -> Storage:
        try:
            storage = storages[self._alias]
        except InvalidStorageError as error:
            raise ImproperlyConfigured(f'Check the option "other_storage". {error}') from error
        if hasattr(storage, "try_upload"):
            raise ImproperlyConfigured(
                f'"other_storage" must take any file, but "{self._alias}" is an ImageProcessorStorage.'
            )
        return storage

    def takes(self, name: str, file: BinaryIO, opt_ins: Collection[str]) -> bool:
        """Whether a new file belongs in the other storage.

        `opt_ins`: those of `pdf`, `video` and `raw` that are on.
        """
        has_extension = has_picture_extension(name) or option_for_name(name) in opt_ins
        return self._is_in_folders(name) or not (has_extension or begins_as_picture(file))

    def may_have(self, name: str) -> bool:
        """Decides by the name alone, so that the URL of a picture needs no request."""
        return bool(name) and (self._is_in_folders(name) or not has_picture_extension(name))

    def has(self, name: str) -> bool:
        return self.may_have(name) and self.storage.exists(name)

    def listdir(self, folder: str) -> tuple[list[str], list[str]]:
        with suppress(FileNotFoundError, NotADirectoryError):
            folders, files = self.storage.listdir(folder)
            return folders, [file for file in files if self.may_have(str(PurePosixPath(folder, file)))]
        return [], []

    def _is_in_folders(self, name: str) -> bool:
        return any(PurePosixPath(name).parent.is_relative_to(folder) for folder in self._folders)
