import { createHash } from 'node:crypto'
import type { CommandPart } from './clients/redis-client.js'

interface RedisScript {
  readonly text: string
  readonly sha: string
}

/** A script with its keys and arguments. */
export interface ScriptCall {
  readonly script: RedisScript
  readonly keys: readonly string[]
  readonly args: readonly CommandPart[]
}

/** A script for one session. `withFallback` takes one more key: that of the session under the fallback prefix. */
export interface SessionScript extends RedisScript {
  readonly withFallback: RedisScript
}

function script(text: string): RedisScript {
  return { text, sha: createHash('sha1').update(text).digest('hex') }
}

/**
 * Lua that several scripts share. Each script reads the session after its last write. Otherwise the server would not
 * report later changes to this member.
 *
 * A session is a hash with a field for each attribute, and five of these scripts:
 *
 * - `~v`: the version, a number. Every write raises it.
 * - `~l`: which fields the last writes changed, with their versions.
 * - `~w`: which members wrote, with the number of their last write, the latest first.
 * - `~t`: for each field that was changed, the version and the time of its last write.
 * - `~end`: the session has ended, and why. If it got a new id, that is in `~to`. Such a hash is kept for 30 seconds.
 */
const COMMON = `
local function ended(why)
  return {'ended', why, redis.call('HGET', key, '~to')}
end

-- Uses are only told after a tenth of the interval. So the database waits a tenth longer.
-- A read goes on if the server refuses writes. A later access renews the session then.
local function renew(now, always)
  local call = always and redis.call or redis.pcall
  local life = redis.call('HMGET', key, '~maxInactive', '~endsAt')
  local idle = tonumber(life[1] or '')
  local ends = tonumber(life[2] or '')
  local ttl = idle and math.max(1, idle * 1100)
  if ends and (not ttl or ends - now < ttl) then ttl = ends - now end
  if not ttl then
    call('PERSIST', key)
    return
  end
  local left = always and -1 or redis.call('PTTL', key)
  if left < 0 or ttl - left >= (idle or 0) * 100 then call('PEXPIRE', key, string.format('%d', ttl)) end
end

-- What others changed since the version that the caller knows. Without the fields in 'own'.
local function changes(known, own)
  local head = redis.call('HMGET', key, '~v', '~l', '~w')
  local at = tonumber(head[1] or '')
  if not at then return {'none'} end
  local answer = {'some', head[1], redis.call('PTTL', key), head[3] or ''}
  local since = tonumber(known)
  local fields = {}
  if since and since < at then
    local log = {cmsgpack.unpack(head[2] or '')}
    for i = #log, 1, -1 do
      if log[i][1] ~= at or at == since then break end
      for n = 2, #log[i] do
        local field = log[i][n]
        if not own[field] then
          own[field] = true
          fields[#fields + 1] = field
        end
      end
      at = at - 1
    end
  end
  if at ~= since then
    answer[1] = 'all'
    local all = redis.call('HGETALL', key)
    for i = 1, #all, 2 do
      if all[i] ~= '~v' and all[i] ~= '~l' and all[i] ~= '~w' and all[i] ~= '~t' then
        answer[#answer + 1] = all[i]
        answer[#answer + 1] = all[i + 1]
      end
    end
  elseif #fields > 0 then
    local values = redis.call('HMGET', key, unpack(fields))
    for i, field in ipairs(fields) do
      answer[#answer + 1] = field
      answer[#answer + 1] = values[i]
    end
  end
  return answer
end
`

/** `isUse`: a condition in Lua. Only an access moves a session from the fallback prefix, which another application may share. */
function sessionScript(isUse: string, body: string): SessionScript {
  const fallback = `
local key, newKey, fallback = KEYS[1], KEYS[3] and KEYS[2], KEYS[#KEYS]
if redis.call('EXISTS', key) == 0 and redis.call('EXISTS', fallback) == 1 then
  local moves = ${isUse} and redis.call('HEXISTS', fallback, '~v') == 1
  if not (moves and redis.pcall('RENAME', fallback, key).ok) then key = fallback end
end`
  return {
    ...script(`local key, newKey = KEYS[1], KEYS[2]${COMMON}${body}`),
    withFallback: script(fallback + COMMON + body),
  }
}

/** Arguments: the version that the caller has or `''`, and the time in milliseconds if this is an access to the session. */
export const READ: SessionScript = sessionScript(
  "ARGV[2] ~= ''",
  `
local why = redis.call('HGET', key, '~end')
if why then return ended(why) end
if ARGV[2] ~= '' then renew(tonumber(ARGV[2]), false) end
return changes(ARGV[1], {})
`,
)

/**
 * Arguments: the version that the caller has, 0 or `''`, the time, the member, the number of its write, how, the number of removed
 * fields, the origins of the fields, the removed fields, then fields and values. How: `new` if the session may be missing, `first`
 * if it is written only then. A second key is the new key of the session, and then the new id comes before the fields.
 *
 * The origin of a field is `VERSION:TIME`: which version its writer had seen, and when it wrote. A write can arrive late over a
 * stalled connection. It does not replace a value that its writer had not seen and that was written later.
 *
 * A write that comes a second time, because the response to the first was lost, changes nothing. It still sets a field, because
 * `WAIT` only counts what was written over its own connection.
 */
