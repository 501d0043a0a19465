import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.exceptions import BusyLoadingError, ClusterDownError, ConnectionError, MovedError, ResponseError, TimeoutError, TryAgainError
from redis.retry import Retry

AGAIN = ("CLUSTERDOWN", "HELD", "LOADING", "NOCLUSTER", "NOTLEADER", "TIMEOUT", "TRYAGAIN", "UNBLOCKED")


class Cluster:
    """Finds the leader. Whatever is sent takes effect once, however often that takes."""

    def __init__(self, *addresses):
        self.nodes = [self.connect(host, port) for host, port in addresses]

    @staticmethod
    def connect(host, port):
        return redis.Redis(host, port, socket_timeout=5, retry=Retry(NoBackoff(), 0), decode_responses=True)

    def call(self, *command, patience=60):
        def send(node, token):
            answer = node.execute_command("RAFT.ONCE", token, *command)
            convert = node.response_callbacks.get(command[0].upper())
            return convert(answer) if convert else answer

        return self.repeat(send, patience)

    def transaction(self, *commands, patience=60):
        """All of them or none: [("INCR", "visits"), …]."""
        def send(node, token):
            with node.pipeline() as pipeline:
                for command in [("RAFT.ONCE", token), *commands]:
                    pipeline.execute_command(*command)
                return pipeline.execute()[1:]

        return self.repeat(send, patience)

    def repeat(self, send, patience):
        token = uuid.uuid4().hex
        deadline = time.monotonic() + patience
        while True:
            try:
                return send(self.nodes[0], token)
            except (ClusterDownError, TryAgainError, BusyLoadingError, ConnectionError, TimeoutError) as again:
                error = again
            except ResponseError as answer:
                error = answer
                code, _, rest = str(answer).partition(" ")
                if isinstance(answer, MovedError) or code == "MOVED":
                    moved = answer if isinstance(answer, MovedError) else MovedError(rest)
                    self.nodes.insert(0, self.connect(moved.host, moved.port))
                    del self.nodes[8:]
                    continue
                if code not in AGAIN:
                    raise
            if time.monotonic() > deadline:
                raise error
            self.nodes.append(self.nodes.pop(0))  # another one may know better
            time.sleep(0.1)
