"""The team "mail" has a quota for the queues q* and apart*. The team "billing" has none."""

import json
from typing import Any

from harness.broker import b64
from harness.messages import Json
from harness.task_case import TaskCase
from harness.waiting import until

QUEUES = ["q*", "apart*"]
RULES: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["mail"], "queues": [*QUEUES, "q-longer*"], "rights": ["all"]},
    {"who": ["billing"], "queues": ["billing"], "rights": ["all"]},
]
SMALL: Json = {"type": "t"}
LARGE: Json = {"type": "t", "payload": b64("x" * 10_000)}
TWO_LARGE = 25_000
# One task per 1,000 seconds, so that only an advanced clock refills the bucket.
SLOW = 0.001


class QuotaCase(TaskCase):
    token: str | None = "root"

    def limit(self, *others: Json, **limits: Any) -> None:
        access = json.loads((self.b.folder / "access.yaml").read_text())
        access["quotas"] = [{"name": "mail", "queues": QUEUES, **limits}, *others]
        self.b.replace_access(json.dumps(access))
        wanted = (str(limits.get("stored_bytes", 0)), limits.get("enqueue_rate", 0))
        until(lambda: (self.quota().get("maxStoredBytes", "0"), self.quota().get("maxEnqueueRate", 0)) == wanted)

    def quota(self) -> Json:
        return dict(self.call("ListQuotas").get("quotas", [{}])[0])

    def over(self, method: str, /, **request: Any) -> str:
        message = str(self.refused("resource_exhausted", self.call, method, **request))
        self.assertIn("quota mail", message)
        return message

    def rejects(self, spec: Json, queue: str = "q") -> str:
        return self.over("Enqueue", task={"queue": queue, **spec})
