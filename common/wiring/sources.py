"""Opens each source's origin and budget when it is first used."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AsyncExitStack

from common.config.origin_access import own_folders, own_prefixes, private_folders, store_of
from common.config.settings import Settings
from common.domain.sources.cloudinary import budget_name
from common.domain.sources.source import Source
from common.ports.origin import Origin
from common.ports.work_limits import RateLimiter


class _OpenedOnUse[T](Mapping[str, T]):
    """Opens each value when it is first read.

    So a command that reads none imports nothing for them.
    """

    def __init__(self, names: Iterable[str], open_one: Callable[[str], T]) -> None:
        self._values: dict[str, T | None] = dict.fromkeys(names)
        self._open_one = open_one

    def __getitem__(self, name: str) -> T:
        if (value := self._values[name]) is None:
            value = self._values[name] = self._open_one(name)
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


def open_budgets(sources: Iterable[Source], limiter: Callable[[int, int], RateLimiter]) -> Mapping[str, RateLimiter]:
    per_minute = {}
    for source in sources:
        if source.public:
            per_minute[source.name] = source.new_per_minute
        for preset in source.cloud.presets.values() if source.cloud else ():
            per_minute[budget_name(source.name, preset)] = preset.uploads_per_minute
    return _OpenedOnUse(per_minute, lambda name: limiter(per_minute[name], 60))


def open_origins(settings: Settings, sources: Iterable[Source], stack: AsyncExitStack) -> Mapping[str, Origin]:
    with_origin = {source.name: source for source in sources if source.origin}
    return _OpenedOnUse(with_origin, lambda name: _origin(settings, with_origin[name], stack))


def _origin(settings: Settings, served: Source, stack: AsyncExitStack) -> Origin:
    source = settings.sources[served.name]
    limit = settings.import_seconds
    ca_file = settings.tls_ca_file
    origin: FolderOrigin | S3Origin | WebOrigin
    if source.folder:
        from common.adapters.origins.folder import FolderOrigin

        folders = own_folders(source, settings, settings.one_process_dir) + private_folders(
            source, settings.sources.values()
        )
        origin = FolderOrigin(source.folder, limit, folders, source.dot_folders)
    elif source.bucket:
        from common.adapters.origins.s3 import S3Origin

        store = store_of(source, settings)
        excluded = own_prefixes(source, settings)
        keys = store.minio_access_key.get_secret_value(), store.minio_secret_key.get_secret_value()
        account = keys if store.uses_minio_keys else None
        origin = S3Origin(
            store.minio_endpoint,
            account,
            store.s3_region,
            source.bucket,
            limit,
            ca_file,
            excluded,
            missing=source.missing,
            addressing_style=store.s3_addressing_style,
            is_own_store=settings.uses_s3 and store.minio_endpoint == settings.minio_endpoint,
        )
    else:
        from common.adapters.origins.web import WebOrigin

        origin = WebOrigin(
            source.address or "",
            limit,
            source.login,
            settings.import_hosts,
            ca_file,
            missing=source.missing,
            is_private_path=served.is_private_path,
        )
    stack.push_async_callback(origin.close)
    return origin
