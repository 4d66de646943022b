"""The status cache in Redis.

The key `image:ID` holds the image's version, a space, and the image as JSON.

Releases that run side by side agree on the key and the version, so each replaces the other's older entries. JSON in
another release's shape counts as a miss.
"""

from uuid import UUID

from pydantic import TypeAdapter, ValidationError

from common.adapters.redis.client import RedisClient
from common.adapters.redis.cluster_mode import KEYS_OF_TWO_SLOTS
from common.domain.image import Image
from common.ports.status_cache import CACHED_SECONDS

IMAGE = TypeAdapter(Image)
# Key: the entry. Arguments: the version, the image, how many milliseconds to keep it.
PUT = """
local known = redis.call('GET', KEYS[1])
if known and tonumber(string.match(known, '^%d+') or 0) > tonumber(ARGV[1]) then return end
redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[2], 'PX', ARGV[3])
"""


class RedisStatusCache:
    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._put = redis.register_script(PUT)

    async def get(self, image_id: UUID) -> Image | None:
        entry = await self._redis.get(f"image:{image_id}")
        if not isinstance(entry, bytes):
            return None
        try:
            return IMAGE.validate_json(entry.partition(b" ")[2])
        except ValidationError:
            # Another version of this program wrote it.
            return None

    async def version(self, image_id: UUID) -> int:
        begin = await self._redis.getrange(f"image:{image_id}", 0, 20)
        version = begin.partition(b" ")[0] if isinstance(begin, bytes) else b""
        return int(version) if version.isdigit() else 0

    async def put(self, image: Image) -> None:
        await self._put([f"image:{image.id}"], [image.version, IMAGE.dump_json(image), CACHED_SECONDS * 1000])

    async def check(self) -> None:
        # A replica, or a server whose memory is full, responds to a ping but can't store anything.
        await self._redis.set("image-processor:check", 1, px=1000)
        await self._redis.exists(*KEYS_OF_TWO_SLOTS)
