-- A sign of life of an edge. KEYS: the set of edges. ARGV: now, the edge's name, 1 while it lives and 0 at its end, how long a
-- sign counts. Answers {1, now, edges}
local lifetime = tonumber(ARGV[4])
if ARGV[3] == '1' then
    redis.call('ZADD', KEYS[1], whole(now), ARGV[2])
else
    redis.call('ZREM', KEYS[1], ARGV[2])
end
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', whole(now - lifetime))
redis.call('PEXPIRE', KEYS[1], math.ceil(lifetime / 1000))
return {1, now, redis.call('ZCARD', KEYS[1])}
