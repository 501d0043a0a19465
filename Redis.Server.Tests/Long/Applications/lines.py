"""What ApplicationScript.cs and an application say to each other."""
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

_lock = threading.Lock()


def _end(args):
    """A thread that dies ends the application, which then says why."""
    sys.__excepthook__(args.exc_type, args.exc_value, args.exc_traceback)
    os._exit(1)


threading.excepthook = _end


def say(line):
    with _lock:
        os.write(1, f"{line}\n".encode())


def done(number):
    say(f"! {number}")


def missing(package):
    say(f"missing {package} is not installed.")
    sys.exit(0)


def serve(give, callers=32):
    def answer(number):
        try:
            give(int(number))
            say(f"+ {number}")
        except Exception as error:
            say(f"- {number} {error!r}")

    say("ready")
    with ThreadPoolExecutor(callers) as threads:
        for line in sys.stdin:
            threads.submit(answer, line.strip())
    os._exit(0)
