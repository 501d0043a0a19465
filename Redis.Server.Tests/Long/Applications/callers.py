"""The callers of Callers.cs with redis-py. Arguments: the sample's file, the row's name, 4 or 7 for the library's
version, and optionally "asyncio" or "rq"."""
import asyncio
import os
import subprocess
import sys
import threading
from typing import Any, NoReturn

from lines import done, missing, say, serve

SAMPLE_FILE, NAME, VERSION, *MODE = sys.argv[1:]
LOG, JOBS = f"{NAME}:log", f"{NAME}:jobs"
PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])"
CALLERS = 100

if VERSION == "7":
    sys.path.insert(0, os.environ.get("NEWER_PYTHONPATH") or missing("redis-py 7 (NEWER_PYTHONPATH)"))
try:
    import redis
    import redis.asyncio
    if MODE == ["rq"]:
        import rq
except ImportError as error:
    missing(error.name)

with open(SAMPLE_FILE) as file:
    SAMPLE = file.read()


def connect(module: Any) -> Any:
    names = {"Redis": module.Redis, "Sentinel": module.Sentinel}
    exec(SAMPLE, names)
    return names["redis"]


def start(client: Any, number: int) -> Any:
    return [
        lambda: client.rpush(LOG, number),
        lambda: client.pipeline(transaction=False).rpush(LOG, number).llen(LOG).execute(),
        lambda: client.pipeline().rpush(LOG, number).llen(LOG).execute(),
        lambda: client.register_script(PUSH)([LOG], [number]),
        lambda: client.lpop(JOBS),
        lambda: client.blpop(JOBS, 5),
    ][number % 6]()


def finish(number: int, result: Any) -> None:
    kind = number % 6
    if kind in (1, 2) and [type(one) for one in result] != [int, int]:
        raise ValueError(f"The results are {result}")
    if kind >= 4:
        done(int(result if kind == 4 else result[1]))


async def serve_with_asyncio() -> NoReturn:
    async def answer(number: int) -> None:
        try:
            finish(number, await start(client, number))
            say(f"+ {number}")
        except Exception as error:
            say(f"- {number} {type(error).__name__} {error}")

    client = connect(redis.asyncio)
    tasks = set()
    say("ready")
    while line := await asyncio.to_thread(sys.stdin.readline):
        task = asyncio.create_task(answer(int(line)))
        tasks.add(task)
        task.add_done_callback(tasks.discard)
    os._exit(0)


def run_worker(address: dict[str, Any]) -> None:
    settings = NAME.replace("-", "_")
    with open(f"{settings}.py", "w") as file:
        file.write(f"REDIS_HOST = {address['host']!r}\nREDIS_PORT = {address['port']}\n")
    worker = subprocess.run([sys.executable, "-m", "rq.cli", "worker", "--quiet", "-c", settings, NAME],
                            stdin=subprocess.DEVNULL)
    raise RuntimeError(f"The worker has ended with code {worker.returncode}")


if MODE == ["asyncio"]:
    asyncio.run(serve_with_asyncio())
elif MODE == ["rq"]:
    queue = rq.Queue(NAME, connection=connect(redis))
    threading.Thread(target=run_worker, args=[queue.connection.get_connection_kwargs()], daemon=True).start()
    serve(lambda number: queue.enqueue("os.write", 1, f"! {number}\n".encode()), CALLERS)
else:
    client = connect(redis)
    serve(lambda number: finish(number, start(client, number)), CALLERS)
