"""The promises of BlobStore, over every adapter."""

import asyncio
import hashlib
import os
import tracemalloc
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from common.adapters.files.store import FileBlobStore
from common.adapters.minio import MinioBlobStore
from common.config.settings import Settings
from common.errors import BlobNotFound
from common.ports.blob_store import BlobStore, Bucket
from tests.support.polling import eventually
from tests.support.repeats import repeats
from tests.support.servers.seaweedfs import running_seaweedfs
from tests.support.worlds.fakes import FakeBlobStore

MIB = 1024 * 1024
# SeaweedFS locks a key for each write. Of ten writes to one key, the last can wait more than ten seconds.
TIMEOUT_SECONDS = 60.0


def minio(settings: Settings, endpoint: str, concurrency: int = 16, locations=None) -> MinioBlobStore:
    return MinioBlobStore(
        endpoint,
        settings.minio_access_key.get_secret_value(),
        settings.minio_secret_key.get_secret_value(),
        settings.minio_region,
        TIMEOUT_SECONDS,
        concurrency,
        locations=locations,
    )


@pytest.fixture(scope="module")
def seaweedfs(settings, tmp_path_factory):
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    with running_seaweedfs(tmp_path_factory.mktemp("seaweedfs"), *keys) as endpoint:
        yield endpoint


@pytest.fixture(params=["fake", "files", "minio", *repeats("seaweedfs")])
async def blobs(request: pytest.FixtureRequest, tmp_path: Path, settings: Settings) -> AsyncIterator[BlobStore]:
    if request.param == "fake":
        yield FakeBlobStore()
        return
    if request.param == "files":
        files = FileBlobStore(tmp_path / "blobs")
        await files.check()
        yield files
        return
    if request.param == "seaweedfs":
        one_bucket = {bucket: ("shared", f"shop/{bucket}/") for bucket in Bucket}
        store = minio(settings, request.getfixturevalue("seaweedfs"), locations=one_bucket)
    else:
        store = minio(settings, request.getfixturevalue("minio_endpoint"))
    await store.check()
    yield store
    await store.close()


@pytest.fixture
async def new_key(blobs: BlobStore) -> AsyncIterator[Callable[[], str]]:
    """Keys nobody else uses, whose objects are removed afterwards."""
    keys: list[str] = []

    def make() -> str:
        keys.append(f"contract-{uuid4()}/1")
        return keys[-1]

    yield make
    await asyncio.gather(*(blobs.delete(bucket, key) for bucket in Bucket for key in keys))


@pytest.fixture
def key(new_key: Callable[[], str]) -> str:
    return new_key()


@pytest.fixture
def file(tmp_path: Path) -> Callable[[bytes], Path]:
    def write(content: bytes) -> Path:
        path = tmp_path / f"source-{uuid4()}"
        path.write_bytes(content)
        return path

    return write


async def fetched(blobs: BlobStore, key: str, tmp_path: Path, bucket: Bucket = Bucket.RAW) -> bytes:
    target = tmp_path / f"target-{uuid4()}"
    assert await blobs.fetch(bucket, key, target) == hashlib.sha256(target.read_bytes()).hexdigest()
    return target.read_bytes()


async def streamed(blobs: BlobStore, key: str, part: range | None = None) -> bytes:
    async with blobs.open(Bucket.RAW, key, part) as blob:
        chunks = [chunk async for chunk in blob.chunks]
    assert all(0 < len(chunk) <= 64 * 1024 for chunk in chunks)
    content = b"".join(chunks)
    assert blob.size_bytes == len(content)
    if part:
        assert blob.whole_bytes == (await blobs.head(Bucket.RAW, key, 1)).size_bytes
    return content


async def is_there(blobs: BlobStore, key: str) -> bool:
    try:
        async with blobs.open(Bucket.RAW, key):
            return True
    except BlobNotFound:
        return False


