"""A folder in an S3 bucket as the source of an import. `export` opens its destination with this module too."""

import os
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath

from cli.messages import RequestFailed, WrongUsage
from cli.moving.importing.entry import BadFile, Entry, NoPicture
from cli.moving.importing.sources.downloads import SILENCE_SECONDS, check_size, write_chunks
from cli.moving.importing.sources.folder_source import DEFAULT_OPT_INS, LibraryFilter
from cli.moving.push.find_files import is_accepted, is_left_out, is_named_like_a_picture
from common.errors import BlobNotFound, Unavailable, WrongConfiguration
from common.formats.check_upload import recognize
from common.ports.blob_store import Blob, BlobStore, Bucket

# The S3 adapter's error messages name the service's MINIO_ settings. An import reads AWS's variables instead, so the
# names in those messages are translated.
_AWS_VARIABLES = {
    "MINIO_REGION": "AWS_REGION",
    "MINIO_ACCESS_KEY": "AWS_ACCESS_KEY_ID",
    "MINIO_SECRET_KEY": "AWS_SECRET_ACCESS_KEY",
}


@dataclass(frozen=True, slots=True)
class S3Folder:
    """The objects below a folder of a bucket. A file's key is its whole object key."""

    blobs: BlobStore
    bucket: str
    folder: str
    exclude: Sequence[str]
    max_bytes: int
    opt_ins: frozenset[str] = DEFAULT_OPT_INS

    @property
    def prefix(self) -> str:
        return f"{self.folder}/" if self.folder else ""

    async def download_export_file(self, name: str, scratch: Path) -> Path | None:
        """Downloads one of an export's own files, such as its manifest, into the folder `scratch`, if it exists.

        Raises RequestFailed.
        """
        try:
            await self.blobs.fetch(Bucket.RAW, self.prefix + name, scratch / name)
        except BlobNotFound:
            return None
        except (Unavailable, OSError, ValueError) as error:
            # Credentials that are limited to a prefix get a 403 for a missing object too. So the error only counts
            # if the bucket's listing shows that the object exists.
            async with aclosing(replace(self, exclude=()).entries()) as entries:
                async for entry in entries:
                    if entry.key == self.prefix + name:
                        raise RequestFailed(f"cannot read s3://{self.bucket}/{entry.key}: {error}") from None
            return None
        return scratch / name

    async def entries(self) -> AsyncGenerator[Entry]:
        libraries = LibraryFilter(self.prefix)
        try:
            async with aclosing(self.blobs.keys(Bucket.RAW, self.folder)) as keys:
                async for key in keys:
                    relative_path = PurePosixPath(key.removeprefix(self.folder).lstrip("/"))
                    if key.endswith("/") or is_left_out(relative_path, self.exclude, folder=self.folder):
                        continue
                    entry = libraries.apply(Entry(key, key, relative_path.name))
                    if entry:
                        yield entry
        except Unavailable as error:
            reason = error.reason
            for setting, variable in _AWS_VARIABLES.items():
                reason = reason.replace(setting, variable)
            raise RequestFailed(f"cannot list s3://{self.bucket}/{self.folder}: {reason}") from None

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        async with self._open(entry) as blob:
            head = await anext(blob.chunks, b"")
            kind = recognize(head)
            is_picture = is_accepted(kind, self.opt_ins) or is_named_like_a_picture(entry.filename, self.opt_ins)
            if not is_picture and not entry.is_exported:
                raise NoPicture(kind)
            check_size(blob.size_bytes, self.max_bytes)
            return await write_chunks(blob.chunks, scratch, self.max_bytes, head)

    async def fingerprint(self, entry: Entry) -> str:
        try:
            async with self._open(entry, part=range(1)) as blob:
                await anext(blob.chunks, b"")  # A response that is read leaves its connection open for the next.
                return f"{blob.etag} {blob.whole_bytes}" if blob.etag else ""
        except BadFile:
            return ""  # The object is empty, or `fetch` will report why it can't be read.

    @asynccontextmanager
    async def _open(self, entry: Entry, part: range | None = None) -> AsyncIterator[Blob]:
        try:
            async with self.blobs.open(Bucket.RAW, entry.address, part) as blob:
                yield blob
        except Unavailable as error:
            raise BadFile(error.reason) from None
        except (BlobNotFound, ValueError) as error:
            raise BadFile(str(error)) from None


@asynccontextmanager
async def open_bucket(
    location: str, exclude: Sequence[str], max_bytes: int, opt_ins: frozenset[str], addressing_style: str
) -> AsyncIterator[S3Folder]:
    """Opens `s3://BUCKET/PREFIX`. Raises WrongUsage.

    The endpoint and the credentials come from AWS's environment variables, because the service's settings describe the
    service's own store.
    """
    from common.adapters.minio import MinioBlobStore

    name, _, folder = location[len("s3://") :].partition("/")
    if not name:
        raise WrongUsage("name the bucket, as in s3://BUCKET/PREFIX")
    region = os.getenv("AWS_REGION") or os.getenv("AWS_DEFAULT_REGION") or "us-east-1"
    endpoint = os.getenv("AWS_ENDPOINT_URL_S3") or os.getenv("AWS_ENDPOINT_URL") or f"https://s3.{region}.amazonaws.com"
    ca_bundle = os.getenv("AWS_CA_BUNDLE")
    ca_file = Path(ca_bundle) if ca_bundle else None
    try:
        blobs = MinioBlobStore(
            endpoint,
            access_key=None,
            secret_key=None,
            region=region,
            timeout_seconds=2 * SILENCE_SECONDS,
            ca_file=ca_file,
            locations={Bucket.RAW: (name, "")},
            addressing_style=addressing_style,
        )
    except WrongConfiguration as error:
        raise WrongUsage(error.detail.replace("MINIO_ENDPOINT", "AWS_ENDPOINT_URL").replace("MINIO_", "AWS_")) from None
    except (OSError, ValueError) as error:
        raise WrongUsage(f"AWS_CA_BUNDLE: {error}") from None
    try:
        yield S3Folder(blobs, name, folder.rstrip("/"), exclude, max_bytes, opt_ins)
    finally:
        await blobs.close()
