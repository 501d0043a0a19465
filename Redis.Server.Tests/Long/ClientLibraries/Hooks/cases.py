"""The edge cases of exactly_once.py, which must be on the path. Arguments: the ports of a node and of an ordinary
Redis, and those of unittest."""
import asyncio
import inspect
import math
import os
import socket
import subprocess
import sys
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import exactly_once
import redis
import redis.asyncio
from redis.backoff import NoBackoff

PORT = int(sys.argv.pop(1))
ORDINARY_PORT = int(sys.argv.pop(1))
proxy = subprocess.Popen([sys.executable, os.path.join(os.path.dirname(__file__), "faulty_proxy.py"), str(PORT)],
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE)
PROXY_PORT = int(proxy.stdout.readline())
HAS_RESP3 = int(redis.__version__.split(".")[0]) >= 5
REFUSALS = ["TIMEOUT not committed yet", "TIMEOUT no reply from leader", "CLUSTERDOWN No raft leader", "TRYAGAIN",
            "TRYAGAIN Leadership is being transferred", "NOTLEADER Failed to proxy command", "HELD This node is held",
            "NOCLUSTER No Raft Cluster", "LOADING Raft module is loading data",
            "UNBLOCKED the same request was sent again"]
node = redis.Redis("127.0.0.1", PORT, decode_responses=True)
control = redis.Redis("127.0.0.1", PROXY_PORT, decode_responses=True, encoding_errors="replace")


def fault(*order: Any) -> Any:
    return control.execute_command("FAULT", *order)


def sent(word: str) -> list[list[str]]:
    return [line.split() for line in fault("LOG") if word in line.split()]


def later(seconds: float, action: Any, *args: Any) -> None:
    threading.Timer(seconds, action, args).start()


def stored_bytes() -> int:
    return node.info("memory")["used_memory_once_answers"]


def eventually(condition: Any) -> bool:
    deadline = time.monotonic() + 20
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.02)
    return condition()


