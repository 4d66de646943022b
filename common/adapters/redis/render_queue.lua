-- The atomic operations of RedisCallQueue. render_queue.py describes the keys, and defines the names in capitals.
-- ARGV holds the operation's name, a call's id, and then the operation's arguments.
local operation, id = ARGV[1], ARGV[2]
local operations = {}

local function exists(name) return redis.call('EXISTS', PREFIX .. name) == 1 end
local function set(name, value, ms) redis.call('SET', PREFIX .. name, value, 'PX', ms) end
local function read(name) return redis.call('GETRANGE', PREFIX .. name, 0, MAX_MESSAGE_BYTES) end
local function publish(text) redis.call('PUBLISH', CHANNEL, text) end
local function lease(name) set(name, '', LEASE_MS) end

-- The queue's records, in the order in which they are served. A record has these fields:
--   id, account    the call and its lane
--   taken          true once a worker has taken it, until that worker releases it
--   tried_by       the kinds of workers that have passed it on, separated by spaces
--   worker, bytes  the worker that has replied, and the size of the reply's file
local calls = {}
-- The record with this `id` and its index, if there is one.
local call, position

-- Reads the queue, without the calls that have expired. An unreadable queue counts as empty.
local function load_queue()
    local _, stored = pcall(cjson.decode, redis.call('GET', PREFIX .. 'queue') or '[]')
    if type(stored) ~= 'table' then return end
    for _, each in ipairs(stored) do
        if exists(each.id) then
            table.insert(calls, each)
            if each.id == id then call, position = each, #calls end
        end
    end
end

-- Writes the queue. It keeps its expiry time, unless that is less than `min_ms` away.
local function save_queue(min_ms)
    set('queue', cjson.encode(calls), math.max(min_ms or 1, redis.call('PTTL', PREFIX .. 'queue')))
end

function operations.remove()
    if not call then return end
    table.remove(calls, position)
    save_queue()
    set(id, '', 1) -- in place of DEL
end

function operations.add(lane, request, expiry_ms)
    publish('call')
    set(id, request, expiry_ms)
    table.insert(calls, {id = id, account = lane})
    save_queue(expiry_ms + REPLY_MS)
end

local function is_skipped(record, skipped)
    for kind in string.gmatch(record.tried_by or '', '%S+') do
        if skipped[kind] then return true end
    end
    return skipped[record.account]
end

-- Returns the first waiting call of the lane with the fewest running calls.
local function next_call(skipped)
    local running = {}
    for _, each in ipairs(calls) do
        local is_running = each.taken and not each.worker
        running[each.account] = (running[each.account] or 0) + (is_running and 1 or 0)
    end
    local best
    for _, each in ipairs(calls) do
        local may_be_taken = not each.taken and not is_skipped(each, skipped)
        if may_be_taken and (not best or running[each.account] < running[best.account]) then best = each end
    end
    return best
end

local function move_to_back(lane)
    local reordered, moved = {}, {}
    for _, each in ipairs(calls) do table.insert(each.account == lane and moved or reordered, each) end
    for _, each in ipairs(moved) do table.insert(reordered, each) end
    calls = reordered
end

-- Takes the lanes and worker kinds to skip. Returns the fields of a Taken, or nothing.
function operations.take(...)
    lease('served')
    local skipped = {}
    for _, name in ipairs({...}) do skipped[name] = true end
    local chosen = next_call(skipped)
    if not chosen then return end
    chosen.taken = true
    lease(chosen.id .. ':lease')
    move_to_back(chosen.account)
    save_queue()
    return {chosen.id, chosen.account, read(chosen.id), chosen.tried_by or ''}
end

function operations.renew()
    lease('served')
    lease(id .. ':lease')
end

function operations.release(tried_by)
    if not call or call.worker then return end
    call.taken = nil
    call.tried_by = tried_by
    save_queue()
    publish('call')
    publish('reply ' .. id)
end

-- Returns false if the files of this worker's uncollected replies would exceed its budget.
function operations.reply(worker, reply, file_bytes)
    if not call then return true end
    local used_bytes = tonumber(file_bytes)
    for _, each in ipairs(calls) do
        if each.worker == worker then used_bytes = used_bytes + each.bytes end
    end
    if used_bytes > FILE_BUDGET_BYTES then return false end
    call.worker = worker
    call.bytes = tonumber(file_bytes)
    set(id, reply, REPLY_MS)
    save_queue()
    publish('reply ' .. id)
    return true
end

-- Returns the reply. Without one, returns a list of one text: a value of NoReply, or else why Redis can't be used.
function operations.collect(has_timed_out)
    if not call then return {'Redis has lost a call'} end
    if call.worker then
        local reply = read(id)
        pcall(operations.remove) -- the reply counts even if Redis refuses writes
        return reply
    end
    if call.taken then return {exists(id .. ':lease') and 'waiting' or 'worker died'} end
    publish('call')
    if has_timed_out == '1' and not exists('served') then
        -- The gateway sends it through the table now, so a worker that took it here would render for nobody.
        pcall(operations.remove)
        return {'no worker reads calls from Redis'}
    end
    return {(call.tried_by or '') == '' and 'waiting' or 'passed on'}
end

function operations.count()
    local unanswered = 0
    for _, each in ipairs(calls) do
        if not each.worker then unanswered = unanswered + 1 end
    end
    return unanswered
end

-- Fails if Redis refuses writes. Wakes the workers, so that the next probe finds `served`.
function operations.probe()
    set('probe', '', 1)
    publish('call')
    return exists('served')
end

if operation ~= 'renew' and operation ~= 'probe' then load_queue() end
return operations[operation](unpack(ARGV, 3))
