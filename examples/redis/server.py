"""A Python server that shares the sessions of a Node application.

Install: pip install redis (or Debian's python3-redis)
Run:     python3 server.py PORT REDIS_PORT SECRET

The Node application needs `codec: 'json'`, `redisHome` and the same secret. lib/docs/backends/redis.md describes the keys and fields.

GET /                 all attributes of the session, as JSON
GET /set/NAME/VALUE   changes one attribute; VALUE is JSON
GET /logout           ends the session everywhere
"""

import base64
import hashlib
import hmac
import json
import sys
import time
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

import redis

PORT, REDIS_PORT, SECRET = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
COOKIE = "tribeline.sid"

store = redis.Redis(port=REDIS_PORT)

# Writes attributes only if the session still exists, and raises its version, by which the Node servers notice the change.
write = store.register_script("""
if redis.call('HEXISTS', KEYS[1], '~v') == 0 then return 0 end
redis.call('HINCRBY', KEYS[1], '~v', 1)
redis.call('HSET', KEYS[1], unpack(ARGV))
return 1
""")

# Keeps a session in the list of its user until the given time. Otherwise `users.endAll` could miss it.
relist = store.register_script("""
redis.call('ZADD', KEYS[1], 'GT', ARGV[2], ARGV[1])
local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2]
if last ~= 'inf' then redis.call('PEXPIREAT', KEYS[1], string.format('%d', last)) end
""")


def session_id(header):
    """The id in the session cookie, if our secret signed it: s:<id>.<HMAC-SHA-256 in base64 without padding>"""
    cookies = SimpleCookie(header or "")
    value = unquote(cookies[COOKIE].value) if COOKIE in cookies else ""
    name, _, signature = value.removeprefix("s:").rpartition(".")
    digest = hmac.new(SECRET.encode(), name.encode(), hashlib.sha256).digest()
    expected = base64.b64encode(digest).decode().rstrip("=")
    return name if name and hmac.compare_digest(signature.encode(), expected.encode()) else None


def key_of(name):
    """The end of the id in braces decides on which server of a Redis Cluster the session is."""
    return "tl:{%s}%s" % (name[-4:], name)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        name = session_id(self.headers.get("Cookie"))
        fields = store.hgetall(key_of(name)) if name else {}
        if b"~v" not in fields:
            return self.answer(401, "no session")
        key = key_of(name)
        # This is a use of the session. Redis waits a tenth longer than the interval.
        if b"~maxInactive" in fields:
            life = int(fields[b"~maxInactive"]) * 1100
            if b"~principal" in fields:
                relist(keys=[b"tl:user:" + fields[b"~principal"]], args=[name, int(time.time() * 1000) + 2 * life])
                if 0 <= store.pttl("tl:users") < life:
                    store.pexpire("tl:users", 2 * life)
            store.pexpire(key, life)
        _, action, *rest = self.path.split("/")
        if action == "logout":
            store.delete(key)
            return self.answer(200, "bye")
        if action == "set":
            attribute, value = (unquote(part) for part in rest)
            write(keys=[key], args=[attribute, json.dumps(json.loads(value), separators=(",", ":"))])
            return self.answer(200, "ok")
        # Names that begin with ~ belong to the library.
        own = {field.decode(): json.loads(value) for field, value in fields.items() if not field.startswith(b"~")}
        return self.answer(200, json.dumps(own))

    def answer(self, status, text):
        body = text.encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", PORT), Handler)
    print(f"listening on {server.server_port}", flush=True)
    server.serve_forever()
