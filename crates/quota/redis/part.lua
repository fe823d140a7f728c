-- Keeps a region's part of a shared budget, unless it has a newer one, and reads the counter at the same moment.
-- KEYS: marker of the organisation, those of the budget. ARGV: now, marker needed, kind, end, sequence (0 only reads), total, basis
-- Answers {1, now, sequence, total, basis, counted, running}, or {4, now} without the marker
if ARGV[2] == '1' and redis.call('EXISTS', KEYS[1]) == 0 then
    return {4, now}
end
local row, period_end, offered = limits(3, 5, 2)[1], tonumber(ARGV[4]), tonumber(ARGV[5])
if offered > 0 and offered >= part_of(row.part) then
    keep_for_period(row.part, table.concat(ARGV, '|', 5, 7), period_end)
end
end_expired(row, period_end)
local sequence, total, basis = part_of(row.part)
return {1, now, sequence, total, basis, tonumber(redis.call('GET', row.key)) or 0, (running(row.open))}