class Synchronous(unittest.TestCase):
    module: Any = redis
    options: dict[str, Any] = {}

    def setUp(self) -> None:
        self.loop = asyncio.new_event_loop()
        asyncio.set_event_loop(self.loop)
        self.addCleanup(self.loop.close)
        node.flushall()
        fault("RESET")
        self.redis = self.connect()

    def connect(self, retry_for: float = 20, **options: Any) -> Any:
        client = self.module.Redis(**{"host": "127.0.0.1", "port": PROXY_PORT, "decode_responses": True,
                                      **self.options, **options})
        exactly_once.install(client, retry_for=retry_for)
        self.addCleanup(lambda: self.wait(client.connection_pool.disconnect()))
        return client

    def wait(self, result: Any) -> Any:
        return self.loop.run_until_complete(result) if inspect.isawaitable(result) else result

    def make_release_due(self) -> None:
        time.sleep(0.3)

    def close(self, client: Any) -> None:
        self.wait(getattr(client, "aclose", client.close)())

    def test_a_cut_write_runs_once_with_its_callback(self) -> None:
        fault("CUT", "INCRBYFLOAT", 2)
        self.assertEqual(self.wait(self.redis.incrbyfloat("n", 1.5)), 1.5)
        attempts = sent("INCRBYFLOAT")
        self.assertEqual(attempts, [attempts[0]] * 3)

    def test_a_command_of_two_words_has_a_token(self) -> None:
        fault("CUT", "XGROUP", 1)
        self.assertIs(self.wait(self.redis.xgroup_create("s", "g", mkstream=True)), True)

    def test_each_refusal_is_resent(self) -> None:
        for count, text in enumerate(REFUSALS):
            fault("REPLY", "INCRBY", 1, text)
            self.assertEqual(self.wait(self.redis.incr("n")), 2 * count + 1)
            fault("REPLY", "EXEC", 1, text)
            self.assertEqual(self.wait(self.redis.pipeline().incr("n").execute()), [2 * count + 2])

    def test_an_error_that_hides_an_earlier_attempt_is_not_final(self) -> None:
        for count, text in enumerate(("BUSY Redis is busy running a script.", "MOVED 1 127.0.0.1:1"), start=1):
            fault("REPLY", "INCRBY", 1, text)
            self.assertRaises(redis.ResponseError, lambda: self.wait(self.redis.incr("n")))
            fault("CUT", "INCRBY", 1)
            fault("REPLY", "INCRBY", 1, text)
            self.assertEqual(self.wait(self.redis.incr("n")), count)

    def test_a_read_is_resent_without_a_token(self) -> None:
        fault("REPLY", "GET", 1, "TIMEOUT no quorum for read")
        self.assertIsNone(self.wait(self.redis.get("n")))
        self.assertEqual(self.wait(self.redis.pipeline().get("n").execute()), [None])
        self.assertEqual(sent("RAFT.ONCE"), [])

    def test_a_pipeline_continues_at_the_first_missing_reply(self) -> None:
        node.set("binary", "x")
        fault("CUT", "b", 1)
        pipeline = self.redis.pipeline(transaction=False).llen("l").rpush("l", "a").rpush("l", "b").ping()
        results = self.wait(pipeline.dump("binary").incr("l").set("k", 1).execute(raise_on_error=False))
        self.assertEqual(results[:5], [0, 1, 2, True, node.dump("binary")])
        self.assertIn("WRONGTYPE", str(results[5]))
        self.assertIs(results[6], True)

    def test_a_refused_pipeline_keeps_its_order(self) -> None:
        fault("REPLY", "RPUSH", 2, "CLUSTERDOWN No raft leader")
        self.assertEqual(self.wait(self.redis.pipeline(False).rpush("l", "a").rpush("l", "b").execute()), [1, 2])

    def test_an_overtaken_write_is_not_resent(self) -> None:
        for text in ("TRYAGAIN Too many writes wait to be committed", "LOADING Raft module is loading data"):
            node.delete("l")
            fault("REPLY", "a", 1, text)
            with self.assertRaises(redis.RedisError):
                self.wait(self.redis.pipeline(False).rpush("l", "a").rpush("l", "b").execute())
            self.assertEqual(node.lrange("l", 0, -1), ["b"])

    def test_a_resend_keeps_the_database(self) -> None:
        fault("CUT", "INCRBY", 1)
        self.assertEqual(self.wait(self.redis.pipeline(False).select(3).incr("n").select(0).execute()), [True, 1, True])
        self.assertIsNone(node.get("n"))

    def test_a_cut_transaction_runs_once(self) -> None:
        fault("CUT", "EXEC", 2)
        pipeline = self.redis.pipeline().incr("n").mget([]).hset("h", "f", "v").hgetall("h")
        self.assertEqual(self.wait(pipeline.execute()), [1, [], 1, {"f": "v"}])
        self.assertEqual(self.wait(pipeline.incr("n").execute()), [2])

    def test_errors_of_a_transaction_name_their_command(self) -> None:
        with self.assertRaisesRegex(redis.ResponseError, r"Command # 2 \(LPOP n\).*WRONGTYPE"):
            self.wait(self.redis.pipeline().incr("n").lpop("n").execute())
        with self.assertRaisesRegex(redis.ResponseError, r"Command # 2 \(NOTHING\)"):
            self.wait(self.redis.pipeline().incr("n").execute_command("NOTHING").execute())
        self.assertEqual(node.get("n"), "1")

    def test_watch_works_as_without_the_hook(self) -> None:
        pipeline = self.redis.pipeline()
        for is_changed in (False, True):
            self.wait(pipeline.watch("n"))
            self.assertEqual(self.wait(pipeline.llen("l")), 0)
            pipeline.multi()
            pipeline.incr("n")
            if is_changed:
                node.set("n", 5)
                self.assertRaises(redis.WatchError, lambda: self.wait(pipeline.execute()))
            else:
                self.assertEqual(self.wait(pipeline.execute()), [1])
        increment = lambda pipeline: (pipeline.multi(), pipeline.incr("n"))
        self.assertEqual(self.wait(self.redis.transaction(increment, "n")), [6])
        self.assertEqual(sent("RAFT.ONCE"), [])

    def test_a_transaction_whose_watch_was_lost_does_not_run(self) -> None:
        pipeline = self.redis.pipeline()
        self.wait(pipeline.watch("n"))
        fault("CLOSE")
        pipeline.multi()
        self.assertRaises(redis.WatchError, lambda: self.wait(pipeline.incr("n").execute()))
        self.assertIsNone(node.get("n"))

    def test_commands_that_cannot_have_a_token_work(self) -> None:
        self.assertEqual(self.wait(self.redis.pipeline().incr("n").ping().time().execute())[:2], [1, True])
        self.assertFalse(self.wait(self.redis.client_unblock(999999)))
        own = ("RAFT.ONCE", uuid.uuid4().hex, "INCR", "n")
        self.assertEqual([self.wait(self.redis.execute_command(*own)) for _ in range(2)], [2, 2])
        replies = [self.wait(self.redis.execute_command(*line.split())) for line in ("MULTI", "INCR n", "EXEC")]
        self.assertEqual(replies, ["OK", "QUEUED", [3]])

    def test_a_subscription_works(self) -> None:
        subscription = self.connect(port=PORT).pubsub()
        self.wait(subscription.subscribe("news"))
        self.assertEqual(self.wait(subscription.get_message(timeout=10))["type"], "subscribe")
        fault("CUT", "first", 1)
        for text in ("first", "second"):
            self.wait(self.redis.publish("news", text))
            self.assertEqual(self.wait(subscription.get_message(timeout=10))["data"], text)

    def test_a_script_is_loaded_and_runs_once(self) -> None:
        source = "return redis.call('INCR', KEYS[1]) -- " + uuid.uuid4().hex
        script = self.redis.register_script(source)
        fault("DROP", "EVALSHA", 1)
        self.assertEqual(self.wait(script(["n"])), 1)
        late_copy = sent("EVALSHA")[0]
        self.assertEqual(node.execute_command(*late_copy), 1)
        pipeline = self.redis.pipeline()
        self.wait(self.redis.register_script(source + "2")(["n"], client=pipeline))
        fault("CUT", "LOAD", 1)
        fault("CUT", "EXEC", 1)
        self.assertEqual(self.wait(pipeline.execute()), [2])

    def test_the_error_of_a_script_is_final(self) -> None:
        for text in ("TIMEOUT of mine", "TRYAGAIN later", "HELD by another"):
            with self.assertRaises(redis.ResponseError):
                self.wait(self.redis.eval("return redis.error_reply(ARGV[1])", 0, text))
        self.assertEqual(len(sent("EVAL")), 3)

    def test_a_cut_lock_is_taken_and_released(self) -> None:
        lock = self.redis.lock("lock", timeout=60)
        fault("CUT", "SET", 1)
        self.assertTrue(self.wait(lock.acquire(blocking=False)))
        fault("CUT", "EVALSHA", 2)
        self.wait(lock.release())
        self.assertEqual(node.exists("lock"), 0)

    def test_a_pop_survives_the_sockets_timeout(self) -> None:
        node.rpush("jobs", "a", "b")
        fault("HANG", "BLPOP", 1)
        self.assertEqual(list(self.wait(self.connect(socket_timeout=1).blpop("jobs", 0))), ["jobs", "a"])

    def test_a_wait_longer_than_the_sockets_timeout_ends(self) -> None:
        self.assertIsNone(self.wait(self.connect(port=PORT, socket_timeout=0.6).blpop("jobs", 1)))

    def test_an_endless_wait_still_ends_with_a_timeout(self) -> None:
        with self.assertRaises(redis.TimeoutError):
            self.wait(self.connect(port=PORT, retry_for=1, socket_timeout=0.3).blpop("none", 0))

    def test_the_limit_of_a_wait_counts_from_each_loss(self) -> None:
        later(2.5, fault, "CLOSE")
        later(5.5, fault, "CLOSE")
        later(6.5, node.rpush, "jobs", "a")
        self.assertEqual(list(self.wait(self.connect(retry_for=2).blpop("jobs", 0))), ["jobs", "a"])

    def test_resending_stops_at_the_limit(self) -> None:
        client = self.connect(retry_for=1)
        fault("DROP", "n", 1000000)
        for call in (lambda: client.incr("n"), lambda: client.blpop("n", 0), client.pipeline().incr("n").execute):
            with self.assertRaisesRegex(redis.ConnectionError, "outcome is unknown"):
                self.wait(call())
            self.assertEqual(len({tuple(words) for words in sent("n")}), 1)

    def test_a_wrong_password_fails_at_once(self) -> None:
        client = self.connect(username="nobody", password="wrong", retry=self.module.retry.Retry(NoBackoff(), 0))
        with self.assertRaisesRegex(redis.RedisError, "invalid username-password"):
            self.wait(client.incr("n"))

    def test_a_single_connection_is_reused(self) -> None:
        client = self.connect(single_connection_client=True)
        fault("CUT", "INCRBY", 1)
        self.assertEqual([self.wait(client.incr("n")) for _ in range(2)], [1, 2])
        self.close(client)

    def test_only_tokens_that_were_sent_once_are_released(self) -> None:
        fault("CUT", "twice", 1)
        for key in ("once", "twice"):
            self.wait(self.redis.incr(key))
        self.assertRaises(redis.ResponseError, lambda: self.wait(self.redis.incr("once", "no number")))
        self.make_release_due()
        self.wait(self.redis.get("once"))
        log = [line.split() for line in fault("LOG")]
        released = [token for words in log if words[0] == "RAFT.RELEASE" for token in words[1:]]
        self.assertEqual(released, [words[1] for words in log if words[2:4] == ["INCRBY", "once"]])

    def test_a_release_frees_the_replies_of_a_large_pipeline(self) -> None:
        client = self.connect(port=PORT)
        node.rpush("jobs", *["x" * 1000] * 2500)
        before = node.info("memory")["used_memory_once_answers"]
        pipeline = client.pipeline(transaction=False)
        for _ in range(2500):
            pipeline.lpop("jobs")
        self.wait(pipeline.execute())
        self.assertGreater(node.info("memory")["used_memory_once_answers"], before + 2500000)
        self.wait(client.incr("n"))
        self.assertLess(node.info("memory")["used_memory_once_answers"], before + 500000)

    def test_a_closed_client_releases_its_replies(self) -> None:
        for options in ({}, {"single_connection_client": True}):
            node.rpush("jobs", "x" * 1000000)
            before = stored_bytes()
            client = self.connect(port=PORT, **options)
            self.wait(client.lpop("jobs"))
            self.close(client)
            self.assertTrue(eventually(lambda: stored_bytes() < before + 500000))

    def test_a_close_waits_for_no_reply(self) -> None:
        self.wait(self.redis.incr("n"))
        fault("HANG", "RAFT.RELEASE", 1)
        self.close(self.redis)
        log = []
        self.assertTrue(eventually(lambda: log.extend(sent("RAFT.RELEASE")) or log))

    def test_a_close_waits_for_no_connection(self) -> None:
        for is_single in (True, False):
            pool = self.module.BlockingConnectionPool(host="127.0.0.1", port=PORT, max_connections=1, timeout=30)
            client = self.connect(connection_pool=pool, single_connection_client=is_single)
            self.wait(client.incr("n"))
            subscriber = client.pubsub()
            if not is_single:
                self.wait(subscriber.subscribe("news"))
            began = time.monotonic()
            self.close(client)
            self.assertLess(time.monotonic() - began, 20)

    def test_a_shared_pool_keeps_its_connection(self) -> None:
        ids = []
        for _ in range(4):
            client = self.module.Redis(connection_pool=self.redis.connection_pool)
            self.wait(client.incr("n"))
            ids.append(self.wait(client.client_id()))
            self.close(client)
        self.assertEqual(len(set(ids[1:])), 1)

    def test_an_ordinary_redis_keeps_working(self) -> None:
        redis.Redis("127.0.0.1", ORDINARY_PORT).flushall()
        connect = lambda: self.connect(port=ORDINARY_PORT)
        client = connect()
        self.assertEqual([self.wait(client.incr("n")) for _ in range(2)], [1, 2])
        self.assertEqual(self.wait(connect().pipeline().incr("n").get("n").execute()), [3, "3"])
        self.assertEqual(self.wait(connect().pipeline(False).incr("n").get("n").execute(False)), [4, "4"])
        with self.assertRaisesRegex(redis.ResponseError, "unknown command"):
            self.wait(connect().pipeline(False).incr("n").select(1).execute())

    def test_a_server_without_releases_is_asked_once(self) -> None:
        fault("REPLY", "RAFT.RELEASE", 100, "ERR unknown command 'RAFT.RELEASE'")
        for count in range(1, 5):
            self.assertEqual(self.wait(self.redis.incr("n")), count)
            self.make_release_due()
        self.assertEqual(len(sent("RAFT.RELEASE")), 1)


