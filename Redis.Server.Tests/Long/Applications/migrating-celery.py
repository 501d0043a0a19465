"""Celery with a worker, whose broker is the master of Sentinels. Argument: the Sentinels' ports."""
import sys

from lines import done, missing, serve

try:
    from celery import Celery
    from celery.contrib.testing.worker import start_worker
except ImportError:
    missing("Celery")

app = Celery("walk", broker=";".join(f"sentinel://127.0.0.1:{port}" for port in sys.argv[1].split(",")))
app.conf.update(worker_redirect_stdouts=False, task_ignore_result=True)
app.conf.broker_transport_options = {"master_name": "mymaster"}


@app.task(name="walk")
def walk(number):
    done(number)


with start_worker(app, pool="solo", perform_ping_check=False, loglevel="CRITICAL"):
    serve(walk.delay)
