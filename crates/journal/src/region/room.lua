-- Names the oldest records, and takes them off their list. Without any, it shortens the stream of records. A full server runs this too,
-- because nothing here needs memory.
--
-- KEYS[1] stream of the records' IDs, KEYS[2] stream of records. ARGV[1] records at once
-- Returns the IDs of the records to delete, or nil when there is nothing to remove.
local ids = {}
for index, entry in ipairs(redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', ARGV[1])) do
  ids[index] = entry[2][2]
end
local shortened = #ids > 0 and KEYS[1] or KEYS[2]
local length = redis.call('XLEN', shortened)
if length == 0 then return nil end
redis.call('XTRIM', shortened, 'MAXLEN', math.max(length - tonumber(ARGV[1]), 0))
return ids