class WithRetries(Synchronous):
    options = {"retry": redis.retry.Retry(NoBackoff(), -1), "retry_on_timeout": True, "health_check_interval": 1,
               "retry_on_error": [redis.ConnectionError], **({"protocol": 3} if HAS_RESP3 else {})}


class Shortcut(Synchronous):
    """A client that is no longer new skips the coroutines while no release is due."""

    def connect(self, **options: Any) -> Any:
        client = super().connect(**options)
        releases = client.connection_pool.once_releases = exactly_once.Releases()
        releases.created, releases.due = -math.inf, math.inf
        return client

    def make_release_due(self) -> None:
        self.redis.connection_pool.once_releases.due = -math.inf

    def test_an_answered_call_needs_no_coroutine(self) -> None:
        with mock.patch.object(exactly_once, "Call", side_effect=AssertionError):
            self.assertEqual([self.redis.incr("n") for _ in range(300)], [*range(1, 301)])
            self.assertEqual(self.redis.get("n"), "300")

    def test_a_forked_process_has_its_own_tokens(self) -> None:
        self.redis.incr("n")
        if (child := os.fork()) == 0:
            try:
                self.redis.incr("n")
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        self.assertEqual(self.redis.incr("n"), 3)

    def test_an_exhausted_pool_fails_at_once(self) -> None:
        client = self.connect(max_connections=1)
        with client.pipeline() as pipeline:
            pipeline.watch("n")
            self.assertRaisesRegex(redis.ConnectionError, "Too many connections", client.incr, "n")


