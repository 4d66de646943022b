"""Objects in MinIO, or any store that speaks S3.

The SDK blocks, so its calls run in a limited number of threads. The time limit is for silence: half of it for a free thread, and
half for the store to connect, to answer, and to send each piece. A transfer that makes progress may take longer. Nothing is tried
twice here, because only the callers know whether that makes sense.

Memory stays small whatever the size of an object. `put` creates its bucket if there is none; an account that may not create buckets
can use existing ones. If a bucket is missing, a read raises Unavailable instead of BlobNotFound: this is probably the wrong store,
and the object isn't lost.
"""

import asyncio
import base64
import hashlib
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from http import HTTPStatus
from itertools import islice
from pathlib import Path
from typing import TypeVar
from xml.etree.ElementTree import ParseError

from minio import Minio
from minio.error import MinioException, S3Error
from urllib3 import BaseHTTPResponse, PoolManager, Timeout
from urllib3.exceptions import HTTPError

from common.adapters.threads import THREADS, ObjectReader, run_to_end
from common.errors import BlobNotFound, Unavailable, WrongConfiguration
from common.ports.blob_store import LINK_SECONDS, Bucket
from common.runtime.tls import trusting

T = TypeVar("T")

# How much of a file is read and sent at a time.
SENT_BYTES = 256 * 1024
# How many keys the store lists in one answer.
LISTED = 1000
NO_OBJECT = "NoSuchKey"
NO_BUCKET = "NoSuchBucket"
MADE_MEANWHILE = ("BucketAlreadyOwnedByYou", "BucketAlreadyExists")
# What the SDK raises if the store doesn't answer, or if the answer isn't S3.
FAILURES = (MinioException, HTTPError, OSError, ParseError, UnicodeDecodeError)


class MinioBlobStore(ObjectReader):
    def __init__(
        self,
        endpoint: str,
        access_key: str,
        secret_key: str,
        region: str,
        timeout_seconds: float,
        concurrency: int = THREADS,
        public_endpoint: str | None = None,
        ca_file: Path | None = None,
    ) -> None:
        """`endpoint`: HOST:PORT, or with http:// or https:// before it. `public_endpoint`: the same as clients reach it, for links.
        `concurrency`: how many calls run at the same time. `ca_file`: see common/runtime/tls.py. Raises WrongConfiguration."""
        self._patience = timeout_seconds / 2
        self._free = asyncio.Semaphore(concurrency)
        self._threads = ThreadPoolExecutor(concurrency, thread_name_prefix="object-store")
        # Keeps one connection for each thread. Open streams may need more, which are closed after use.
        self._http = PoolManager(
            maxsize=concurrency,
            timeout=Timeout(total=self._patience),
            retries=False,
            blocksize=SENT_BYTES,
            ssl_context=trusting(ca_file) if endpoint.startswith("https://") else None,
        )

        def client(variable: str, url: str) -> Minio:
            scheme, _, address = url.rpartition("://")
            try:
                return Minio(address, access_key, secret_key, secure=scheme == "https", region=region, http_client=self._http)
            except ValueError as error:
                raise WrongConfiguration(variable, str(error)) from None

        self._client = client("MINIO_ENDPOINT", endpoint)
        # Only signs links. With a region, it makes no requests.
        self._public = client("MINIO_PUBLIC_ENDPOINT", public_endpoint) if public_endpoint else None

    async def close(self) -> None:
        await asyncio.to_thread(self._threads.shutdown)
        self._http.clear()

    async def put(self, bucket: Bucket, key: str, source: Path, content_type: str) -> None:
        def send() -> None:
            # The SDK's own put would hold the object in memory. This sends it in one request, so no unfinished parts are left
            # behind. The store checks the digest before it keeps anything.
            url = self._client.presigned_put_object(bucket, key, timedelta(seconds=LINK_SECONDS))
            with source.open("rb") as file:
                headers = {
                    "Content-Length": str(source.stat().st_size),
                    "Content-MD5": base64.b64encode(hashlib.file_digest(file, "md5").digest()).decode(),
                    "Content-Type": content_type,
                }
                file.seek(0)
                answer = self._http.request("PUT", url, body=file, headers=headers)
            if answer.status != HTTPStatus.OK:
                raise S3Error.fromxml(answer)

        def send_and_make_bucket() -> None:
            try:
                send()
            except S3Error as error:
                if error.code != NO_BUCKET:
                    raise
                self._make(bucket)
                send()

        await self._call(send_and_make_bucket)

    async def delete(self, bucket: Bucket, key: str) -> None:
        def remove() -> None:
            try:
                self._client.remove_object(bucket, key)
            except S3Error as error:
                if error.code not in (NO_OBJECT, NO_BUCKET):
                    raise

        await self._call(remove)

    async def keys(self, bucket: Bucket, folder: str = "") -> AsyncGenerator[str, None]:
        # Asks the store for more whenever a page is used up.
        objects = self._client.list_objects(bucket, folder and f"{folder}/", recursive=True)

        def page() -> list[str]:
            try:
                return [str(found.object_name) for found in islice(objects, LISTED)]
            except ValueError as error:
                raise HTTPError(f"an answer that is no list of objects: {error}") from error

        while batch := await self._call(page):
            for key in batch:
                yield key

    def link(self, bucket: Bucket, key: str, content_type: str, disposition: str) -> str | None:
        if self._public is None:
            return None
        answer: dict[str, str | list[str] | tuple[str]] = {
            "response-content-type": content_type,
            "response-content-disposition": disposition,
        }
        return self._public.presigned_get_object(bucket, key, timedelta(seconds=LINK_SECONDS), answer)

    async def check(self) -> None:
        def look() -> None:
            for bucket in Bucket:
                if not self._client.bucket_exists(bucket):
                    self._make(bucket)

        await self._call(look)

    def _make(self, bucket: Bucket) -> None:
        try:
            self._client.make_bucket(bucket)
        except S3Error as error:
            if error.code not in MADE_MEANWHILE:
                raise

    def _opened(self, bucket: Bucket, key: str, part: range | None) -> tuple[BaseHTTPResponse, int]:
        offset, length = (part.start, len(part)) if part else (0, 0)
        response = self._client.get_object(bucket, key, offset, length)
        # Without a length, the end couldn't be told from a broken connection.
        size = response.length_remaining
        if size is None or (part and size != length):
            response.close()
            raise HTTPError(f"an answer of {size} bytes, where {length or 'a known number'} were asked for")
        return response, size

    async def _call(self, call: Callable[[], T]) -> T:
        """Runs the call in a thread, and translates the SDK's errors."""
        try:
            async with asyncio.timeout(self._patience):
                await self._free.acquire()
        except TimeoutError:
            raise Unavailable("object store", f"no thread was free in {self._patience} s") from None
        try:
            return await run_to_end(self._threads, call)
        except FAILURES as error:
            if isinstance(error, S3Error) and error.code == NO_OBJECT:
                raise BlobNotFound("The object store has no such object.") from None
            reason = f"{error.code}: {error.message}" if isinstance(error, S3Error) else f"{type(error).__name__}: {error}"
            raise Unavailable("object store", reason[:500]) from error
        finally:
            self._free.release()
