"""huey with a worker. Argument: the port of a node."""
import logging
import sys

from lines import done, missing, serve

try:
    from huey import RedisHuey
except ImportError:
    missing("huey")

logging.getLogger("huey").setLevel(logging.CRITICAL)  # it goes on by itself
huey = RedisHuey("walk", port=int(sys.argv[1]), results=False)


@huey.task()
def walk(number):
    done(number)


huey.create_consumer(workers=2).start()
serve(walk)
