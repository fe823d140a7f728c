-- Takes a batch of records of one edge over: exactly once, because the edge's place in its journal moves in the same step.
--
-- KEYS[1] places, KEYS[2] stream of records, KEYS[3] set of owners, KEYS[4] stream of the records' IDs, KEYS[5 ..] keys of sums and of records, by index
-- ARGV[1] journal, ARGV[2] place before the batch, ARGV[3] place after it, ARGV[4] longest stream, ARGV[5] seconds that a record is kept
-- ARGV[6] most fields of a key of sums, ARGV[7] number of records, ARGV[8] number of owners, then the owners
-- then per record: index of its key, its bytes
-- then per row of sums: index of its key, seconds it is kept (0: for ever), field prefix, what it is over, both for a new row of a key that
-- has too many, its counters as `name amount name amount ...`
local place = redis.call('HGET', KEYS[1], ARGV[1]) or ''
if place ~= ARGV[2] then return place end
local at = 9
for _ = 1, tonumber(ARGV[8]) do
  redis.call('SADD', KEYS[3], ARGV[at])
  at = at + 1
end
for _ = 1, tonumber(ARGV[7]) do
  redis.call('SET', KEYS[tonumber(ARGV[at])], ARGV[at + 1], 'EX', ARGV[5])
  -- An entry's ID begins with the server's time. Not every server lets scripts call TIME.
  local id = redis.call('XADD', KEYS[2], 'MAXLEN', '~', ARGV[4], '*', 'r', ARGV[at + 1])
  local expired = string.format('%.0f', math.max(tonumber(string.match(id, '%d+')) - tonumber(ARGV[5]) * 1000, 0))
  redis.call('XADD', KEYS[4], 'MINID', '~', expired, '*', 'k', string.match(KEYS[tonumber(ARGV[at])], '[^:]*$'))
  at = at + 2
end
if ARGV[7] ~= '0' then redis.call('EXPIRE', KEYS[4], ARGV[5]) end
while at <= #ARGV do
  local key, keep, prefix, over = KEYS[tonumber(ARGV[at])], tonumber(ARGV[at + 1]), ARGV[at + 2], ARGV[at + 3]
  if redis.call('HLEN', key) >= tonumber(ARGV[6]) and redis.call('HEXISTS', key, prefix) == 0 then
    prefix, over = ARGV[at + 4], ARGV[at + 5]
  end
  redis.call('HSETNX', key, prefix, over)
  for name, amount in string.gmatch(ARGV[at + 6], '(%S+) (%S+)') do
    redis.call('HINCRBY', key, prefix .. name, amount)
  end
  at = at + 7
  if keep > 0 then redis.call('EXPIRE', key, keep) end
end
-- Only 0.6.0 reads the second field. After a rollback, it would leave records between the two places out of its reports.
redis.call('HSET', KEYS[1], ARGV[1], ARGV[3], ARGV[1] .. ':own', ARGV[3])
return ARGV[3]
