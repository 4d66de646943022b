"""Makes sure that PostgreSQL's synchronous standby has what a connection has written or read.

The standby receives the log in order. So once it has a connection's new commit, it has everything that the connection
saw before. Another connection's commit proves nothing, because that one may already lead to the promoted standby.
"""

import time
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from common.errors import Unavailable

# The setting may change at any time. A commit that then begins to wait stays invisible for longer than this.
ASK_AGAIN_SECONDS = 1.0
_HAS_STANDBY = "SELECT WHERE current_setting('synchronous_standby_names') <> ''"
# Only a transaction that has written waits. This one leaves no row, and waits for no other session's lock.
_WRITE = """
    INSERT INTO chores (name, due_at) VALUES ('confirm ' || pg_backend_pid(), now());
    DELETE FROM chores WHERE name = 'confirm ' || pg_backend_pid()"""


class Standby:
    """A `driver` is a connection of asyncpg."""

    def __init__(self) -> None:
        self._has_none_until: WeakKeyDictionary[Any, float] = WeakKeyDictionary()
        self._cancelled: WeakSet[Any] = WeakSet()

    def watch(self, driver: Any) -> None:
        """Prepares a new connection for `check_commit`."""
        driver.add_log_listener(self._on_warning)

    def _on_warning(self, driver: Any, warning: Any) -> None:
        # Its text depends on the server's language.
        if warning.server_source_function == "SyncRepWaitForLSN":
            self._cancelled.add(driver)

    def check_commit(self, driver: Any) -> None:
        """Checks that nobody has cancelled the last commit's wait.

        PostgreSQL reports a cancelled wait as a success with a warning.
        """
        if driver in self._cancelled:
            self._cancelled.discard(driver)
            raise Unavailable("database", "a commit's wait for the synchronous standby was cancelled")

    async def confirm(self, driver: Any) -> None:
        """Waits until the standby, if there is one, has everything that this connection has read."""
        if (now := time.monotonic()) < self._has_none_until.get(driver, 0):
            return
        if await driver.execute(_HAS_STANDBY) == "SELECT 0":
            self._has_none_until[driver] = now + ASK_AGAIN_SECONDS
        else:
            await driver.execute(_WRITE)
            self.check_commit(driver)
