"""The job queue on the streams of Redis or Valkey."""

from common.adapters.redis_streams.queue import RedisQueue

__all__ = ["RedisQueue"]
