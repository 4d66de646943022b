"""The programs' user on Redis.

Users aren't replicated, so with Sentinel each server gets the same commands.
"""

import asyncio
import hashlib
from contextlib import suppress
from pathlib import Path

from redis import RedisError, ResponseError
from redis.asyncio import ConnectionPool, Redis

from common.adapters.accounts import Accounts, login_of, rights, to_make
from common.adapters.redis.connections import RedisServers
from common.errors import Unavailable, WrongConfiguration


class RedisAccounts(Accounts):
    def __init__(self, admin_url: str, url: str, time_limit_seconds: float, ca_file: Path | None) -> None:
        others = "default", login_of(admin_url).name
        self._app = to_make("REDIS_URL", login_of(url), *others)
        self.in_use = (self._app.name, *others)
        self._servers = RedisServers("REDIS_ADMIN_URL", admin_url, ca_file)
        self._seconds = time_limit_seconds

    def _make(self) -> str:
        name = self._app.name
        digest = hashlib.sha256(self._app.password.encode()).hexdigest()
        rules = [f"#{digest}" if rule.startswith(">") else rule for rule in rights("redis.acl").split()[2:]]
        results = asyncio.run(self._change_all("SETUSER", name, "reset", *rules))
        is_saved = all(saved for _, saved in results)
        until = "" if is_saved else f" until Redis restarts, as it has no file for users: user {name} {' '.join(rules)}"
        return f"{name} uses its own keys and channel{until}"

    def _remove(self, name: str) -> bool:
        return any(changed for changed, _ in asyncio.run(self._change_all("DELUSER", name)))

    async def _change_all(self, *command: str) -> list[tuple[bool, bool]]:
        """Sends a command that changes accounts to every server, replicas included.

        Raises an error only after every server has been tried.
        """
        try:
            pools = await asyncio.wait_for(self._servers.with_replicas(), self._seconds)
        except (RedisError, OSError) as error:
            raise Unavailable("cache", str(error) or "no sentinel responds in time") from error
        changes = [
            asyncio.create_task(self._change(f"{host}:{port}", pool, command)) for (host, port), pool in pools.items()
        ]
        await asyncio.gather(*changes, return_exceptions=True)
        return [change.result() for change in changes]

    async def _change(self, server: str, pool: ConnectionPool, command: tuple[str, ...]) -> tuple[bool, bool]:
        """Returns whether the ACL command had an effect, and whether the server has saved its users."""
        try:
            async with asyncio.timeout(self._seconds), Redis.from_pool(pool) as redis:
                # in redis
                changed = bool(await redis.execute_command("ACL", *command))  # type: ignore[no-untyped-call]
                with suppress(ResponseError):
                    return changed, bool(await redis.acl_save())
                return changed, False
        except ResponseError as error:
            raise WrongConfiguration("REDIS_ADMIN_URL", f"Redis refuses: {error}") from None
        except (RedisError, OSError) as error:
            raise Unavailable("cache", f"{server}: {str(error) or 'no response in time'}") from error
