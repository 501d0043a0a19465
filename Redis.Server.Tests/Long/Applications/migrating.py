"""redis-py appends numbers to a list. Arguments: the Sentinels' ports, and optionally a CA file and two passwords."""
import os
import sys

from lines import missing, serve

sys.path.insert(0, os.environ.get("NEWER_PYTHONPATH", ""))
try:
    from redis.sentinel import Sentinel
except ImportError:
    missing("redis-py")

ports, *secrets = sys.argv[1:]
to_master, to_sentinels = {"socket_timeout": 5}, {"socket_timeout": 5}
if secrets:
    to_master.update(ssl=True, ssl_ca_certs=secrets[0], password=secrets[1])
    to_sentinels.update(ssl=True, ssl_ca_certs=secrets[0], password=secrets[2])

sentinels = [("127.0.0.1", int(port)) for port in ports.split(",")]
redis = Sentinel(sentinels, sentinel_kwargs=to_sentinels).master_for("mymaster", **to_master)
serve(lambda number: redis.rpush("redis-py", number))
