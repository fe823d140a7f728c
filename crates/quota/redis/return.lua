-- Gives back what a slice holds beyond what is kept. The kept amounts are absolute, so a repetition changes nothing.
-- KEYS: reservation, those of the limits. ARGV: now, holder, per limit: kind keep furthest end. Answers {1, now}
local held, until_time = held_by(KEYS[1])
if not held or held == 'done' then
    return {1, now}
end
local holder, rows = ARGV[2], limits(3, 4, 2)
for index, row in ipairs(rows) do
    local keep, period_end = tonumber(ARGV[row.at + 1]), tonumber(ARGV[row.at + 3])
    if held[index] > keep then
        if row.kind == 's' then
            free(row.key, holder, keep, held[index])
        else
            correct(row.kind, row.key, keep - held[index], tonumber(ARGV[row.at + 2]), period_end)
        end
        remove_open(rows, index, holder, held)
        held[index] = keep
        add_open(rows, index, holder, held, until_time, period_end)
    end
end
hold(KEYS[1], until_time, list_of(held))
return {1, now}