@pytest.mark.parametrize("size", [0, 1, 64 * 1024, 64 * 1024 + 1, 10 * MIB], ids=str)
async def test_what_was_put_is_fetched_and_streamed(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path, size: int
) -> None:
    content = (bytes(range(256)) * (size // 256 + 1))[:size]

    await blobs.put(Bucket.RAW, key, file(content), "image/png")

    assert await fetched(blobs, key, tmp_path) == content
    assert await streamed(blobs, key) == content


@pytest.mark.parametrize(
    "part",
    [range(1), range(5, 6), range(65_530, 65_545), range(100, 200_000), range(262_143, 262_144), range(262_144)],
    ids=lambda part: f"{part.start}-{part.stop}",
)
async def test_a_part_is_those_bytes_and_no_others(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], part: range
) -> None:
    content = bytes(range(256)) * 1024
    await blobs.put(Bucket.RAW, key, file(content), "image/png")

    assert await streamed(blobs, key, part) == content[part.start : part.stop]


@pytest.mark.parametrize("size", [0, 1, 500_000], ids=str)
async def test_bytes_are_put_and_read_up_to_a_limit(blobs: BlobStore, key: str, size: int) -> None:
    content = (bytes(range(256)) * (size // 256 + 1))[:size]

    await blobs.put(Bucket.RAW, key, content, "image/png")

    for max_bytes in (0, size // 2, size, size + 1):
        assert await blobs.read(Bucket.RAW, key, max_bytes) == content[:max_bytes]


async def test_a_part_of_what_is_not_there_is_not_found(blobs: BlobStore, key: str) -> None:
    with pytest.raises(BlobNotFound):
        await streamed(blobs, key, range(3, 5))


async def test_a_second_put_replaces_the_first(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    await blobs.put(Bucket.RAW, key, file(b"the first, which is longer"), "image/png")
    await blobs.put(Bucket.RAW, key, file(b"the second"), "image/jpeg")

    assert await fetched(blobs, key, tmp_path) == b"the second"


async def test_fetching_replaces_what_the_target_held(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path]
) -> None:
    target = file(b"something longer that was here before")
    await blobs.put(Bucket.RAW, key, file(b"short"), "image/png")

    await blobs.fetch(Bucket.RAW, key, target)

    assert target.read_bytes() == b"short"


async def test_buckets_are_apart(blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path) -> None:
    await blobs.put(Bucket.RAW, key, file(b"raw"), "image/png")
    await blobs.put(Bucket.PROCESSED, key, file(b"processed"), "image/png")
    await blobs.delete(Bucket.RAW, key)

    assert not await is_there(blobs, key)
    assert await fetched(blobs, key, tmp_path, Bucket.PROCESSED) == b"processed"


async def test_a_missing_blob_is_not_found(blobs: BlobStore, key: str, tmp_path: Path) -> None:
    with pytest.raises(BlobNotFound):
        await blobs.read(Bucket.RAW, key, 100)
    with pytest.raises(BlobNotFound):
        await blobs.fetch(Bucket.RAW, key, tmp_path / "target")
    with pytest.raises(BlobNotFound):
        async with blobs.open(Bucket.RAW, key):
            pytest.fail("opened what is not there")


async def test_deleting_is_for_good_and_may_be_repeated(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path]
) -> None:
    await blobs.put(Bucket.RAW, key, file(b"content"), "image/png")

    await blobs.delete(Bucket.RAW, key)
    await blobs.delete(Bucket.RAW, key)

    assert not await is_there(blobs, key)


async def test_deleting_one_object_leaves_its_neighbour(
    blobs: BlobStore, key: str, new_key: Callable[[], str], file: Callable[[bytes], Path]
) -> None:
    neighbour = new_key()
    await blobs.put(Bucket.RAW, key, file(b"one"), "image/png")
    await blobs.put(Bucket.RAW, neighbour, file(b"two"), "image/png")

    await blobs.delete(Bucket.RAW, key)

    assert await is_there(blobs, neighbour)


async def test_fifty_at_once_do_not_mix(
    blobs: BlobStore, new_key: Callable[[], str], file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    async def there_and_back(number: int) -> None:
        key = new_key()
        content = bytes([number]) * 200_000
        await blobs.put(Bucket.RAW, key, file(content), "image/png")
        assert await streamed(blobs, key) == content
        assert await fetched(blobs, key, tmp_path) == content
        await blobs.delete(Bucket.RAW, key)
        assert not await is_there(blobs, key)

    await asyncio.gather(*(there_and_back(number) for number in range(50)))


async def test_readers_see_one_whole_version_while_it_is_replaced(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    versions = [bytes([number]) * 300_000 for number in range(10)]
    await blobs.put(Bucket.RAW, key, file(versions[0]), "image/png")

    async def read() -> None:
        assert await streamed(blobs, key) in versions
        assert await fetched(blobs, key, tmp_path) in versions

    await asyncio.gather(
        *(blobs.put(Bucket.RAW, key, file(version), "image/png") for version in versions), *(read() for _ in range(20))
    )


async def test_streaming_and_fetching_hold_little_in_memory(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    await blobs.put(Bucket.RAW, key, file(bytes(10 * MIB)), "image/png")
    tracemalloc.start()
    try:
        async with blobs.open(Bucket.RAW, key) as blob:
            async for _ in blob.chunks:
                pass
        await blobs.fetch(Bucket.RAW, key, tmp_path / "target")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak < 2 * MIB


async def test_a_reader_that_leaves_keeps_the_store_usable(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    await blobs.put(Bucket.RAW, key, file(bytes(10 * MIB)), "image/png")

    for _ in range(40):
        async with blobs.open(Bucket.RAW, key) as blob:
            await anext(blob.chunks)
    for _ in range(10):
        with pytest.raises(ZeroDivisionError):
            async with blobs.open(Bucket.RAW, key) as blob:
                raise ZeroDivisionError

    await blobs.put(Bucket.RAW, key, file(b"content"), "image/png")
    assert await fetched(blobs, key, tmp_path) == b"content"


async def test_a_reader_that_stalls_within_one_read_does_not_hold_up_a_deletion(blobs, key):
    content = bytes(range(256)) * (64 * 1024)  # more than sockets hold
    await blobs.put(Bucket.RAW, key, content, "image/png")

    async with blobs.open(Bucket.RAW, key, read_bytes=len(content)) as blob:
        first = await anext(blob.chunks)
        await blobs.delete(Bucket.RAW, key)

        assert b"".join([first, *[chunk async for chunk in blob.chunks]]) == content


async def keys_of(blobs: BlobStore, bucket: Bucket, beginning: str) -> list[str]:
    """Others' objects may be in the same store."""
    return [key async for key in blobs.keys(bucket) if key.startswith(beginning)]


async def test_the_keys_of_one_folder_can_be_listed(
    blobs: BlobStore, new_key: Callable[[], str], file: Callable[[bytes], Path]
) -> None:
    folder = new_key().removesuffix("/1")
    inside = [f"{folder}/1", f"{folder}/2"]
    outside = f"{folder}0/1"
    await asyncio.gather(
        *(blobs.put(Bucket.PROCESSED, key, file(b"content"), "image/png") for key in [*inside, outside])
    )
    try:
        found = [key async for key in blobs.keys(Bucket.PROCESSED, folder)]
    finally:
        await asyncio.gather(*(blobs.delete(Bucket.PROCESSED, key) for key in [*inside, outside]))

    assert found == inside
    assert [key async for key in blobs.keys(Bucket.PROCESSED, folder)] == []


async def test_keys_come_in_the_order_of_their_bytes(
    blobs: BlobStore, new_key: Callable[[], str], file: Callable[[bytes], Path], request
) -> None:
    if request.node.callspec.params["blobs"] == "seaweedfs":
        # The service's folders all have the same length, so their order is right, as the next test shows.
        request.applymarker(
            pytest.mark.xfail(reason="SeaweedFS lists 9/1 before 9-", raises=AssertionError, strict=True)
        )
    beginning = new_key().removesuffix("1")
    # given keys that a file system, or an alphabet, would have in another order
    endings = [
        "1",
        "10",
        "2",
        "9/1",
        "9/10",
        "9/2",
        "9/3/x",
        "9-",
        "9.",
        "90",
        "9/3/y",
        "A",
        "a",
        "aa/b",
        "~",
        "é",
        "a b",
        "a+b",
        "a%2Fb",
    ]
    source = file(b"content")
    await asyncio.gather(*(blobs.put(Bucket.RAW, beginning + ending, source, "image/png") for ending in endings))
    await blobs.put(Bucket.PROCESSED, f"{beginning}of another bucket", source, "image/png")
    try:
        found = await keys_of(blobs, Bucket.RAW, beginning)
    finally:
        await asyncio.gather(*(blobs.delete(Bucket.RAW, beginning + ending) for ending in endings))
        await blobs.delete(Bucket.PROCESSED, f"{beginning}of another bucket")

    assert found == sorted((beginning + ending for ending in endings), key=str.encode)
    assert await keys_of(blobs, Bucket.RAW, beginning) == []


@pytest.mark.slow
async def test_keys_are_all_of_more_than_a_store_tells_at_a_time(
    blobs: BlobStore, new_key: Callable[[], str], file: Callable[[bytes], Path]
) -> None:
    beginning = new_key().removesuffix("1")
    source = file(b"content")
    expected = [f"{beginning}{number:04}/{number % 3}" for number in range(1_200)]
    # A store refuses calls that have waited for too long, so they come a few at a time.
    batches = [expected[start : start + 50] for start in range(0, len(expected), 50)]
    for batch in batches:
        await asyncio.gather(*(blobs.put(Bucket.PROCESSED, key, source, "image/png") for key in batch))
    try:
        assert await keys_of(blobs, Bucket.PROCESSED, beginning) == expected
    finally:
        for batch in batches:
            await asyncio.gather(*(blobs.delete(Bucket.PROCESSED, key) for key in batch))


async def test_keys_that_come_and_go_meanwhile_hide_no_other(
    blobs: BlobStore, new_key: Callable[[], str], file: Callable[[bytes], Path]
) -> None:
    beginning = new_key().removesuffix("1")
    source = file(b"content")
    expected = [f"{beginning}{number:03}/1" for number in range(60)]
    going = [f"{beginning}{number:03}/2" for number in range(0, 60, 3)] + [
        f"{beginning}{number:03}x/1" for number in range(60)
    ]
    await asyncio.gather(*(blobs.put(Bucket.RAW, key, source, "image/png") for key in expected + going))
    try:
        found: list[str] = []
        async for key in blobs.keys(Bucket.RAW):
            if not found and key.startswith(beginning):
                await asyncio.gather(*(blobs.delete(Bucket.RAW, key) for key in going))
                await blobs.put(Bucket.RAW, f"{beginning}new", source, "image/png")
            if key.startswith(beginning):
                found.append(key)
    finally:
        await asyncio.gather(*(blobs.delete(Bucket.RAW, key) for key in [*expected, *going, f"{beginning}new"]))

    assert set(expected) <= set(found) <= {*expected, *going, f"{beginning}new"}
    assert found == sorted(set(found))


async def test_a_walk_through_the_keys_that_is_broken_off_leaves_the_store_usable(
    blobs: BlobStore, key: str, file: Callable[[bytes], Path], tmp_path: Path
) -> None:
    await blobs.put(Bucket.RAW, key, file(b"content"), "image/png")
    for _ in range(40):
        async with aclosing(blobs.keys(Bucket.RAW)) as keys:
            await anext(keys)
    assert await fetched(blobs, key, tmp_path) == b"content"


@pytest.mark.parametrize("content", [b"", b"content"])
async def test_an_unsynced_object_is_readable_and_can_be_synced(blobs, key, content):
    with pytest.raises(BlobNotFound):
        await blobs.sync(Bucket.RAW, key)

    await blobs.put(Bucket.RAW, key, content, "image/png", durable=False)
    assert await streamed(blobs, key) == content

    await blobs.sync(Bucket.RAW, key)
    assert await streamed(blobs, key) == content


async def test_it_says_that_it_can_work(blobs: BlobStore) -> None:
    await blobs.check()
    await blobs.check()


async def test_a_copy_outlasts_its_source(blobs, new_key, tmp_path):
    source = new_key()
    copy = new_key()
    file = tmp_path / "file"
    file.write_bytes(b"content")
    await blobs.put(Bucket.RAW, source, file, "application/octet-stream")

    await blobs.copy(Bucket.RAW, source, copy, "image/jpeg")
    await blobs.delete(Bucket.RAW, source)

    await blobs.fetch(Bucket.RAW, copy, tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == b"content"
    with pytest.raises(BlobNotFound):
        await blobs.copy(Bucket.RAW, source, new_key(), "image/jpeg")


async def test_a_head_has_the_first_bytes_and_the_whole_size(blobs, key, file):
    with pytest.raises(BlobNotFound):
        await blobs.head(Bucket.RAW, key, 7)
    for content in (b"content" + bytes(MIB), b"short"):
        await blobs.put(Bucket.RAW, key, file(content), "image/jpeg")
        assert await blobs.head(Bucket.RAW, key, 7) == (content[:7], len(content), None)


@pytest.mark.slow
async def test_a_real_bucket_lets_the_pages_of_each_installation_upload(settings, seaweedfs):
    for prefix, origin in (("a/", "https://old.example"), ("b/", "https://b.example"), ("a/", "https://a.example")):
        store = minio(settings, seaweedfs, locations={Bucket.RAW: ("shared", prefix)})
        await store.allow_uploads_from(Bucket.RAW, [origin])
        await store.close()

    async def allowed():
        asked = {"Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-amz-checksum-sha256"}
        origins = [f"https://{name}.example" for name in ("a", "b", "old")]
        responses = [
            await http.options(f"http://{seaweedfs}/shared/a/1", headers=asked | {"Origin": each}) for each in origins
        ]
        exposed = responses[0].headers.get("Access-Control-Expose-Headers")
        return [response.headers.get("Access-Control-Allow-Origin") for response in responses] == [
            *origins[:2],
            None,
        ] and exposed == "ETag"

    async with httpx.AsyncClient(trust_env=False) as http:
        await eventually(allowed, "the rules to apply", 10)


async def test_an_object_keeps_its_owners_hash(blobs, new_key):
    stored, copied, plain = new_key(), new_key(), new_key()
    await blobs.put(Bucket.RAW, stored, b"picture", "image/png", owner_hash="2bd806c97f0e")
    await blobs.copy(Bucket.RAW, stored, copied, "image/png", owner_hash="81b637d8fcd2")
    await blobs.put(Bucket.RAW, plain, b"picture", "image/png")

    hashes = [await blobs.owner_hash(Bucket.RAW, key) for key in (stored, copied, plain)]

    if isinstance(blobs, FileBlobStore) and not hasattr(os, "getxattr"):
        assert hashes == ["", "", ""]
    else:
        assert hashes == ["2bd806c97f0e", "81b637d8fcd2", ""]
    with pytest.raises(BlobNotFound):
        await blobs.owner_hash(Bucket.RAW, new_key())
