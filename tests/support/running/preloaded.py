"""Imports what most gateways and workers need, for the process that forked.py forks them from."""

import gc
from functools import cache
from importlib import import_module

from common.observability.propagators import propagate_w3c_alone

ADAPTERS = (
    "dev_issuer",
    "keycloak",
    "minio",
    "rabbitmq",
    "redis",
    "redis.rate_limiter",
    "sql.accounts.store",
    "sql.images.listing.catalog",
    "sql.images.store",
    "sql.jobs.reports",
    "sql.jobs.store",
    "sql.jobs.upkeep",
    "sql.sources.variants",
)
LIBRARIES = ("alembic.command", "aiosqlite", "asyncpg", "fastapi_offline", "httpcore", "pydantic.v1", "uvloop")

gc.disable()
propagate_w3c_alone()  # as in the program, before the imports
for name in ("cli.main", "cli.one_process.service", *LIBRARIES, *(f"common.adapters.{each}" for each in ADAPTERS)):
    import_module(name)
# Building the routes is over a third of a gateway's start, and they depend on no setting.
app = import_module("gateway.app")
app.ROUTERS = tuple(map(cache, app.ROUTERS))
for make in app.ROUTERS:
    make()
gc.freeze()
gc.enable()
