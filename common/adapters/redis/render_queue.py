"""Render calls in Redis, with the commands that the programs' Redis user may run.

So there are no lists, and no DEL.

| key, after `image:calls:` | holds |
|---|---|
| `queue` | all calls as JSON, in the order of their turns |
| `ID` | a call's request, and later its reply |
| `ID:lease` | exists while a worker renews it |
| `served` | exists if a worker has looked for calls lately, or is rendering one |

Every key expires. Messages on the notifier's channel wake workers (`call`) and gateways (`reply ID`).
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from contextvars import Context
from typing import Any
from uuid import UUID, uuid4

from common.adapters.redis.client import SERVICE, RedisClient
from common.adapters.redis.notifier import CHANNEL, listen
from common.adapters.render_calls.queue import (
    FILE_BUDGET_BYTES,
    LEASE_SECONDS,
    MAX_FILE_BYTES,
    MAX_JSON_BYTES,
    NoReply,
    Taken,
)
from common.errors import Unavailable

# Without a message for this long, a gateway checks whether its call still has a worker, or can get one.
CHECK_SECONDS = 0.5
REPLY_SECONDS = 10
# Arguments: the operation, the call's id, and the operation's own. A reply's `bytes` count for its `worker` until it is
# collected.
SCRIPT = f"""
local operation, id, prefix = ARGV[1], ARGV[2], 'image:calls:'
local function exists(name) return redis.call('EXISTS', prefix .. name) == 1 end
local function set(name, value, ms) redis.call('SET', prefix .. name, value, 'PX', ms) end
local function read(name) return redis.call('GETRANGE', prefix .. name, 0, {MAX_JSON_BYTES + MAX_FILE_BYTES}) end
local function publish(text) redis.call('PUBLISH', '{CHANNEL}', text) end
local function lease(name) set(name, '', {LEASE_SECONDS * 1000:.0f}) end
if operation == 'renew' then lease('served') lease(id .. ':lease') return end
if operation == 'probe' then set('probe', '', 1) publish('call') return exists('served') end

