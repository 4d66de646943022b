"""The port to the sources that the operator has set up."""

from typing import Protocol

from common.domain.images.image import KeyedOriginal
from common.domain.sources.source import Source, SourcePath


class SourceList(Protocol):
    """Finds sources, in the order of the settings. Waits for no service."""

    def all(self) -> list[Source]: ...

    def owned_by(self, account: str) -> list[Source]:
        """Returns the sources whose images belong to the account."""

    def covering(self, key: str) -> list[Source]:
        """Returns the sources whose key prefix the image key begins with."""

    def path_of_copy(self, upload: KeyedOriginal) -> SourcePath | None:
        """Returns the source and path of the file that a copy stands for, or None if no source has it."""
