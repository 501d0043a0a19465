"""RQ with a worker; both connect alike. Arguments: the Sentinels' ports, or the one of a node."""
import os
import subprocess
import sys
import threading

from lines import done, missing, serve

try:
    from redis import Redis
    from redis.sentinel import Sentinel
    from rq import Queue
except ImportError:
    missing("RQ")

PORTS = "SENTINEL_PORTS"  # the worker reads its settings from this file

if len(sys.argv) > 1 and __name__ == "__main__":
    os.environ[PORTS] = " ".join(sys.argv[1:])
ADDRESSES = [("127.0.0.1", int(port)) for port in os.environ[PORTS].split()]
if len(ADDRESSES) > 1:
    SENTINEL = {"INSTANCES": ADDRESSES}
else:
    REDIS_HOST, REDIS_PORT = ADDRESSES[0]


def walk(number):
    done(number)


def supervise():
    """As a service manager does: a worker that loses its server while it is at work ends."""
    directory = os.path.dirname(os.path.abspath(__file__))
    while True:
        subprocess.run(
            [sys.executable, "-m", "rq.cli", "worker", "--quiet", "--worker-class", "rq.SimpleWorker",
             "--path", directory, "--config", "queue_rq"], stderr=subprocess.DEVNULL)


if __name__ == "__main__":
    queue = Queue(connection=Sentinel(ADDRESSES).master_for("mymaster") if len(ADDRESSES) > 1 else Redis(*ADDRESSES[0]))
    threading.Thread(target=supervise, daemon=True).start()
    serve(lambda number: queue.enqueue("queue_rq.walk", number, result_ttl=0))
