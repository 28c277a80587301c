"""A recording worker that runs only on demand. A task's payload begins with the behavior of its first attempt."""

import base64
import itertools
import queue
import threading
import time

import grpc

from combined.api import ATTEMPT_SECONDS
from combined.history import task_number, to_micros
from harness.broker import b64

CREDIT = 100
PHASES = {None: "ok", "REASON_STALE_LEASE": "stale", "REASON_ALREADY_FINISHED": "finished"}


def decode(text):
    return base64.b64decode(text).decode(errors="replace")


class Session:
    def __init__(self, api, history, broker, queue_name, types, may_fail):
        self.history, self.may_fail = history, may_fail
        self.who = f"backlog-worker-{next(history.numbers)}"
        self.requests, self.responses = queue.SimpleQueue(), queue.SimpleQueue()
        self.frame_numbers = itertools.count(1)
        self.unacknowledged = {}
        self.heard = time.monotonic()
        hello = {"worker_name": self.who, "queues": [queue_name], "types": [{"type": one} for one in types]}
        self.requests.put({"hello": {**hello, "concurrency": CREDIT, "lease": f"{2 * ATTEMPT_SECONDS}s"}})
        self.stream = api.stream(broker, "Work", iter(self.requests.get, None))
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self):
        try:
            for response in self.stream:
                self.responses.put(response)
        except grpc.RpcError:
            pass  # The faults break streams; the next session takes over.
        self.responses.put(None)

    def poll(self):
        """Handles all responses so far. False if the stream has ended or is silent."""
        while not self.responses.empty():
            if (response := self.responses.get()) is None:
                return False
            self.heard = time.monotonic()
            self.handle(response)
        return time.monotonic() < self.heard + ATTEMPT_SECONDS

    def close(self):
        self.requests.put(None)
        self.stream.cancel()
        self.history.write("cut", who=self.who)
        self.history.write("lost", who=self.who)

    def handle(self, response):
        if "welcome" in response:
            self.requests.put({"credit": CREDIT})
        refused = {int(one["fencing_token"]): one["reason"] for one in response.get("refusals", [])}
        for number in [one for one in self.unacknowledged if one <= int(response.get("acknowledged_frame", 0))]:
            for lease in self.unacknowledged.pop(number):
                self.history.write("answer", **lease, phase=PHASES[refused.get(lease["token"])])
        if deliveries := response.get("deliveries"):
            number = next(self.frame_numbers)
            frame = {"outcomes": [], "progress_reports": [], "log_reports": []}
            self.unacknowledged[number] = [self.run(delivery, frame) for delivery in deliveries]
            self.requests.put({**frame, "frame_number": number, "credit": len(deliveries)})

    def run(self, delivery, frame):
        spec, ids = delivery["spec"], {name: delivery[name] for name in ("task_id", "fencing_token")}
        lease = {"who": self.who, "task": task_number(ids["task_id"]), "token": int(ids["fencing_token"])}
        payload, text = decode(spec.get("payload", "")), f"from {lease['token']}"
        event = {"q": spec["queue"], "type": spec["type"], "saved": decode(delivery.get("checkpoint", ""))}
        event |= {name: delivery[name] for name in ("attempt", "max_attempts")}
        if headers := spec.get("headers"):
            event |= {"name": headers["penstock-schedule"], "tick": to_micros(headers["penstock-tick"])}
        self.history.write("deliver", **lease, **event, payload=payload)

        behavior = payload.partition(" ")[0] if self.may_fail else "complete"
        # An error of this size is stored in an attempt record of its own.
        error = {"type": "planned", "message": text, "detail": "x" * 1100}
        if behavior != "complete":
            frame["log_reports"].append({**ids, "lines": [{"text": text}]})
            self.history.write("log", **lease, text=text)
        if behavior == "fail":
            frame["progress_reports"].append({**ids, "checkpoint": b64(text)})
            frame["outcomes"].append({**ids, "failed": {"error": error, "retry_after": "36000s"}})
            self.history.write("outcome", **lease, kind="failed", error=text, saved=text)
        elif behavior == "reject":
            frame["outcomes"].append({**ids, "failed": {"error": error, "reject": True}})
            self.history.write("outcome", **lease, kind="rejected", error=text)
        else:
            frame["outcomes"].append({**ids, "completed": {"result": b64(text)}})
            self.history.write("outcome", **lease, kind="completed", result=text)
        return lease


def work(api, history, queue_name, types, is_done, may_fail=False):
    """Runs tasks of these types until is_done(). Unless may_fail, every task completes."""
    sessions = (Session(api, history, name, queue_name, types, may_fail) for name in itertools.cycle(list(api.brokers)))
    session = next(sessions)

    def step():
        nonlocal session
        if not session.poll():
            session.close()
            session = next(sessions)
        return not session.unacknowledged and is_done()

    try:
        api.cluster.until(f"the tasks of {queue_name} have run", step)
    finally:
        session.close()
