"""A Celery worker with this service's main job.

It has a row for each image, a quorum queue, confirmations and a status cache.
"""

import os
from functools import cache

from celery import Celery
from pictures import as_shown, render
from psycopg_pool import ConnectionPool
from redis import Redis

app = Celery("images", broker=os.environ["RABBITMQ_URL"])
app.conf.update(
    task_acks_late=True,
    task_ignore_result=True,
    task_default_queue_type="quorum",
    broker_transport_options={"confirm_publish": True},
    broker_connection_retry_on_startup=True,
)
redis = Redis.from_url(os.environ["REDIS_URL"])


@cache
def pool() -> ConnectionPool:
    """Opens the pool on first use, which is after Celery has forked."""
    return ConnectionPool(os.environ["POSTGRES_URL"], min_size=2, max_size=8, kwargs={"autocommit": True}, open=True)


def execute(statement: str, *values: object) -> tuple[str, ...] | None:
    """Commits the statement, and returns its first row."""
    with pool().connection() as connection:
        cursor = connection.execute(statement, values)
        return cursor.fetchone() if cursor.description else None


@app.task
def process(key: str, owner: str) -> None:
    execute("UPDATE pictures SET status = 'STARTED' WHERE id = %s", key)
    render(key, as_shown)
    execute("UPDATE pictures SET status = 'SUCCESS' WHERE id = %s", key)
    # Celery's own result backend uses this channel, so the same clients serve for both systems.
    redis.pipeline(transaction=False).set(f"{owner}:{key}", "SUCCESS", ex=60).publish(
        f"celery-task-meta-{key}", ""
    ).execute()
