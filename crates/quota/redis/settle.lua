-- Replaces what was held by what was used, once.
-- KEYS: reservation, those of the limits. ARGV: now, expiry of the reservation, slack of the marker, holder, per limit: kind used furthest end
-- Answers {what, now}: 1 applied, 2 settled before, 3 the reservation was lost and the use was added, 4 it had expired: only budgets are corrected
local expires, slack, holder = tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local held = held_by(KEYS[1])
if held == 'done' then
    return {2, now}
end
local is_late, rows = not held and expires <= now, limits(5, 4, 2)
for index, row in ipairs(rows) do
    local used, period_end = tonumber(ARGV[row.at + 1]), tonumber(ARGV[row.at + 3])
    local cost = held and held[index]
    if held then
        remove_open(rows, index, holder, held)
    elseif row.open then
        end_expired(row, period_end)
        local score = redis.call('ZSCORE', row.open, holder)
        cost = score and -1 - tonumber(score)
        redis.call('ZREM', row.open, holder)
    end
    if row.kind == 's' then
        free(row.key, holder, 0, cost or 0)
    elseif cost or not is_late then
        correct(row.kind, row.key, used - (cost or 0), tonumber(ARGV[row.at + 2]), period_end)
    end
end
if is_late then
    return {4, now}
end
hold(KEYS[1], expires + slack, 'done')
return {held and 1 or 3, now}
