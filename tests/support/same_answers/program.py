"""The service's program, with a worker that takes one step for each order on the port ORDERS_PORT.

It runs on the code that PYTHONPATH names. So it imports nothing of the tests, and uses only what both versions have.
With SAME_POSTGRES_URL, its stores are on that database. All else stays in one process, so that orders keep control.
"""

import asyncio
import math
import os
from contextlib import AsyncExitStack
from functools import partial
from importlib import import_module
from pathlib import Path

POOL_SIZE = 5


class OrderedWorker:
    """Stands in for the loops that receive messages and dispatch jobs. Each order returns how many jobs it holds."""

    def __init__(self, create_app, dispatch_due):
        self._create_app = create_app
        self._dispatch_due = dispatch_due
        self._holding = AsyncExitStack()
        self._claims = []

    def keep_app(self, *arguments, **options):
        self._app = self._create_app(*arguments, **options)
        return self._app

    async def keep_dispatch(self, *arguments):
        self._dispatch = partial(self._dispatch_due, *arguments)

    async def consume(self, _source, runner, outage, _fitness, stop, **_):
        self._runner = runner
        outage.expect_messages_in(math.inf)
        async with await asyncio.start_server(self._obey, "127.0.0.1", int(os.environ["ORDERS_PORT"])):
            await stop.wait()

    async def _obey(self, reader, writer):
        orders = {
            b"claim\n": self._claim,
            b"finish\n": self._finish,
            b"dispatch\n": self._dispatch,
            b"flush\n": self._app.state.gateway.sources.flush,
        }
        try:
            async for order in reader:
                await orders[order]()
                writer.write(b"%d\n" % len(self._claims))
        finally:
            writer.close()

    async def _claim(self):
        if not self._claims:
            await self._holding.aclose()
            self._claims = await self._holding.enter_async_context(self._runner.claim(None))

    async def _finish(self):
        if self._claims:
            await self._runner.process(self._claims, None)
        self._claims = []
        await self._holding.aclose()


def use_postgres(url):
    import common.wiring
    from common.adapters.sql.connections import database

    open_database = database.Database.__init__
    common.wiring.database_url = lambda settings: url
    # The one-process mode asks for one connection, which suits only SQLite.
    database.Database.__init__ = lambda self, url, _, *others: open_database(self, url, POOL_SIZE, *others)


def main():
    import cli
    import worker.app

    # Up to 2.1.0, the one-process mode's package had another name.
    has_new_name = Path(cli.__file__).with_name("one_process").exists()
    service = import_module("cli.one_process.service" if has_new_name else "cli.embedded.one_process")

    assert worker.app.__file__.startswith(os.environ["PYTHONPATH"].split(os.pathsep)[0]), worker.app.__file__
    ordered = OrderedWorker(service.create_app, worker.app.dispatch_due)
    service.create_app = ordered.keep_app
    worker.app.dispatch_due = ordered.keep_dispatch
    worker.app.consume = ordered.consume
    if url := os.environ["SAME_POSTGRES_URL"]:
        use_postgres(url)
    cli.start()


if __name__ == "__main__":
    main()
