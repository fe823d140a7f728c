-- Checks every limit, and only if all pass takes from every one. Also buys slices: then `want` is more than `least`.
-- KEYS: reservation, marker of the organisation, those of the limits
-- ARGV: now, lifetime, marker needed, divisor, lease time, holder, likely cost, standing,
--       per limit: kind least want most furthest start end shadow needed margin floor. It takes `needed` at least, and only if `margin` is left beside that.
--       A shared budget may be used up to the region's part, or up to `floor` if that is more. The rest of it is `outside`.
-- Answers: {1|2, now, held, left, full in, ...} allowed | before; {0, now, limit, wait, left, running, standing, outside} refused; {3, now} other period;
--          {4, now} no marker
local lifetime, marker, divisor = tonumber(ARGV[2]), ARGV[3], tonumber(ARGV[4])
local lease_time, holder = tonumber(ARGV[5]), ARGV[6]
local rows = limits(9, 11, 3)
for _, row in ipairs(rows) do
    local at = row.at
    row.least, row.want, row.most, row.furthest = tonumber(ARGV[at + 1]), tonumber(ARGV[at + 2]), tonumber(ARGV[at + 3]), tonumber(ARGV[at + 4])
    row.start, row.period_end, row.shadow = tonumber(ARGV[at + 5]), tonumber(ARGV[at + 6]), ARGV[at + 7] == '1'
    row.needed, row.margin = tonumber(ARGV[at + 8]), tonumber(ARGV[at + 9])
    if row.kind == 'b' and (now < row.start or now >= row.period_end) then
        return {3, now}
    end
end
if marker == '1' and redis.call('EXISTS', KEYS[2]) == 0 then
    return {4, now}
end
for _, row in ipairs(rows) do
    row.left, row.full, row.speed = look(row.kind, row.key, row.most, row.furthest, row.period_end)
    row.outside = 0
    if row.part then
        local _, total = part_of(row.part)
        row.outside = math.max(row.most - math.max(total, tonumber(ARGV[row.at + 10])), 0)
    elseif row.kind == 'r' and row.speed ~= row.period_end then
        keep_level(row.key, row.full, row.period_end)
    end
    if row.open and row.left < row.needed + row.margin + row.outside then
        row.left = row.left + end_expired(row, row.period_end)
    end
end

local held = held_by(KEYS[1])
if held then
    local reply = {2, now}
    for index, row in ipairs(rows) do
        reply[#reply + 1] = held ~= 'done' and held[index] or 0
        reply[#reply + 1] = row.left
        reply[#reply + 1] = row.full
    end
    return reply
end

local refused, longest
for index, row in ipairs(rows) do
    if not row.shadow and row.needed + row.margin > row.left - row.outside then
        local wait = SLOT_WAIT
        if row.kind == 'r' then
            wait = row.least - row.left
        elseif row.kind == 'b' then
            wait = row.period_end == NEVER and NEVER or row.period_end - now
        end
        if not refused or wait > longest then
            refused, longest = index, wait
        end
    end
end
if refused then
    local row = rows[refused]
    local reserved, standing = 0, 0
    if row.open then
        keep_open(row.open, row.period_end, whole(-1 - row.least), '-')
        local all, of_standing, has_more = running(row.open)
        -- Too many to add up: no request may be told that the money is spent.
        reserved, standing = has_more and row.most - row.left or all, of_standing
    end
    return {0, now, refused - 1, longest, row.left, reserved, standing, row.outside}
end

local reply, costs = {1, now}, {}
for index, row in ipairs(rows) do
    local cost = math.max(math.min(row.want, math.floor(math.max(row.left - row.outside, 0) / divisor)), row.needed)
    costs[index] = cost
    if cost > 0 then
        if row.kind == 'r' then
            keep_level(row.key, math.min(row.full + cost, row.furthest), row.period_end)
            row.full = row.full + cost
        elseif row.kind == 's' then
            redis.call('ZREMRANGEBYSCORE', row.key, '-inf', whole(now - CLOCK_BACK))
            lease(row.key, holder, cost, now + math.min(lease_time, lifetime), lease_time)
        else
            keep_budget(row.key, row.most - row.left + cost, row.period_end)
        end
    end
    reply[#reply + 1] = cost
    reply[#reply + 1] = row.left - cost
    reply[#reply + 1] = row.full
end
costs[#rows + 1], costs[#rows + 2] = tonumber(ARGV[7]), tonumber(ARGV[8])
for index, row in ipairs(rows) do
    add_open(rows, index, holder, costs, now + lifetime, row.period_end)
end
hold(KEYS[1], now + lifetime, list_of(costs))
return reply