class ShortcutWithRetries(Shortcut):
    options = WithRetries.options


class Asynchronous(Synchronous):
    module = redis.asyncio

    def test_a_cancelled_call_leaves_no_reply_behind(self) -> None:
        fault("HANG", "slow", 1)
        with self.assertRaises(asyncio.TimeoutError):
            self.wait(asyncio.wait_for(self.redis.incrby("slow", 7), 0.5))
        self.assertEqual(self.wait(self.redis.incr("n")), 1)
        self.assertEqual(len(sent("slow")), 1)

    def test_tasks_keep_their_own_tokens(self) -> None:
        fault("CUT", "INCRBY", 30)
        self.assertEqual(sorted(self.wait(asyncio.gather(*(self.redis.incr("n") for _ in range(30))))), [*range(1, 31)])


class AsynchronousWithRetries(Asynchronous):
    options = {**WithRetries.options, "retry": redis.asyncio.retry.Retry(NoBackoff(), -1)}


class Unreachable(unittest.TestCase):
    """The calls of a test run side by side, because each takes many seconds."""

    def outcomes(self, calls: list[Any]) -> list[Any]:
        """The result or error of each call, and its duration."""
        def run(call: Any) -> tuple[Any, float]:
            began = time.monotonic()
            try:
                result = call()
                return asyncio.run(result) if inspect.iscoroutine(result) else result, time.monotonic() - began
            except Exception as error:
                return error, time.monotonic() - began
        with ThreadPoolExecutor(len(calls)) as threads:
            return list(threads.map(run, calls))

    def connect(self, module: Any = redis, port: int = PROXY_PORT, **options: Any) -> Any:
        client = module.Redis(host="127.0.0.1", port=port, **options)
        exactly_once.install(client, retry_for=60)
        return client

    def test_only_workers_and_writes_in_doubt_wait_through_an_outage(self) -> None:
        node.flushall()
        fault("RESET")
        used, single, worker = self.connect(), self.connect(single_connection_client=True), self.connect()
        used.get("n"), worker.blpop("none", 0.01), single.connection.disconnect()
        used.connection_pool.once_releases.created = -math.inf
        used.connection_pool.once_releases.due = math.inf
        with_script = self.connect().pipeline()
        used.register_script("return 1")(client=with_script)
        rq = {"__name__": "rq.worker", "client": self.connect()}
        fault("HANG", "doubt", 1)
        failing = [lambda: used.get("n"), lambda: used.incr("n"), lambda: single.incr("n"), with_script.execute,
                   self.connect().pipeline().incr("n").execute, lambda: self.connect().blpop("none", 0),
                   lambda: self.connect(redis.asyncio).get("n"), lambda: self.connect(redis.asyncio).incr("n")]
        waiting = [lambda: worker.incr("worker"), lambda: eval("client.incr('rq')", rq)]
        with ThreadPoolExecutor(1) as thread:
            in_doubt = thread.submit(self.connect().incr, "doubt")
            self.assertTrue(eventually(lambda: node.get("doubt")))
            fault("DOWN", 13)
            outcomes = self.outcomes(failing + waiting)
        for error, seconds in outcomes[:len(failing)]:
            self.assertIs(type(error), redis.ConnectionError)
            self.assertLess(seconds, 10)
        self.assertEqual([in_doubt.result(), *(result for result, _ in outcomes[len(failing):])], [1, 1, 1])

    def test_a_short_outage_fails_no_call(self) -> None:
        node.flushall()
        fault("DOWN", 3)
        outcomes = self.outcomes([lambda: self.connect().get("none"), lambda: self.connect().incr("n")])
        self.assertEqual([result for result, _ in outcomes], [None, 1])

    def test_a_blocked_read_outlives_two_nodes_and_its_timeout(self) -> None:
        node.flushall()
        later(1, fault, "CLOSE"), later(7, fault, "CLOSE"), later(11, node.xadd, "stream", {"a": "b"})
        outcomes = self.outcomes([lambda: self.connect(socket_timeout=None).xread({"stream": 0}, block=0),
                                  lambda: self.connect(port=PORT, socket_timeout=3).xread({"stream": 0}, block=20000)])
        for result, _ in outcomes:
            self.assertNotIsInstance(result, Exception)
            self.assertEqual(len(result), 1)

    def test_a_read_leaves_a_silent_node(self) -> None:
        fault("HANG", "slow", 1)
        with socket.create_server(("127.0.0.1", 0)) as silent:
            (error, seconds), (result, _) = self.outcomes([
                lambda: self.connect(port=silent.getsockname()[1], socket_timeout=1).get("n"),
                lambda: self.connect(socket_timeout=9).get("slow")])
        self.assertIs(type(error), redis.TimeoutError)
        self.assertLess(seconds, 10)
        self.assertIsNone(result)


