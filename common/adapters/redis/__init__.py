"""The status cache, the notifications for waiting readers, the handover and the rate limiter, all in Redis.

The limiter is imported from its module, so that workers don't load its library.
"""

from common.adapters.redis.client import RedisClient
from common.adapters.redis.selections import RedisHandover
from common.adapters.redis.status_cache import RedisStatusCache, RedisStatusNotifier

__all__ = ["RedisClient", "RedisHandover", "RedisStatusCache", "RedisStatusNotifier"]
