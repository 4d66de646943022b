"""How a source's origin relates to this service's own storage.

That decides whose account reads it, and which files it must never show.
"""

import os
from collections.abc import Iterable
from pathlib import Path

from common.config.source_fields import SourceFields
from common.config.storage import StorageSettings

_KEYS = ("minio_access_key", "minio_secret_key", "s3_credentials")


def store_of(source: SourceFields, own: StorageSettings) -> StorageSettings:
    """Returns the endpoint, keys, region and addressing style for a source's bucket.

    The defaults are the object store's.
    """
    values = {
        name: getattr(own, name) for name in ("minio_endpoint", "minio_region", *_KEYS) if name in own.model_fields_set
    }
    if source.endpoint:
        # AWS doesn't know the keys of another store, and finds its own.
        is_other_kind = StorageSettings(minio_endpoint=source.endpoint).is_aws and not own.is_aws
        values = {name: values[name] for name in _KEYS if name in values and not is_other_kind}
        values["minio_endpoint"] = source.endpoint
    if source.access_key:
        values |= {
            "minio_access_key": source.access_key,
            "minio_secret_key": source.secret_key,
            "s3_credentials": "keys",
        }
    values["s3_addressing_style"] = source.addressing_style or own.s3_addressing_style
    return StorageSettings(**values | ({"minio_region": source.region} if source.region else {}))


def own_prefixes(source: SourceFields, own: StorageSettings) -> list[str]:
    """Returns the prefixes under which this service stores pictures in a source's bucket.

    A store has many addresses. So a bucket of the same name counts as another only with another endpoint and another
    account.
    """
    if not source.bucket:
        return []
    store = store_of(source, own)
    is_elsewhere = (
        store.minio_endpoint.rpartition("/")[2] != own.minio_endpoint.rpartition("/")[2]
        and store.minio_access_key != own.minio_access_key
        and not (store.is_aws and own.is_aws)
    )
    return [prefix for name, prefix in own.s3_locations.values() if name == source.bucket[0] and not is_elsewhere]


def own_folders(source: SourceFields, own: StorageSettings, data_dir: Path | None) -> list[Path]:
    """Returns the folders with this service's files.

    `data_dir`: the data folder of `serve` or `standalone`, in which a source may have a folder.
    """
    if not source.folder:
        return []
    folders = [own.storage_path] if own.files_are_on_this_disk else []
    return [*folders, data_dir] if data_dir and _real(data_dir) not in _real(source.folder).parents else folders


def private_folders(source: SourceFields, sources: Iterable[SourceFields]) -> list[Path]:
    """Returns the folders of the private sources that a public folder must not show, wherever links lead."""
    if not (source.public and source.folder):
        return []
    return [
        each.folder
        for each in sources
        if each.folder and not each.public and _real(each.folder) != _real(source.folder)
    ]


def has_only_own_files(source: SourceFields, own: StorageSettings, data_dir: Path | None) -> bool:
    if source.folder:
        return any(_real(source.folder).is_relative_to(_real(folder)) for folder in own_folders(source, own, data_dir))
    return source.bucket is not None and source.bucket[1].startswith(tuple(own_prefixes(source, own)))


def _real(path: Path) -> Path:
    """Unlike `resolve`, raises no error for a loop of links."""
    return Path(os.path.realpath(path))
