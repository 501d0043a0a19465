"""Celery with a worker. Arguments: optionally no-ack-emulation and no-remote-control, and the port of a node."""
import sys

from lines import done, missing, serve

try:
    from celery import Celery
    from celery.contrib.testing.worker import start_worker
except ImportError:
    missing("Celery")

app = Celery("walk", broker=f"redis://127.0.0.1:{sys.argv[-1]}/0")
app.conf.update(worker_redirect_stdouts=False, task_ignore_result=True)
app.conf.worker_enable_remote_control = "no-remote-control" not in sys.argv
app.conf.broker_transport_options = {"ack_emulation": "no-ack-emulation" not in sys.argv}


@app.task(name="walk")
def walk(number):
    done(number)


with start_worker(app, pool="solo", perform_ping_check=False, loglevel="CRITICAL"):
    serve(walk.delay)
