"""The status cache, the notifications for waiting readers, the handover and the rate limiter, all in Redis."""

from common.adapters.redis.cache import RedisStatusCache
from common.adapters.redis.client import RedisClient
from common.adapters.redis.handover import RedisHandover
from common.adapters.redis.limiter import RedisRateLimiter
from common.adapters.redis.notifier import RedisStatusNotifier

__all__ = ["RedisClient", "RedisHandover", "RedisRateLimiter", "RedisStatusCache", "RedisStatusNotifier"]
