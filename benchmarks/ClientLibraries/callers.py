"""python3 callers.py ROW HOST PORT CALLERS MILLISECONDS [HOOK]: as callers.js, with a thread for each caller."""
import os
import sys
import threading
import time

import redis

row, host, port, callers, milliseconds, *hook = sys.argv[1:]
if hook:
    sys.path.insert(0, os.path.dirname(hook[0]))
    import exactly_once
    exactly_once.install()

client = redis.Redis(host, int(port))
call = {
    "redis-py: SET": lambda key: client.set(key, "value"),
    "redis-py: transaction": lambda key: client.pipeline().incr(key).expire(key, 60).execute(),
}[row]
calls = [0] * int(callers)


def repeat(caller: int) -> None:
    while True:
        call(f"key{caller}")
        calls[caller] += 1


def end(failure: threading.ExceptHookArgs) -> None:
    print(repr(failure.exc_value), file=sys.stderr)
    os._exit(1)


threading.excepthook = end
for number in range(len(calls)):
    threading.Thread(target=repeat, args=(number,), daemon=True).start()
time.sleep(float(milliseconds) / 2000)
before, start = sum(calls), time.monotonic()
time.sleep(float(milliseconds) / 1000)
print((sum(calls) - before) / (time.monotonic() - start), flush=True)
os._exit(0)
