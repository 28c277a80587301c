"""The calls that the dashboard makes. No browser runs."""

import re
from collections.abc import Sequence
from typing import Any, override

from harness.paths import ROOT
from interface import Absent, Handler, Json, only
from via_http import Http

METHODS = {
    method
    for file in (ROOT / "broker/dashboard/src").rglob("*.ts*")
    if file.parent.name != "gen"
    for method in re.findall(r"'\w+Service/(\w+)'", file.read_text())
}


class Dashboard(Http):
    @override
    def path(self, method: str) -> str:
        if method not in METHODS:
            raise Absent(f"no equivalent of {method}")
        return super().path(method)

    @override
    def enqueue(self, task: Json) -> Any:
        only(task, {"queue", "type", "payload", "content_type", "delay", "priority"})
        return super().enqueue(task)

    @override
    def work(self, queue: str, count: int, handler: Handler) -> None:
        raise Absent("no worker")

    @override
    def bulk(self, spec: Json, task_ids: Sequence[str] = ()) -> Any:
        """The confirmation dialog counts the tasks first, and the job then takes those that were counted."""
        if spec["action"] == "BULK_ACTION_SET_RELEASE":
            raise Absent("no move to another release")
        if "queue" not in spec["filter"]:
            raise Absent("no job across queues")
        count = {"action": spec["action"], "filter": spec["filter"], "dry_run": True, "keep_selection": not task_ids}
        if task_ids:
            selection: Json = {"seen_tasks": [{"task_id": task_id} for task_id in task_ids]}
            self.await_job(self.call("StartSelectedBulkJob", spec=count, **selection))
        else:
            selection = {"dry_run_job_id": super().bulk(count)["job"]["jobId"]}
        return self.await_job(self.call("StartSelectedBulkJob", spec=spec, **selection))
