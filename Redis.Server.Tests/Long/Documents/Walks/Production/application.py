"""Writes and pops with the client that a sample of the manual creates, and records each outcome in a ledger.

Usage: application.py NAME SAMPLE LEDGER. It ends, after its requests in flight, once the file LEDGER.NAME.stop exists.
"""
import itertools
import os
import sys
import threading
import time

from redis.exceptions import RedisError
from redis.sentinel import Sentinel

name, sample, path = sys.argv[1:]
ledger = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)


def write(redis, job):
    redis.pipeline(transaction=True).sadd("written", job).lpush("jobs", job).execute()
    return job


def pop(redis, _):
    reply = redis.brpop("jobs", 1)
    return reply and reply[1].decode()


def probe(redis, _):
    """Follows a failure, so that an outage counts as one failed pop, and excuses only one lost job."""
    redis.exists("jobs")


def work(action, worker):
    scope = {"Sentinel": Sentinel}
    exec(sample, scope)
    step = action
    for number in itertools.count():
        if os.path.exists(f"{path}.{name}.stop"):
            return
        try:
            if job := step(scope["redis"], f"{worker}-{number}"):
                os.write(ledger, f"{worker} {step.__name__} {job}\n".encode())
            step = action
        except (RedisError, OSError) as error:
            os.write(ledger, f"{worker} {step.__name__}-failed {error!r}\n".encode())
            step = probe
        time.sleep(0.1)


workers = [threading.Thread(target=work, args=(action, f"{name}/{action.__name__}{number}"))
           for action in (pop, write) for number in range(3)]
for thread in workers:
    thread.start()
for thread in workers:
    thread.join()
os.write(ledger, f"{name} ended -\n".encode())
