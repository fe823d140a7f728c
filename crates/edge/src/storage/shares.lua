-- entries: name -> place .. bytes, and `total`. owners: owner by bytes. order: places, sorted as text. expiry: name by Unix seconds.
-- A place is owner (32 bytes), kind (1), time of the last write (16) and name (32).
local entries, owners, order, expiry = unpack(KEYS)
-- The edge gives the time and the capacity, because managed servers forbid scripts TIME or INFO.
local action, name, seconds, micros, ttl, owner, kind, bytes, tools, capacity = unpack(ARGV)

-- If Redis has evicted a part of the index, it starts again.
local present = redis.call('EXISTS', unpack(KEYS))
if present > 0 and present < #KEYS then redis.call('DEL', unpack(KEYS)) end

local function remove(name)
  local entry = redis.call('HGET', entries, name)
  if not entry then return end
  local owner, bytes = entry:sub(1, 32), entry:sub(82)
  redis.call('HDEL', entries, name)
  redis.call('HINCRBY', entries, 'total', '-' .. bytes)
  redis.call('ZREM', order, entry:sub(1, 81))
  redis.call('ZREM', expiry, name)
  if tonumber(redis.call('ZINCRBY', owners, '-' .. bytes, owner)) <= 0 then redis.call('ZREM', owners, owner) end
  return owner, entry:sub(33, 33), bytes
end

local function insert(owner, kind, bytes)
  local place = owner .. kind .. string.format('%010d%06d', seconds, micros) .. name
  redis.call('HSET', entries, name, place .. bytes)
  redis.call('HINCRBY', entries, 'total', bytes)
  redis.call('ZADD', order, 0, place)
  redis.call('ZADD', expiry, seconds + ttl, name)
  redis.call('ZINCRBY', owners, bytes, owner)
end

local old = { remove(name) }
if action == 'renew' and old[1] then insert(unpack(old)) end
if action ~= 'add' then return {} end

capacity = tonumber(capacity)
if capacity == 0 then return {} end
if tonumber(bytes) > capacity then return { kind .. name } end
insert(owner, kind, bytes)

local evicted = {}
-- Bounded, because Redis serves nobody meanwhile. The next write goes on.
for _ = 1, 1024 do
  local expired = redis.call('ZRANGEBYSCORE', expiry, '-inf', '(' .. seconds, 'LIMIT', 0, 1)[1]
  if expired then
    remove(expired)
  elseif tonumber(redis.call('HGET', entries, 'total')) > capacity then
    local top = redis.call('ZREVRANGE', owners, 0, 1, 'WITHSCORES')
    -- A quarter of the store is for the known tools of MCP servers.
    local largest = top[1] == tools and top[3] and top[2] - capacity / 4 < tonumber(top[4]) and top[3] or top[1]
    local place = redis.call('ZRANGEBYLEX', order, '[' .. largest, '+', 'LIMIT', 0, 1)[1]
    remove(place:sub(50))
    evicted[#evicted + 1] = place:sub(33, 33) .. place:sub(50)
  else
    break
  end
end
return evicted