local _, stored = pcall(cjson.decode, redis.call('GET', prefix .. 'queue') or '[]')
local calls, call, position = {{}}
for _, each in ipairs(type(stored) == 'table' and stored or {{}}) do
    if exists(each.id) then
        calls[#calls + 1] = each
        if each.id == id then call, position = each, #calls end
    end
end
local function save(ms) set('queue', cjson.encode(calls), math.max(ms, redis.call('PTTL', prefix .. 'queue'))) end
local function remove() table.remove(calls, position) save(1) set(id, '', 1) end

if operation == 'add' then
    publish('call')
    set(id, ARGV[4], ARGV[5])
    calls[#calls + 1] = {{id = id, account = ARGV[3]}}
    save(ARGV[5] + {REPLY_SECONDS * 1000})
elseif operation == 'take' then
    lease('served')
    local running, skipped, best = {{}}, {{}}
    for index = 3, #ARGV do skipped[ARGV[index]] = true end
    for _, each in ipairs(calls) do
        running[each.account] = (running[each.account] or 0) + (each.taken and not each.worker and 1 or 0)
    end
    for _, each in ipairs(calls) do
        local is_skipped = skipped[each.account]
        for kind in string.gmatch(each.tried_by or '', '%S+') do is_skipped = is_skipped or skipped[kind] end
        if not each.taken and not is_skipped and (not best or running[each.account] < running[best.account]) then
            best = each
        end
    end
    if not best then return end
    best.taken = true
    lease(best.id .. ':lease')
    -- The account's calls move behind all others.
    local before = calls
    calls = {{}}
    for _, is_moved in ipairs({{false, true}}) do
        for _, each in ipairs(before) do
            if (each.account == best.account) == is_moved then calls[#calls + 1] = each end
        end
    end
    save(1)
    return {{best.id, best.account, read(best.id), best.tried_by or ''}}
elseif operation == 'release' then
    if call and not call.worker then call.taken, call.tried_by = nil, ARGV[3] \
save(1) publish('call') publish('reply ' .. id) end
elseif operation == 'reply' then
    if not call then return 1 end
    local used = ARGV[5] + 0
    for _, each in ipairs(calls) do used = used + (each.worker == ARGV[3] and each.bytes or 0) end
    if used > {FILE_BUDGET_BYTES} then return 0 end
    call.worker, call.bytes = ARGV[3], ARGV[5] + 0
    set(id, ARGV[4], {REPLY_SECONDS * 1000})
    save(1)
    publish('reply ' .. id)
    return 1
elseif operation == 'collect' then
    if not call then return {{'Redis has lost a call'}} end
    if call.worker then
        local reply = read(id)
        pcall(remove)
        return reply
    end
    if call.taken then return {{exists(id .. ':lease') and 'waiting' or 'worker died'}} end
    publish('call')
    if ARGV[3] == '1' and not exists('served') then
        -- The gateway sends it through the table now, so a worker that took it here would render for nobody.
        pcall(remove)
        return {{'no worker reads calls from Redis'}}
    end
    return {{(call.tried_by or '') == '' and 'waiting' or 'passed on'}}
elseif operation == 'remove' then
    if call then remove() end
elseif operation == 'count' then
    local count = 0
    for _, each in ipairs(calls) do count = count + (each.worker and 0 or 1) end
    return count
end
"""


class RedisCallQueue:
    """A CallQueue in Redis.

    Give it its own client: large files would delay other commands, and a timeout would pause them all.
    """

    carries_files = True

    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._script = redis.register_script(SCRIPT)
        self._name = uuid4().hex
        self._arrival = asyncio.Event()
        self._replies: dict[bytes, asyncio.Event] = {}
        # Calls that couldn't be removed. Their files would take memory beside those of new calls.
        self._abandoned: set[UUID] = set()
        self._listening: asyncio.Task[None] | None = None

    async def close(self) -> None:
        if self._listening:
            self._listening.cancel()
            await asyncio.wait([self._listening])

    async def has_workers(self) -> bool:
        """Returns whether Redis accepts calls, and a worker has looked for them since the last time.

        Raises Unavailable.
        """
        for call_id in list(self._abandoned):
            await self.remove(call_id)
        return bool(await self._run("probe"))

    async def add(self, call_id: UUID, lane: str, message: bytes, seconds: float) -> None:
        self._listen()
        self._replies[_reply_text(call_id)] = asyncio.Event()
        await self._run("add", call_id, lane, message, int(seconds * 1000))

    async def collect(self, call_id: UUID) -> bytes | NoReply:
        replied = self._replies[_reply_text(call_id)]
        with suppress(TimeoutError):
            async with asyncio.timeout(CHECK_SECONDS):
                await replied.wait()
        is_overdue = not replied.is_set()
        replied.clear()
        found = await self._run("collect", call_id, int(is_overdue))
        if isinstance(found, bytes):
            del self._replies[_reply_text(call_id)]
            return found
        try:
            return NoReply(found[0].decode())
        except ValueError:
            raise Unavailable(SERVICE, found[0].decode()) from None

    async def remove(self, call_id: UUID) -> None:
        self._replies.pop(_reply_text(call_id), None)
        self._abandoned.add(call_id)
        await self._run("remove", call_id)
        self._abandoned.discard(call_id)

    async def count(self) -> int:
        return int(await self._run("count"))

    async def wait(self) -> None:
        self._listen()
        await self._arrival.wait()
        self._arrival.clear()

    async def take(self, skipped: Collection[str]) -> Taken | None:
        found = await self._run("take", "", *skipped)
        try:
            return Taken(UUID(found[0].decode()), found[1].decode(), found[2], found[3].decode()) if found else None
        except ValueError:
            raise Unavailable(SERVICE, "the queue of render calls is unreadable") from None

    async def renew(self, call_id: UUID) -> None:
        await self._run("renew", call_id)

    async def release(self, call_id: UUID, tried_by: str) -> None:
        await self._run("release", call_id, tried_by)

    async def reply(self, call_id: UUID, message: bytes) -> bool:
        return bool(await self._run("reply", call_id, self._name, message, len(message) - message.index(b"\n") - 1))

    async def _run(self, operation: str, call_id: UUID | str = "", *arguments: str | bytes | int) -> Any:
        return await self._script([], [operation, str(call_id), *arguments])

    def _listen(self) -> None:
        # With an empty context, as its log lines don't belong to the request that happens to start it.
        self._listening = self._listening or asyncio.create_task(listen(self._redis, self._wake), context=Context())

    async def _wake(self, text: bytes | None) -> None:
        if text in (b"call", None):
            self._arrival.set()
        for replied in self._replies.values() if text is None else filter(None, [self._replies.get(text)]):
            replied.set()


def _reply_text(call_id: UUID) -> bytes:
    return f"reply {call_id}".encode()
