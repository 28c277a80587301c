"""failed_payments.py BROKER_URL: sends a task in each stored layout, lets a worker fail them, and prints their IDs.

broker/dashboard/test/full/celery.test.ts checks how they are shown.
"""

import json
import os
import signal
import sys
from typing import Any

import penstock.celery  # noqa: F401

from celery import Celery, signals

SECRET = "4111-1111"
HIDDEN = {"argsrepr": "('<b>card</b>',)", "kwargsrepr": "{'cvc': '***'}"}

app = Celery("shop", broker=sys.argv[1])
app.conf.accept_content = ["json", "pickle"]


@app.task(name="shop.charge")
def charge(*args: Any, **kwargs: Any) -> None:
    raise KeyError("iban")


def signature(*args: Any, **options: Any) -> Any:
    return charge.s(SECRET, *args, cvc=SECRET).set(**HIDDEN | options)


old_app = Celery("old", broker=sys.argv[1], set_as_current=False)
old_app.conf.task_protocol = 1
results = {
    "chain": (signature() | signature())().parent,
    "pickle": signature(serializer="pickle", compression="zlib").delay(),
    "packed": signature(argsrepr=f"('<b>card</b>', '{'ü' * 1_020}')").delay(),
    "file": signature("x" * (2 << 20)).delay(),
    "protocol 1": old_app.send_task("shop.charge", [SECRET], **HIDDEN),
}
ids = {layout: result.id for layout, result in results.items()}
unfinished = set(ids.values())


@signals.task_postrun.connect
def stop_after_last(task_id: str, **_: Any) -> None:
    unfinished.remove(task_id)
    if not unfinished:
        os.kill(os.getpid(), signal.SIGTERM)


print(json.dumps(ids), flush=True)
app.worker_main(["--quiet", "worker", "--pool=threads", "--concurrency=1", "--without-mingle", "--without-gossip"])