class Process(unittest.TestCase):
    def run_python(self, source: str) -> str:
        result = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, timeout=60)
        return result.stdout + result.stderr

    def test_a_forked_process_has_its_own_tokens_and_releases(self) -> None:
        fault("RESET")
        output = self.run_python(f"""if True:
            import os, redis, exactly_once; exactly_once.install()
            client = redis.Redis("127.0.0.1", {PROXY_PORT})
            client.set("n", 0)
            for _ in range(2):
                if os.fork() == 0:
                    client.incr("n"), client.pipeline().watch("n"), os._exit(0)
                os.wait()
            print(client.incr("n"), flush=True), os._exit(0)""")
        self.assertEqual(output, "3\n")
        released = [token for words in sent("RAFT.RELEASE") for token in words[1:]]
        self.assertEqual((len(released), len(set(released))), (3, 3))

    def test_a_cluster_client_is_refused(self) -> None:
        source = f"import redis, exactly_once; exactly_once.install(); redis.RedisCluster('127.0.0.1', {PORT})"
        self.assertIn("TypeError: exactly_once.py", self.run_python(source))

    def test_an_unknown_version_is_refused(self) -> None:
        source = "import redis; redis.__version__ = '9.0.0'; import exactly_once"
        self.assertIn("exactly_once.py does not support redis-py 9.0.0", self.run_python(source))

    def test_a_client_side_cache_is_still_used(self) -> None:
        options = {}
        if hasattr(redis, "cache"):  # since 5.1
            options = {"protocol": 3, "cache_config": redis.cache.CacheConfig()}
        client = redis.Redis("127.0.0.1", PROXY_PORT, **options)
        exactly_once.install(client, retry_for=20)
        node.flushall()
        fault("RESET")
        fault("CUT", "INCRBY", 1)
        self.assertEqual([client.incr("n"), client.get("n"), client.get("n")], [1, b"1", b"1"])
        self.assertEqual(len(sent("GET")), 1 if options else 2)

    def test_an_exhausted_pool_fails_at_once(self) -> None:
        client = redis.Redis("127.0.0.1", PORT, max_connections=1)
        exactly_once.install(client, retry_for=20)
        with client.pipeline() as pipeline:
            pipeline.watch("n")
            self.assertRaisesRegex(redis.ConnectionError, "Too many connections", client.incr, "n")


unittest.main(warnings="ignore")
