-- What is left of each limit. KEYS: those of the limits. ARGV: now, per limit: kind most furthest start end
-- Answers {1, now, left, full in, running, rejected, ...} or {3, now} for another period
local reply = {1, now}
for _, row in ipairs(limits(2, 5, 1)) do
    local period_start, period_end = tonumber(ARGV[row.at + 3]), tonumber(ARGV[row.at + 4])
    if row.open then
        if now < period_start or now >= period_end then
            return {3, now}
        end
        end_expired(row, period_end)
    end
    local left, full = look(row.kind, row.key, tonumber(ARGV[row.at + 1]), tonumber(ARGV[row.at + 2]), period_end)
    reply[#reply + 1] = left
    reply[#reply + 1] = full
    reply[#reply + 1] = row.open and running(row.open) or 0
    reply[#reply + 1] = -1 - (row.open and redis.call('ZSCORE', row.open, '-') or -1)
end
return reply
