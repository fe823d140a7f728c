-- Raises budgets to what the ledger knows, plus their standing reservations, and marks the organisation as known.
-- KEYS: marker, those of the budgets. ARGV: now, per budget: kind spent end. Answers {1, now}
for _, row in ipairs(limits(2, 3, 2)) do
    local period_end = tonumber(ARGV[row.at + 2])
    end_expired(row, period_end)
    local _, standing = running(row.open)
    local spent = tonumber(ARGV[row.at + 1]) + standing
    if spent > (tonumber(redis.call('GET', row.key)) or 0) then
        keep_budget(row.key, spent, period_end)
    end
end
redis.call('SET', KEYS[1], '1')
return {1, now}
