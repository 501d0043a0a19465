"""Jobs of RQ while another node comes to lead. Each seventh fails at first.

Arguments: how many jobs, the ports of nodes that pass requests on."""
import os
import subprocess
import sys
import threading
import time

from redis import Redis
from redis.exceptions import RedisError
from rq import Queue, Retry, get_current_job
from rq.job import Job

RETRIES = 20


def work(i):
    if i % 7 == 0 and get_current_job().retries_left == RETRIES:
        raise RuntimeError("not yet")
    return i


def connect(ports):
    while True:
        for port in ports:
            try:
                redis = Redis("127.0.0.1", port)
                redis.exists("any")
                return redis, port
            except RedisError:
                time.sleep(0.05)


def repeat(ports, action):
    """Until it is answered: here each action may happen twice."""
    while True:
        redis, _ = connect(ports)
        try:
            return action(Queue(connection=redis))
        except RedisError:
            time.sleep(0.05)


def rescue(queue, added):
    """No worker runs. What one had when it lost its server is in progress for ever, or taken and not begun."""
    queue.started_job_registry.cleanup(time.time() + 3600)
    known = {*queue.job_ids, *queue.finished_job_registry.get_job_ids()}
    for name in added:
        if name not in known:
            queue.enqueue_job(Job.fetch(name, connection=queue.connection))


def supervise(ports, added):
    """Starts a worker whenever there is none, as a service manager does."""
    directory = os.path.dirname(os.path.abspath(__file__))
    while True:
        _, port = connect(ports)
        subprocess.run(
            [sys.executable, "-m", "rq.cli", "worker", "--burst", "--quiet", "--worker-class", "rq.SimpleWorker",
             "--path", directory, "--url", f"redis://127.0.0.1:{port}"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        names = list(added)
        repeat(ports, lambda queue: rescue(queue, names))


def main(count, *ports):
    added = []
    threading.Thread(target=supervise, args=(ports, added), daemon=True).start()
    for i in range(count):
        repeat(ports, lambda queue: queue.enqueue(work, i, job_id=f"job-{i}", result_ttl=-1, retry=Retry(max=RETRIES)))
        added.append(f"job-{i}")
    deadline = time.monotonic() + 120
    lost = added
    while lost and time.monotonic() < deadline:
        done = repeat(ports, lambda queue: queue.finished_job_registry.get_job_ids())
        lost = [name for name in added if name not in done]
        time.sleep(0.05)
    results = repeat(ports, lambda queue: [Job.fetch(name, connection=queue.connection).result for name in added])
    print(f"lost: {lost}" if lost or results != list(range(count)) else "ok", flush=True)
    os._exit(0)  # the supervisor's worker ends by itself


if __name__ == "__main__":
    import jobs_rq  # workers know its functions by this name

    jobs_rq.main(*map(int, sys.argv[1:]))
