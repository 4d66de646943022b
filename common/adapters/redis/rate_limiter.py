"""Callers' request rates, counted in Redis by the library `limits`, so that all gateways count together.

It uses the library's sliding window counter: a window begins with a caller's first request, and admits as many as the
limit says. In the next window, the requests of the one before count in proportion to how much of it the last
`window_seconds` still cover. A caller who sends everything at the end of a window can therefore get almost twice the
limit into a span that bridges two windows. A log of each request would be exact, and would cost an entry for each
request. Refused requests are not counted.
"""

from limits.aio.storage import RedisStorage

from common.adapters.rate_limiter import WindowRateLimiter
from common.adapters.redis.client import RedisClient


class RedisRateLimiter(WindowRateLimiter):
    def __init__(self, redis: RedisClient, count: int, window_seconds: int) -> None:
        # The library insists on an address, but doesn't use it when it is given a connection pool.
        self._storage = RedisStorage(
            "async+redis://",
            implementation="redispy",
            # documented, and missing in the library's types
            connection_pool=redis.connection_pool,  # type: ignore[arg-type]
        )
        # The library would make a client of its own, without our time limit, pause and shared round trips.
        self._storage.bridge.storage = redis  # type: ignore[attr-defined]  # there, and missing in the library's types
        self._storage.bridge.register_scripts()
        super().__init__(count, window_seconds, self._storage)
