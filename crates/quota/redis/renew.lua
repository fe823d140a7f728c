-- Keeps a running reservation and its slots. A standing one that the server has lost is made again, whatever is left.
-- KEYS: reservation, those of the limits. ARGV: now, lease time, holder, expiry, standing, per limit: kind held furthest end
-- Answers {1, now}
local lease_time, holder, expires = tonumber(ARGV[2]), ARGV[3], tonumber(ARGV[4])
local rows = limits(6, 4, 2)
local held, until_time = held_by(KEYS[1])
if not held and ARGV[5] == '1' and expires > now then
    held, until_time = {}, 0
    for index, row in ipairs(rows) do
        held[index] = tonumber(ARGV[row.at + 1])
        correct(row.kind, row.key, held[index], tonumber(ARGV[row.at + 2]), tonumber(ARGV[row.at + 3]))
    end
    held[#rows + 1], held[#rows + 2] = NEVER, 1
end
if held and held ~= 'done' then
    if expires > until_time then
        until_time = expires
        hold(KEYS[1], until_time, list_of(held))
        for index, row in ipairs(rows) do
            add_open(rows, index, holder, held, until_time, tonumber(ARGV[row.at + 3]))
        end
    end
    for index, row in ipairs(rows) do
        if row.kind == 's' and (held[index] or 0) > 0 then
            lease(row.key, holder, held[index], math.min(now + lease_time, until_time), lease_time)
        end
    end
end
return {1, now}
