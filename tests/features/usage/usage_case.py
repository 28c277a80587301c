"""Stores values of one size, which is large enough to tell them from the broker's overhead."""

from typing import Any

from harness.broker import b64
from harness.messages import Json, encode, lease_of
from harness.task_case import TaskCase
from harness.waiting import until

UNIT = 50_000
VALUE = "x" * UNIT
LARGE: Json = {"type": "t", "payloadText": VALUE}
HOUR = 3600


class UsageCase(TaskCase):
    def stored(self, queue: str = "q") -> int:
        return self.count("storedBytes", queue)

    def assert_values(self, count: int, queue: str = "q") -> None:
        self.assertIn(self.stored(queue), range(count * UNIT, count * UNIT + UNIT // 5))

    def await_empty(self, queue: str = "q") -> None:
        until(lambda: self.stored(queue) == 0)

    def update(self, **settings: Any) -> Json:
        mask = ",".join(f"settings.{name}" for name in settings)
        response = self.call("UpdateQueue", queue={"name": "q", "settings": settings}, updateMask=mask)
        return dict(response["queue"]["settings"])

    def complete_with_log(self, **fields: Any) -> str:
        """Stores two values: the log and the result."""
        run = self.handler(**fields)
        run.stream.say({"logReports": [lease_of(run.delivery) | {"lines": [{"text": "x" * 1000}] * (UNIT // 1000)}]})
        return run.complete(VALUE)

    def store_ten_values(self) -> list[str]:
        """Returns the tasks, which together have every kind of data."""
        tasks = [self.start(LARGE), self.start(LARGE, delay="86400s")]
        tasks.append(self.handler(payloadText=VALUE).complete(VALUE))
        tasks.append(self.handler(payloadText=VALUE, keepInput=True).complete())
        tasks.append(self.complete_with_log())
        run = self.handler(payloadText=VALUE)
        run.stream.say({"progressReports": [lease_of(run.delivery) | {"checkpoint": b64(VALUE)}]})
        tasks.append(run.reject())
        run = self.handler()
        run.apply("r", run={"result": {"data": encode(VALUE)}})
        run.apply("nap", sleep="86400s")
        self.signal(run.id, "unread", VALUE)
        return [*tasks, run.suspend("nap")]
