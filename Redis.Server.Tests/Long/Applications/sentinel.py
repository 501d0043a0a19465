"""redis-py finds its master through Sentinels. Arguments: their ports."""
import sys
import threading

from lines import done, missing, serve

try:
    from redis import ConnectionError, TimeoutError
    from redis.sentinel import MasterNotFoundError, Sentinel
except ImportError:
    missing("redis-py")

sentinel = Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]], socket_timeout=2)
redis = sentinel.master_for("mymaster")


def hear():
    while True:
        try:
            # Closed here: closed by the garbage collector, it may wait for a lock that this very thread holds.
            with redis.pubsub(ignore_subscribe_messages=True) as subscriber:
                subscriber.subscribe("news:python")
                while True:
                    message = subscriber.get_message(timeout=1)
                    if message:
                        done(int(message["data"]))
        except (ConnectionError, TimeoutError, MasterNotFoundError):
            pass  # looks for the next one


def write(number):
    redis.set(f"python:{number}", number)
    redis.publish("news:python", number)


threading.Thread(target=hear, daemon=True).start()
serve(write)
