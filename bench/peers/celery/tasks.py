"""A plain Celery worker, set up as its documentation advises.

Late acknowledgement, because a task may be done twice (docs: "Should I use retry or acks_late?"); with it a prefetch of
one a process, because tasks are long ("Prefetch limits"). The result is kept, because the client asks for its state.
All else is default.
"""

import os

from celery import Celery
from pictures import render

app = Celery("images", broker=os.environ["RABBITMQ_URL"], backend=os.environ["REDIS_URL"])
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1, broker_connection_retry_on_startup=True)


@app.task
def process(key: str) -> str:
    render(key)
    return key
