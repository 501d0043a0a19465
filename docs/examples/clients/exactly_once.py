"""Makes each write of redis-py 4.3 to 8 take effect once, also with asyncio:

    import exactly_once; exactly_once.install()

install(retry_for=60) resends for a minute instead of five, and install(client) protects only that client.

A write gets a random token (RAFT.ONCE), and is sent again with that token until its reply arrives. The logic is written
once, as coroutines. For the synchronous client they never suspend, so they need no event loop.
"""
from __future__ import annotations

import asyncio
import functools
import os
import re
import time
import traceback
from collections import deque
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Callable, Sequence

import redis
from redis import exceptions

VERSION = tuple(map(int, re.findall(r"\d+", redis.__version__)))
if not (4, 3) <= VERSION < (9,):
    raise ImportError(f"exactly_once.py does not support redis-py {redis.__version__}")

import redis.asyncio
from redis.backoff import NoBackoff
from redis.client import EMPTY_RESPONSE, NEVER_DECODE

# Any other read gets a token, which the server ignores.
READS = set("""BITCOUNT DBSIZE DUMP EVALSHA_RO EVAL_RO EXISTS FCALL_RO GET GETBIT GETRANGE HEXISTS HGET HGETALL HKEYS
    HLEN HMGET HSCAN HVALS KEYS LINDEX LLEN LRANGE MGET PTTL SCAN SCARD SCRIPT SELECT SISMEMBER SMEMBERS SSCAN STRLEN
    TTL TYPE WATCH XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZRANGE ZRANGEBYSCORE ZRANK ZREVRANGE ZSCAN
    ZSCORE""".split())
NO_TOKEN = set("""ACL ASKING AUTH BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG DEBUG DISCARD ECHO EXEC FAILOVER
    HELLO HIMPORT HOTKEYS INFO LASTSAVE LATENCY LOLWUT MEMORY MIGRATE MODULE MONITOR MULTI OBJECT PING PSUBSCRIBE PSYNC
    PUBSUB PUNSUBSCRIBE QUIT RAFT READONLY READWRITE REPLCONF REPLICAOF RESET ROLE SAVE SENTINEL SHUTDOWN SLAVEOF
    SLOWLOG SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE SYNC TIME UNSUBSCRIBE UNWATCH WAIT WAITAOF""".split())
NOT_WRITES = READS | NO_TOKEN
BLOCKING = re.compile(r"B[LRZ]|XREAD")
TRY_AGAIN = re.compile(r"(CLUSTERDOWN|HELD|LOADING|NOCLUSTER|NOTLEADER|TIMEOUT|TRYAGAIN|UNBLOCKED(?! client))\b")
FROM_SCRIPT = re.compile(r"HELD(?! This node)|TIMEOUT(?! no)|TRYAGAIN (?!Leadership|Too many|[Tt]his shard|$)")
INCONCLUSIVE = ("BUSY Redis", "MOVED ")  # they say nothing about an earlier attempt
STRIPPED_CODES = {exceptions.ClusterDownError: "CLUSTERDOWN ", exceptions.TryAgainError: "TRYAGAIN ",
                  exceptions.MovedError: "MOVED "}
LOGIN_FAILED = re.compile(r"Authentication|Authorization|CERTIFICATE_|_ALERT_")
POOL_EXHAUSTED = re.compile(r"Too many connections|No connection available")
ORDINARY_REDIS = re.compile(r"unknown command .RAFT\.ONCE", re.IGNORECASE)
RQ_WORKER = re.compile(r"rq\.(cli|scheduler|worker)")
CONNECTION_ERRORS = (redis.ConnectionError, redis.TimeoutError, OSError)
UNREACHABLE_FOR = 8  # seconds after which a call that is not in doubt fails, so that a cache can fall back
OUTCOME_UNKNOWN = "exactly_once.py has stopped resending, and the outcome is unknown"

Command = Sequence[Any]
# After NOSCRIPT, the caller loads the script and repeats the call. That call takes over a token that is in doubt.
unspent_token: ContextVar[tuple[Command, str] | None] = ContextVar("unspent_token", default=None)
is_reading: ContextVar[bool] = ContextVar("is_reading", default=False)
is_attempting: ContextVar[bool] = ContextVar("is_attempting", default=False)


class OutcomeUnknownError(redis.ConnectionError, redis.TimeoutError):
    """The call may or may not have taken effect. Without the hook, its caller would get one of the two base errors."""


