"""The status cache, the notifications for waiting readers, the selection store and the rate limiter, all in Redis.

The limiter is imported from its module, so that workers don't load its library.
"""

from common.runtime.optional_imports import hiding

# redis-py would import this for its own metrics, which stay off.
with hiding("opentelemetry.sdk.metrics"):
    from common.adapters.redis.client import RedisClient
from common.adapters.redis.notifier import RedisStatusNotifier
from common.adapters.redis.selections import RedisSelectionStore
from common.adapters.redis.status_cache import RedisStatusCache

__all__ = ["RedisClient", "RedisSelectionStore", "RedisStatusCache", "RedisStatusNotifier"]
