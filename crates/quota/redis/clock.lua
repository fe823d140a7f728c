-- The only clock: the server's, in microseconds. 16 digits: an exact double until the year 2255.
-- Where scripts may not ask for it, the edge gives its estimate of that clock.
local time = redis.pcall('TIME')
local now = time.err and tonumber(ARGV[1]) or time[1] * 1000000 + time[2]
