"""python_load.py penstock|celery produce|work PORT: a producer or a worker (../README.md)."""

import os
import secrets
import sys
import threading
import time
from collections.abc import Callable

PAYLOAD_BYTES = 256
records: list[str] = []


def now_micros() -> int:
    return time.monotonic_ns() // 1000


def produce(enqueue: Callable[[str], object]) -> None:
    padding = secrets.token_urlsafe(1 << 18)
    print("ready", flush=True)
    for line in sys.stdin:
        first, duration, interval = map(int, line.split())
        count, start = 0, now_micros()
        while count == 0 or now_micros() < start + duration:
            if interval:
                time.sleep(max(start + count * interval - now_micros(), 0) / 1e6)
            header = f"{first + count} {now_micros()}|"
            offset = (first + count) * 7919 % (len(padding) - PAYLOAD_BYTES)
            enqueue(header + padding[offset : offset + PAYLOAD_BYTES - len(header)])
            count += 1
        print(count, flush=True)


def record(payload: str) -> None:
    records.append(f"{payload.partition('|')[0]} {now_micros()}")


def serve() -> None:
    print("ready", flush=True)
    for line in sys.stdin:
        count = len(records)
        if line == "count\n":
            print(count, flush=True)
        else:
            print(" ".join(records[:count]), flush=True)
            del records[:count]
    os._exit(0)


def run_penstock(role: str, port: str) -> None:
    import penstock

    os.environ["PENSTOCK_ENDPOINT"] = f"127.0.0.1:{port}"
    handlers = penstock.Handlers("bench")
    task = handlers.task("work")(record)
    if role == "produce":
        produce(task.enqueue)
    else:
        with penstock.Worker(handlers, concurrency=1, prefetch=0):
            serve()


def run_celery(role: str, port: str) -> None:
    from celery.signals import worker_ready

    from celery import Celery

    app = Celery("bench", broker=f"redis://127.0.0.1:{port}")
    app.conf.update(
        task_ignore_result=True,
        task_acks_late=True,
        worker_prefetch_multiplier=1,
        worker_enable_remote_control=False,
        worker_redirect_stdouts=False,
    )
    task = app.task(name="work")(record)
    if role == "produce":
        produce(task.delay)
    else:
        worker_ready.connect(lambda **_: threading.Thread(target=serve, daemon=True).start(), weak=False)
        extras = ["--without-gossip", "--without-mingle", "--without-heartbeat"]
        app.worker_main(["--quiet", "worker", "--pool=solo", "--concurrency=1", "--loglevel=ERROR", *extras])


if __name__ == "__main__":
    {"penstock": run_penstock, "celery": run_celery}[sys.argv[1]](*sys.argv[2:])
