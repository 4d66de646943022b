"""The files of sources' new copies, which a gateway has in memory while it stores or first renders them."""

import asyncio
from dataclasses import dataclass
from uuid import UUID
from weakref import WeakValueDictionary

MAX_FILES = 64
MAX_BYTES = 16 * 1024 * 1024


@dataclass
class NewFile:
    content: bytes
    storing: asyncio.Task[bool] | None = None


class NewFiles(WeakValueDictionary[UUID, NewFile]):
    """The files by their images' ids.

    A file counts against the bounds while anything refers to it, such as a render call.
    """

    def hold(self, image_id: UUID, content: bytes) -> NewFile | None:
        """Adds a file.

        Returns None if it would exceed the bounds.
        """
        if len(self) >= MAX_FILES or len(content) + sum(len(each.content) for each in self.values()) > MAX_BYTES:
            return None
        return self.setdefault(image_id, NewFile(content))


# The bounds are on the memory of a process. In a command, this stays empty.
NEW_FILES = NewFiles()