class AttemptFailed(Exception):
    """Carries its cause past the retries of redis-py, which know no time limit."""


@functools.lru_cache(1024)
def name_of(word: str | bytes) -> str:
    name = word.decode() if isinstance(word, bytes) else word
    return name.partition(" ")[0].partition(".")[0].upper()


def says_try_again(reply: Any, name: str = "", is_resent: bool = True) -> bool:
    if not isinstance(reply, redis.ResponseError):
        return False
    text = STRIPPED_CODES.get(type(reply), "") + str(reply)
    is_from_script = name.startswith(("EVAL", "FCALL")) and FROM_SCRIPT.match(text)
    return bool(TRY_AGAIN.match(text)) and not is_from_script or is_resent and text.startswith(INCONCLUSIVE)


def says_ordinary_redis(reply: Any) -> bool:
    return isinstance(reply, redis.ResponseError) and bool(ORDINARY_REDIS.match(str(reply)))


def is_exhausted(pool: Any) -> bool:
    """Whether a BlockingConnectionPool would wait for a connection."""
    if hasattr(pool, "can_get_connection"):
        return not pool.can_get_connection()
    return hasattr(pool, "pool") and pool.pool.empty()


async def resolve(result: Any) -> Any:
    return await result if hasattr(result, "__await__") else result


async def read(connection: Any, count: int, is_binary: bool = False) -> list[Any]:
    replies: list[Any] = []
    is_reading.set(True)
    try:
        while len(replies) < count:
            try:
                replies.append(await resolve(connection.read_response(disable_decoding=is_binary)))
            except redis.ResponseError as error:
                replies.append(error)
    finally:
        is_reading.set(False)
    return replies


def loading_error(text: str, **options: Any) -> Exception:
    """For redis-py, LOADING ends the connection. The hook must still see whether later writes have run."""
    return redis.ResponseError(f"LOADING {text}") if is_reading.get() else redis.BusyLoadingError(text, **options)


