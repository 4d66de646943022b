"""The selection store in Redis.

The key `image:handover:KEY` holds the bytes.

It uses only keys and commands that the programs' account has. Each key expires, so a full Redis may evict it.
"""

from common.adapters.memory import SelectionBudget
from common.adapters.redis.client import RedisClient
from common.errors import Unavailable
from common.ports.selection_store import MAX_SELECTION_BYTES

PREFIX = "image:handover:"


class RedisSelectionStore:
    """Give it a client of its own: megabytes would delay other commands, and a timeout would pause them all."""

    def __init__(self, redis: RedisClient, max_bytes: int = MAX_SELECTION_BYTES) -> None:
        self._redis = redis
        self._budget = SelectionBudget(max_bytes)

    async def put(self, key: str, content: bytes, seconds: float) -> bool:
        if not content or not self._budget.reserve(key, len(content), seconds):
            return False
        try:
            await self._redis.set(PREFIX + key, content, px=int(seconds * 1000))
        except Unavailable:
            # The budget stays reserved, because Redis may have got the bytes.
            return False
        return True

    async def read(self, key: str) -> bytes | None:
        content = await self._redis.get(PREFIX + key)
        return content if content and isinstance(content, bytes) else None
