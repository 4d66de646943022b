"""The sources in this program's settings.

See SourceList in common/ports/source_list.py.
"""

from collections.abc import Iterable

from common.domain.images.image import KeyedOriginal
from common.domain.sources.source import Source, SourcePath, path_of_copy


class ConfiguredSources:
    def __init__(self, sources: Iterable[Source]) -> None:
        self._sources = tuple(sources)

    def all(self) -> list[Source]:
        return list(self._sources)

    def owned_by(self, account: str) -> list[Source]:
        return [source for source in self._sources if source.owner == account]

    def covering(self, key: str) -> list[Source]:
        return [source for source in self._sources if key.startswith(source.key_prefix)]

    def path_of_copy(self, upload: KeyedOriginal) -> SourcePath | None:
        return path_of_copy(self._sources, upload)
