"""Writes through redis-py all the time while slots move and leaders die, until the key moving:stop exists: moving.py PORT... It finds there what it wrote last."""
import logging
import sys
import time
from redis.cluster import ClusterNode, RedisCluster

logging.disable()  # of each MOVED it is sent


def connect():
    return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", int(port)) for port in sys.argv[1:]], reinitialize_steps=1, decode_responses=True)


def repeat(command, *arguments):
    global cluster
    deadline = time.monotonic() + 60
    while True:
        try:
            return getattr(cluster, command)(*arguments)
        except Exception:  # version 4.3 cannot always look up a cluster anew that has another leader: a new client can
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)
            try:
                cluster = connect()
            except Exception:
                pass


cluster = connect()
writes = n = 0
while not repeat("exists", "moving:stop"):
    n += 1
    for key in range(50):
        name = f"moving:py:{key}"
        found = repeat("get", name)
        assert int(found or 0) == n - 1, f"{name} is {found}, and {n - 1} was acknowledged"
        repeat("set", name, n)
        writes += 1
        time.sleep(0.002)  # others want to work, too
print(writes)
