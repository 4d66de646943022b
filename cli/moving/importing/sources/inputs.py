"""Opens the source of an import: a folder, a bucket, or a list of URLs.

Each is an `ImportSource`, which lists its files as entries and fetches them. A folder or bucket that `export` has
written is wrapped in `Exported`, which takes the entries from the export's manifest.
"""

import os
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import httpx

from cli.messages import WrongUsage
from cli.moving.importing.entry import ImportSource
from cli.moving.importing.exports.manifest import MANIFEST, PENDING, UNFINISHED, Exported, FilesInBucket, FilesInFolder
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.sources.folder_source import DEFAULT_OPT_INS, LocalFolder
from cli.moving.push.find_files import format_of
from common.config.settings import Settings
from common.runtime.connections import DIRECT, trusting_also

if TYPE_CHECKING:
    from cli.moving.importing.sources.bucket_source import S3Folder


@asynccontextmanager
async def open_source(
    settings: Settings,
    location: str,
    exclude: Sequence[str],
    options: ListOptions,
    opt_ins: frozenset[str] = DEFAULT_OPT_INS,
) -> AsyncIterator[ImportSource]:
    """Opens the folder, bucket or list at `location`. Raises WrongUsage.

    `opt_ins`: the options, such as `pdf`, that let further formats of a folder or a bucket be imported.
    """
    is_bucket = location.lower().startswith("s3://")
    is_list = not is_bucket and not _is_folder(location)
    has_list_options = options.url_columns or options.key_column or options.cloudinary
    if has_list_options and not is_list:
        raise WrongUsage("--cloudinary, --url-column and --key-column are for a list, not for a folder or a bucket")

    # This limits downloads. A local file needs no limit here, because the service refuses a large upload at its start.
    max_bytes = max(settings.max_file_bytes, settings.max_upload_bytes)
    # The code for buckets and lists imports all ports, which the import of a folder doesn't need.
    if is_bucket:
        from cli.moving.importing.sources.bucket_source import open_bucket

        async with open_bucket(location, exclude, max_bytes, opt_ins, settings.s3_addressing_style) as bucket:
            with TemporaryDirectory() as scratch:
                yield await _export_or_bucket(bucket, Path(scratch))
    elif is_list:
        from cli.moving.importing.sources.downloads import SILENCE_SECONDS
        from cli.moving.importing.sources.url_source import UrlList

        async with httpx.AsyncClient(
            timeout=SILENCE_SECONDS,
            mounts=DIRECT,
            verify=trusting_also(settings.tls_ca_file),
            headers={"User-Agent": "image-processor", "Accept-Encoding": "identity"},
        ) as http:
            yield UrlList(Path(location), options, http, exclude, max_bytes)
    else:
        yield _export_or_folder(Path(location), exclude, opt_ins)


async def _export_or_bucket(bucket: S3Folder, scratch: Path) -> ImportSource:
    """Returns the export in the bucket if there is one, and otherwise the plain bucket.

    An export's manifest and its other bookkeeping files are downloaded to `scratch`.
    """
    if not await bucket.download_export_file(MANIFEST, scratch):
        return bucket
    for name in (UNFINISHED, PENDING):
        await bucket.download_export_file(name, scratch)
    return Exported(scratch / MANIFEST, FilesInBucket(bucket, bucket.prefix), bucket.exclude)


def _export_or_folder(path: Path, exclude: Sequence[str], opt_ins: frozenset[str]) -> ImportSource:
    """Returns the export in the folder if there is one, and otherwise the plain folder."""
    if os.path.lexists(path / MANIFEST) or os.path.lexists(path / UNFINISHED):
        return Exported(path / MANIFEST, FilesInFolder(path.resolve()), exclude)
    return LocalFolder(path, exclude, opt_ins)


def _is_folder(location: str) -> bool:
    """Returns True for a folder, and False for a file that may be a list. Raises WrongUsage for anything else."""
    path = Path(location)
    try:
        if location and path.is_dir():
            return True
        if path.is_file() and format_of(path) is None:
            return False
    except OSError as error:
        raise WrongUsage(f"cannot read {location}: {error.strerror}") from None
    raise WrongUsage(f"{location!r} is not a folder, a file with a list of URLs, or s3://BUCKET/PREFIX")