export const WRITE: SessionScript = sessionScript(
  'true',
  `
local head = redis.call('HMGET', key, '~v', '~l', '~w', '~end', '~t')
if head[4] then return ended(head[4]) end
if not head[1] and ARGV[5] == '' then return {'none'} end
local writer, number, writers = ARGV[3], ARGV[4], head[3] or ''
local last = string.match(writers, writer .. ':(%d+)')
local own = {}
-- The caller needs the whole session, unless all its fields are written now.
local known = ''
if (not last or tonumber(last) < tonumber(number)) and not (head[1] and ARGV[5] == 'first') then
  known = ARGV[1]
  local i = newKey and 9 or 8
  local firstValue = i + tonumber(ARGV[6])
  local version = string.format('%d', (tonumber(head[1] or '') or 0) + 1)
  local entry, removed, values = {tonumber(version)}, {}, {}
  local times = head[5] and cmsgpack.unpack(head[5]) or {}
  if head[5] and #head[5] > 16384 then
    for field in pairs(times) do
      if redis.call('HEXISTS', key, field) == 0 then times[field] = nil end
    end
  end
  for seen, time in string.gmatch(ARGV[7], '(%d+):(%d+)') do
    local field = ARGV[i]
    local stored = times[field]
    if stored and stored[1] > tonumber(seen) and stored[2] > tonumber(time) then
      known = ''
    else
      if head[1] then times[field] = {entry[1], tonumber(time)} end
      entry[#entry + 1] = field
      own[field] = true
      if i < firstValue then
        removed[#removed + 1] = field
      else
        values[#values + 1] = field
        values[#values + 1] = ARGV[i + 1]
      end
    end
    i = i + (i < firstValue and 1 or 2)
  end
  if #removed > 0 then redis.call('HDEL', key, unpack(removed)) end
  local log = cmsgpack.pack(entry)
  if head[2] and #head[2] + #log <= 300 then log = head[2] .. log end
  writers = writer .. ':' .. number .. ' ' .. string.gsub(writers, writer .. ':%d+ ?', '')
  if #writers > 400 then writers = string.match(string.sub(writers, 1, 400), '^(.*) ') end
  redis.call('HSET', key, '~v', version, '~l', log, '~w', writers, '~t', cmsgpack.pack(times), unpack(values))
  head[1] = version
else
  redis.call('HSET', key, '~v', head[1])
end
renew(tonumber(ARGV[2]), true)
local answer
if next(own) and tonumber(head[1]) == (tonumber(known) or -2) + 1 then
  -- Nobody else has written since.
  local left = redis.call('PTTL', key)
  answer = left == -2 and {'none'} or {'some', head[1], left, writers}
else
  answer = changes(known, own)
end
if newKey and answer[1] ~= 'none' then
  redis.call('RENAME', key, newKey)
  redis.call('HSET', key, '~end', 'moved', '~to', ARGV[8])
  redis.call('PEXPIRE', key, 30000)
  redis.call('HGET', newKey, '~v')
end
return answer
`,
)

/**
 * Ends a session, and returns its principal. Argument: why. The note that it has ended also stops a creation that arrives late. If
 * the note is there, it is written again for `WAIT`.
 */
export const END: SessionScript = sessionScript(
  'false',
  `
local head = redis.call('HMGET', key, '~end', '~principal')
if head[1] then
  redis.call('HSET', key, '~end', head[1])
  return ended(head[1])
end
local deleted = redis.call('DEL', key)
redis.call('HSET', key, '~end', ARGV[1])
redis.call('PEXPIRE', key, 30000)
if deleted == 0 then return {'none'} end
return {'done', head[2]}
`,
)

/** Returns how long a session still lives, and the fields that the arguments name. */
export const FIELDS: SessionScript = sessionScript(
  'false',
  `
return {redis.call('PTTL', key), unpack(redis.call('HMGET', key, unpack(ARGV)))}
`,
)

/**
 * Changes the list of a principal, and lets it live as long as its last entry. Arguments: the id of a session, until when it may live
 * or 0 to remove it, and the time. Returns `PTTL` of the list.
 */
export const LIST: RedisScript = script(`
local listed = tonumber(redis.call('ZSCORE', KEYS[1], ARGV[1]) or '0')
if ARGV[2] == '0' then redis.call('ZREM', KEYS[1], ARGV[1]) end
if listed < tonumber(ARGV[2]) then redis.call('ZADD', KEYS[1], ARGV[2], ARGV[1]) end
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', ARGV[3])
local last = tonumber(redis.call('ZREVRANGE', KEYS[1], 0, 0, 'WITHSCORES')[2] or '')
if last == math.huge then
  redis.call('PERSIST', KEYS[1])
elseif last then
  redis.call('PEXPIRE', KEYS[1], string.format('%d', last - tonumber(ARGV[3])))
end
return {redis.call('PTTL', KEYS[1])}
`)

/** Adds a name to the principals, which then live at least as long as its list. Arguments: the name, and `PTTL` of its list. */
export const NAME: RedisScript = script(`
local left = redis.call('PTTL', KEYS[1])
redis.call('ZADD', KEYS[1], 0, ARGV[1])
if ARGV[2] == '-1' then
  redis.call('PERSIST', KEYS[1])
elseif left ~= -1 and left < tonumber(ARGV[2]) then
  redis.call('PEXPIRE', KEYS[1], ARGV[2])
end
return {}
`)

/** Records the group `ARGV[1]`, unless the key has one. Responds with the group that it has then. */
export const CLAIM: RedisScript = script(`
local group = redis.call('HGET', KEYS[1], 'group')
if not group then redis.call('HSET', KEYS[1], 'group', ARGV[1]) end
return {group or ARGV[1]}
`)
