"""The status cache in Redis.

An entry expires after CACHED_SECONDS, and an older version of an image never replaces a newer one.

The key `image:ID` holds the image's version, a space, and the image as JSON. Releases that run side by side agree on
the key and the version, so each replaces the other's older entries. JSON in another release's shape counts as a miss.
The image's `key_state` is stored as the six fields that every release since 2.0 reads, and `private` as
stored_privacy.py says.
"""

from datetime import datetime
from uuid import UUID

from pydantic import BaseModel, TypeAdapter
from pydantic_core import from_json, to_json

from common.adapters.redis.client import RedisClient
from common.adapters.redis.cluster_mode import KEYS_OF_TWO_SLOTS
from common.adapters.redis.notifier import CHANNEL
from common.domain.images.image import Image
from common.domain.images.key_state import key_fields, key_state_of
from common.domain.images.stored_privacy import privacy_fields, privacy_labels
from common.ports.status_cache import CACHED_SECONDS, DELETED_VERSION

IMAGE = TypeAdapter(Image)
# A 64-bit version has at most 20 digits, so an entry's bytes up to this index hold it and the space.
_LAST_VERSION_INDEX = 20
# Stores an entry unless Redis has a newer version. As a script, it compares and writes in one atomic step.
# KEYS: the entry's key. ARGV: the version, the image's JSON, the milliseconds until it expires, and perhaps a
# channel and a message for it.
PUT = """
local known = redis.call('GET', KEYS[1])
if not known or tonumber(string.match(known, '^%d+') or 0) <= tonumber(ARGV[1]) then
    redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[2], 'PX', ARGV[3])
end
if ARGV[4] then redis.call('PUBLISH', ARGV[4], ARGV[5]) end
"""


class _KeyFields(BaseModel):
    key: str | None
    wanted_key: str | None
    former_key: str | None
    trashed_at: datetime | None
    trashed_key: str | None
    trashed_with: UUID | None


class _PrivacyFields(BaseModel):
    private: bool | None
    public_from: datetime | None
    start_if_public: datetime | None


class RedisStatusCache:
    """Implements the port `StatusCache`. Every call raises Unavailable if Redis fails."""

    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._put = redis.register_script(PUT)

    async def get(self, image_id: UUID) -> Image | None:
        entry = await self._redis.get(_key_of(image_id))
        if not isinstance(entry, bytes):
            return None

        _version, _, image_json = entry.partition(b" ")
        try:
            return _from_json(image_json)
        except ValueError:
            # The image is deleted, or another release wrote the entry.
            return None

    async def version(self, image_id: UUID) -> int:
        """Returns the cached version, or 0. Reads only the start of the entry."""
        start = await self._redis.getrange(_key_of(image_id), 0, _LAST_VERSION_INDEX)
        if not isinstance(start, bytes):
            return 0

        version, _, _ = start.partition(b" ")
        return int(version) if version.isdigit() else 0

    async def put(self, image: Image) -> None:
        await self._put(keys=[_key_of(image.id)], args=[image.version, _to_json(image), CACHED_SECONDS * 1000])

    async def put_and_notify(self, image: Image) -> None:
        entry = image.version, _to_json(image), CACHED_SECONDS * 1000
        await self._put(keys=[_key_of(image.id)], args=[*entry, CHANNEL, str(image.id)])

    async def put_deleted(self, image_id: UUID) -> None:
        await self._put(keys=[_key_of(image_id)], args=[DELETED_VERSION, "", CACHED_SECONDS * 1000])

    async def check(self) -> None:
        """Checks that Redis can store entries, and doesn't run in cluster mode."""
        # A replica, or a server whose memory is full, responds to a ping but can't store anything.
        await self._redis.set("image-processor:check", 1, px=1000)
        # A cluster refuses a command with these two keys, because they hash differently.
        await self._redis.exists(*KEYS_OF_TWO_SLOTS)


def _to_json(image: Image) -> bytes:
    fields = IMAGE.dump_python(image, exclude={"key_state", "omitted_pages"})
    return to_json(fields | key_fields(image.key_state) | privacy_fields(image))


def _from_json(image_json: bytes) -> Image:
    fields = from_json(image_json)
    fields["key_state"] = key_state_of(vars(_KeyFields.model_validate(fields)))
    fields |= privacy_labels(vars(_PrivacyFields.model_validate(fields)))
    return IMAGE.validate_python(fields)


def _key_of(image_id: UUID) -> str:
    return f"image:{image_id}"