class Releases:
    """The tokens of one pool and process whose replies have arrived. They are sent in front of a later request."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.tokens: deque[str] = deque()
        self.unused: list[str] = []
        self.was_closed = False
        self.created = self.due = self.paused_until = time.monotonic()

    def new_token(self) -> str:
        try:
            return self.unused.pop()
        except IndexError:  # many at a time, because each system call switches threads
            self.unused = re.findall(".{32}", os.urandom(4096).hex())
            return self.new_token()

    def is_due(self, now: float) -> bool:
        is_young = now < self.created + 1  # a forked job may end at any moment
        return is_young or now >= self.due or len(self.tokens) >= 1000

    def take(self, is_closing: bool = False) -> list[Command]:
        now = time.monotonic()
        if not (is_closing or self.is_due(now)):
            return []
        self.due = now + 0.25
        tokens = []
        try:
            while True:
                tokens.append(self.tokens.popleft())  # atomic, so that threads need no lock
        except IndexError:
            batches = [("RAFT.RELEASE", *tokens[start:start + 1000]) for start in range(0, len(tokens), 1000)]
            return batches if now >= self.paused_until else []


class Request:
    """A command or a transaction, with the token that it keeps."""

    def __init__(self, name: str, frames: list[Command], token: str, is_binary: bool = False) -> None:
        self.name = name
        self.frames = frames
        self.token = token
        self.is_binary = is_binary
        self.replies: list[Any] = []
        self.refusal: Exception | None = None

    @staticmethod
    def of_command(args: Command, options: dict[str, Any], token: str = "") -> Request:
        name, is_binary = name_of(args[0]), NEVER_DECODE in options
        if name in NOT_WRITES:
            return Request(name, [args], "", is_binary)
        token = token or os.urandom(16).hex()
        return Request(name, [(b"RAFT.ONCE", token, *args[0].split(), *args[1:])], token, is_binary)

    @staticmethod
    def of_transaction(commands: list[Command], is_write: bool) -> Request:
        token = os.urandom(16).hex() if is_write else ""
        once = [(b"RAFT.ONCE", token)] if is_write else []
        return Request("MULTI", [(b"MULTI",), *once, *commands, (b"EXEC",)], token)

    def on_replies(self, replies: list[Any], is_resent: bool) -> None:
        self.replies = replies
        self.refusal = None
        if isinstance(replies[-1], Exception):
            self.refusal = next((reply for reply in replies if says_try_again(reply, self.name, is_resent)), None)
        if self.name == "MULTI" and self.token:
            del replies[1]
            if isinstance(replies[-1], list):
                del replies[-1][0]


class Call:
    """A command, pipeline or transaction of the application, through all its attempts."""

    def __init__(self, client: Any, requests: list[Request], began: float, sends: int = 0) -> None:
        pool = client.connection_pool
        if getattr(pool, "once_releases", None) is None or pool.once_releases.pid != os.getpid():
            pool.once_releases = Releases()
        self.client = client
        self.releases: Releases = pool.once_releases
        self.pending = requests
        self.replies: list[Any] = []
        self.sends = sends
        self.retry_for: float = pool.once_retry_for
        self.deadline = began + self.retry_for
        self.longer_timeout = 0.0
        self.is_write = any(request.token for request in requests)
        self.is_for_ordinary_redis = False
        self.began = began  # of the latest attempt
        self.unreachable_since: float | None = None

    async def repeat(self, attempt: Callable[[], Any], sleep: Callable[[float], Any], failed: Any = None) -> Any:
        pause = 0.1
        while True:
            outer = is_attempting.set(True)
            try:
                if failed:
                    raise failed
                return await resolve(attempt())
            except AttemptFailed as failure:
                error = failure.__cause__
            except (redis.RedisError, OSError) as failure:
                if not self.pending:
                    raise
                error = failure
            finally:
                is_attempting.reset(outer)
            if not self.is_transient(error) or self.gives_up(error, pause):
                raise error
            if time.monotonic() + pause > self.deadline:
                raise OutcomeUnknownError(OUTCOME_UNKNOWN) from error
            await resolve(sleep(pause))
            pause, failed = min(2 * pause, 1), None
            self.began = time.monotonic()

    def gives_up(self, error: Any, pause: float) -> bool:
        """Whether a read, or a call that was never sent, has tried for long enough to reach a node."""
        if not isinstance(error, CONNECTION_ERRORS) or (self.is_write and self.sends):
            self.unreachable_since = None
            return False
        now = time.monotonic()
        took = now - self.began
        if now + pause > self.deadline:
            return True
        if self.unreachable_since is None:
            self.unreachable_since = now - min(took, 2)  # a long wait at one node says nothing about the others
            return False
        return now + pause + took > self.unreachable_since + UNREACHABLE_FOR and not self.is_of_worker()

    def is_of_worker(self) -> bool:
        """A worker would end at an error, or drop the job that it has taken."""
        modules = (frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_stack(None))
        return hasattr(self.client.connection_pool, "once_has_waited") or any(map(RQ_WORKER.match, modules))

    def is_transient(self, error: Any) -> bool:
        if isinstance(error, OutcomeUnknownError) or LOGIN_FAILED.search(f"{type(error).__name__} {error}"):
            return False
        if POOL_EXHAUSTED.match(str(error)):
            return self.sends > 0
        return isinstance(error, CONNECTION_ERRORS) or says_try_again(error, is_resent=self.sends > 0)

    async def attempt(self, connection: Any) -> None:
        connection = getattr(connection, "_conn", connection)  # bypass a client-side cache
        timeout = connection.socket_timeout
        began = None
        try:
            if self.sends:
                await self.prepare_resend(connection)
            elif self.client.connection:  # no pool has connected it, and a failure to connect is not a send
                await resolve(connection.connect())
            began = time.monotonic()
            await self.exchange(connection)
        except (redis.RedisError, OSError) as error:
            if began and any(BLOCKING.match(request.name) for request in self.pending):
                self.on_wait_ended(error, time.monotonic() - began, connection.socket_timeout)
            raise AttemptFailed from error
        finally:
            # A new connection has no unread replies, and may reach another node.
            if self.pending or connection.socket_timeout != timeout:
                connection.socket_timeout = timeout
                await resolve(connection.disconnect())

    def on_wait_ended(self, error: Exception, waited: float, timeout: float | None) -> None:
        has_timed_out = isinstance(error, redis.TimeoutError)
        if waited > 2:  # a node has kept the command blocked, so it was reached
            self.unreachable_since = None
        # A resent command that has stayed blocked for long had no stored reply that could expire.
        if self.sends == 1 or (waited > min(self.retry_for, 30) and not has_timed_out):
            self.deadline = time.monotonic() + self.retry_for
        # Each resend begins the wait anew, so it would never end if it is longer than the socket's timeout.
        if has_timed_out and timeout:
            self.longer_timeout = min(2 * timeout, self.deadline - time.monotonic())

    async def prepare_resend(self, connection: Any) -> None:
        if connection.socket_timeout and self.longer_timeout > connection.socket_timeout:
            await resolve(connection.disconnect())
            connection.socket_timeout = self.longer_timeout
        await resolve(connection.connect())
        if select := getattr(self.client, "once_select", None):
            await resolve(connection.send_command(*select))
            await resolve(connection.read_response())
        if time.monotonic() > self.deadline:
            raise OutcomeUnknownError(OUTCOME_UNKNOWN)

    async def exchange(self, connection: Any) -> None:
        releases = self.releases.take()
        frames = releases + [frame for request in self.pending for frame in request.frames]
        packed = connection.pack_commands(frames) if len(frames) > 1 else connection.pack_command(*frames[0])
        self.sends += 1
        answered = []
        try:
            await resolve(connection.send_packed_command(packed))
            for reply in await read(connection, len(releases)) if releases else ():
                if isinstance(reply, Exception) and not says_try_again(reply):
                    self.releases.paused_until = time.monotonic() + 60  # the cluster may be upgraded by then
            for request in self.pending:
                if request.token and BLOCKING.match(request.name):
                    self.client.connection_pool.once_has_waited = True
                replies = await read(connection, len(request.frames), request.is_binary)
                if request.token and any(map(says_ordinary_redis, replies[:2])):
                    self.on_ordinary_redis()
                request.on_replies(replies, self.sends > 1)
                answered.append(request)
        except redis.RedisError:
            self.settle(answered)
            raise
        self.settle(answered)
        if self.pending:
            raise self.pending[0].refusal

    def on_ordinary_redis(self) -> None:
        """No write has run, so the call is made again without the hook, unless it has changed the database."""
        self.is_for_ordinary_redis = all(request.name != "SELECT" for request in self.pending)
        self.client.connection_pool.once_releases = None
        self.client.connection_pool.once_paused_until = time.monotonic() + 60  # the address may lead to a node by then

    def settle(self, answered: list[Request]) -> None:
        """Keeps the replies that are final. The next attempt begins with the first request that has none."""
        final = 0
        while final < len(answered) and not answered[final].refusal:
            final += 1
        # To resend a request after a later write has taken effect would reorder them.
        if final < len(answered) and any(request.token and not request.refusal for request in answered[final:]):
            if self.sends > 1 or len(answered) < len(self.pending):
                raise OutcomeUnknownError(OUTCOME_UNKNOWN)
            final = len(answered)
        for request in answered[:final]:
            self.replies += request.replies
            if request.name == "SELECT" and not isinstance(request.replies[0], Exception):
                self.client.once_select = request.frames[0]
            # A late copy of a request that was sent twice would run after the release.
            if request.token and self.sends == 1 and not request.refusal:
                self.releases.tokens.append(request.token)
        self.pending = self.pending[final:]


def synchronous(function: Callable[..., Any]) -> Callable[..., Any]:
    def run(*args: Any, **options: Any) -> Any:
        try:
            function(*args, **options).send(None)
        except StopIteration as done:
            return done.value
    return run


def suspend_retries(retry: Any) -> None:
    """During an attempt, redis-py's own attempts to connect would multiply the hook's time limits."""
    original, never = retry.call_with_retry, retry(NoBackoff(), 0)
    retry.call_with_retry = lambda self, *args, **options: original(
        never if is_attempting.get() else self, *args, **options)


def patch(module: Any, adapt: Callable[..., Any], sleep: Callable[[float], Any]) -> None:
    class Replay:
        """Stands in for the connection, so that redis-py itself turns the replies into results and exceptions."""

        def __init__(self, call: Call) -> None:
            self.replies = iter(call.replies)

        def pack_commands(self, commands: Any) -> None:
            pass

        @adapt
        async def send_packed_command(self, packed: None) -> None:
            pass

        @adapt
        async def read_response(self, disable_decoding: bool = False) -> Any:
            reply = next(self.replies)
            if isinstance(reply, Exception):
                raise reply
            return reply

    def around(owner: type, method: str, wrapper: Callable[..., Any]) -> None:
        original = getattr(owner, method, None)
        if original is None:
            raise RuntimeError(f"exactly_once.py does not support this redis-py, which lacks {method}")

        async def hooked(self: Any, *args: Any, **options: Any) -> Any:
            pool = getattr(self, "connection_pool", None)  # a client whose constructor has failed is closed too
            is_paused = time.monotonic() < getattr(pool, "once_paused_until", 0)
            if getattr(pool, "once_retry_for", None) is None or is_paused:
                return await resolve(original(self, *args, **options))
            return await wrapper(original, self, *args, **options)
        setattr(owner, method, functools.wraps(original)(adapt(hooked)))

    async def command(original: Any, client: Any, *args: Any, once_failed: Any = None, **options: Any) -> Any:
        name = name_of(args[0])
        if name in ("MULTI", "EXEC", "DISCARD"):
            client.once_in_multi = name == "MULTI"
        is_in_transaction = getattr(client, "watching", False) or getattr(client, "once_in_multi", False)
        is_cached = name in READS and getattr(client.connection_pool, "cache", None) is not None
        is_part_of_attempt = getattr(client, "once_call", None)  # a pipeline loads its scripts
        if name in NO_TOKEN or is_in_transaction or is_cached or is_part_of_attempt:
            return await resolve(original(client, *args, **options))
        token, began, failed = once_failed or ("", time.monotonic(), None)
        sends = int(isinstance(failed, AttemptFailed))
        if name.startswith("EVAL") and (unspent := unspent_token.get()):
            token, sends = (unspent[1], 1) if unspent[0] == args[2:] else ("", 0)
            unspent_token.set(None)
        request = Request.of_command(args, options, token)
        call = Call(client, [request], began, sends)
        try:
            return await call.repeat(lambda: original(client, *args, once_call=call, **options), sleep, failed)
        except exceptions.NoScriptError:
            unspent_token.set((args[2:], request.token) if call.sends > 1 else None)
            raise

    async def send_command(original: Any, client: Any, connection: Any, name: str, *args: Any,
                           once_call: Call | None = None, **options: Any) -> Any:
        if once_call and once_call.pending:
            await once_call.attempt(connection)
        if once_call is None or once_call.is_for_ordinary_redis:
            return await resolve(original(client, connection, name, *args, **options))
        return await resolve(client.parse_response(Replay(once_call), name, **options))

    async def execute(original: Any, pipeline: Any, raise_on_error: bool = True) -> Any:
        stack, scripts, is_explicit = pipeline.command_stack, pipeline.scripts, pipeline.explicit_transaction
        names = {name_of(args[0]) for args, _ in stack}
        is_transaction = is_explicit or getattr(pipeline, "is_transaction", pipeline.transaction)
        cannot_have_token = names & NO_TOKEN if is_transaction else "MULTI" in names
        if pipeline.watching or cannot_have_token or names <= NO_TOKEN:
            return await resolve(original(pipeline, raise_on_error))
        if is_transaction:
            commands = [args for args, options in stack if EMPTY_RESPONSE not in options]
            requests = [Request.of_transaction(commands, is_write=not names <= READS)]
        else:
            requests = [Request.of_command(args, options) for args, options in stack]

        def attempt() -> Any:  # a failure resets the pipeline
            pipeline.command_stack, pipeline.scripts, pipeline.explicit_transaction = stack, scripts, is_explicit
            return original(pipeline, raise_on_error)
        pipeline.once_call = Call(pipeline, requests, time.monotonic())
        try:
            return await pipeline.once_call.repeat(attempt, sleep)
        finally:
            pipeline.once_call = None

    async def send_pipeline(original: Any, pipeline: Any, connection: Any, *args: Any) -> Any:
        call = getattr(pipeline, "once_call", None)
        if call and call.pending:
            await call.attempt(connection)
        is_answered = call and not call.is_for_ordinary_redis
        return await resolve(original(pipeline, Replay(call) if is_answered else connection, *args))

    async def close(original: Any, client: Any, *args: Any, **options: Any) -> Any:
        pool = client.connection_pool
        releases = getattr(pool, "once_releases", None)
        # A pool that has outlived a client is shared. It keeps its connections, and releases with its later calls.
        is_last = releases and (getattr(client, "auto_close_connection_pool", False) or not releases.was_closed)
        if is_last and releases.pid == os.getpid():
            releases.was_closed = True
            with suppress(Exception):  # the replies then expire
                await send_last(pool, client.connection, releases.take(is_closing=True))
        return await resolve(original(client, *args, **options))

    async def send_last(pool: Any, own: Any, frames: list[Command]) -> None:
        """Waits for no reply, so that a silent node holds up no close."""
        if not frames or (not own and is_exhausted(pool)):
            return
        outer, connection = is_attempting.set(True), None
        try:
            connection = own or await resolve(pool.get_connection(*["RAFT.RELEASE"] if VERSION < (5, 3) else []))
            await resolve(connection.send_packed_command(connection.pack_commands(frames), check_health=False))
        finally:
            is_attempting.reset(outer)
            if connection:
                await resolve(connection.disconnect())
            if connection and not own:
                await resolve(pool.release(connection))

    around(module.Redis, "aclose" if hasattr(module.Redis, "aclose") else "close", close)
    around(module.Redis, "execute_command", command)
    around(module.Redis, "_send_command_parse_response", send_command)
    around(module.Pipeline, "immediate_execute_command", command)
    around(module.Pipeline, "execute", execute)
    around(module.Pipeline, "_execute_pipeline", send_pipeline)
    around(module.Pipeline, "_execute_transaction", send_pipeline)


def add_shortcut(owner: Any) -> None:
    """Makes the first attempt of an ordinary call without the coroutines, which cost as much as redis-py itself."""
    general, general_send = owner.execute_command, owner._send_command_parse_response

    def is_final(error: Exception, name: str) -> bool:
        return isinstance(error, redis.ResponseError) and not says_try_again(error, name, is_resent=False)

    @functools.wraps(general)
    def command(client: Any, *args: Any, **options: Any) -> Any:
        pool, name, began = client.connection_pool, name_of(args[0]), time.monotonic()
        releases = getattr(pool, "once_releases", None)
        if (not releases or releases.is_due(began) or releases.pid != os.getpid() or name in NO_TOKEN
                or name == "SELECT" or BLOCKING.match(name) or getattr(client, "once_in_multi", False)
                or unspent_token.get() or getattr(pool, "cache", None) is not None):
            return general(client, *args, **options)
        token = "" if name in READS else releases.new_token()
        outer = is_attempting.set(True)
        try:
            result = general.__wrapped__(client, *args, once_token=token, **options)
        except (AttemptFailed, redis.RedisError, OSError) as error:
            if says_ordinary_redis(error):
                return general(client, *args, **options)
            if not is_final(error, name):
                return general(client, *args, once_failed=(token, began, error), **options)
            releases.tokens += [token] if token else []
            raise
        finally:
            is_attempting.reset(outer)
        releases.tokens += [token] if token else []
        return result

    def send(client: Any, connection: Any, name: str, *args: Any, once_token: str | None = None, **options: Any) -> Any:
        if once_token is None:
            return general_send(client, connection, name, *args, **options)
        if client.connection:
            connection.connect()
        try:
            connection.send_command(*((b"RAFT.ONCE", once_token, *args[0].split(), *args[1:]) if once_token else args))
            return client.parse_response(connection, name, **options)
        except (redis.RedisError, OSError) as error:
            if is_final(error, name_of(name)):
                raise
            connection.disconnect()
            raise AttemptFailed from error

    owner.execute_command, owner._send_command_parse_response = command, send


def refuse_cluster(*args: Any, **options: Any) -> None:
    raise TypeError("exactly_once.py supports only redis.Redis and redis.asyncio.Redis, and no cluster clients")


def install(client: Any = None, *, retry_for: float = 300) -> None:
    """Protects all clients of the process, or only those that share the pool of the given one.

    A call is resent for retry_for seconds, which must be well below the cluster's once-retention.
    """
    if client is None:
        redis.ConnectionPool.once_retry_for = redis.asyncio.ConnectionPool.once_retry_for = retry_for
        for cluster in (redis.RedisCluster, redis.asyncio.RedisCluster):
            cluster.__init__ = cluster.execute_command = cluster.pipeline = refuse_cluster
    elif isinstance(client, (redis.Redis, redis.asyncio.Redis)):
        client.connection_pool.once_retry_for = retry_for
    else:
        refuse_cluster()


for parser in (redis.connection.DefaultParser, redis.asyncio.connection.DefaultParser):
    parser.EXCEPTION_CLASSES["LOADING"] = loading_error
suspend_retries(redis.retry.Retry)
suspend_retries(redis.asyncio.retry.Retry)
patch(redis.client, synchronous, time.sleep)
add_shortcut(redis.Redis)
patch(redis.asyncio.client, lambda function: function, asyncio.sleep)
