"""Imports what most gateways and workers need, for the process that forked.py forks them from."""

import gc
from importlib import import_module

from common.observability.propagators import propagate_w3c_alone

ADAPTERS = (
    "dev_issuer",
    "keycloak",
    "minio",
    "rabbitmq",
    "redis",
    "redis.rate_limiter",
    "sql.images.store",
    "sql.jobs.store",
)
LIBRARIES = ("alembic.command", "aiosqlite", "asyncpg", "httpcore")

gc.disable()
propagate_w3c_alone()  # as in the program, before the imports
for name in ("cli.main", "cli.embedded.one_process", *LIBRARIES, *(f"common.adapters.{each}" for each in ADAPTERS)):
    import_module(name)
gc.freeze()
gc.enable()
