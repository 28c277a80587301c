"""Everything that uses the cluster during a round: the actors of tests/reliability/chaos, a schedule, and backlogs."""

import http.client
import subprocess
from contextlib import closing
from urllib.parse import urlsplit

from combined.backlog import Backlog
from combined.history import SECOND, History, task_id, to_micros, to_timestamp
from combined.producer import Request, to_spec
from combined.worker import decode, work
from harness.paths import BIN
from local_cluster import WEB

ACTOR_QUEUES = ("plain", "relaxed", "ordered", "narrow")  # tests/reliability/chaos/producer_actor.h
PROBES = "probes"
SCHEDULE = "every-second"
THROTTLE = {"name": "three-at-once", "queues": ["narrow"], "max_running": 3}
COUNTERS = (
    *("scheduled", "available", "running", "retryable", "dead"),
    *("enqueued_total", "completed_total", "failed_total", "cancelled_total", "dead_total"),
)


class Workload:
    def __init__(self, cluster, seed):
        self.cluster, self.api = cluster, cluster.api
        self.history = History(cluster.folder)
        # The harness detects hangs itself, so the checker's time limits are out of reach.
        self.history.write("config", max_commit=3600 * SECOND, liveness=3600 * SECOND)
        self.api.call_unless("already_exists", "CreateThrottle", throttle=THROTTLE)
        self.create_schedule()
        self.backlogs = []
        first = self.add_backlog()
        self.link = urlsplit(self.api.call("CreateResultLink", task_id=first.completed)["url"])
        job = {"action": "BULK_ACTION_CANCEL", "filter": {"queue": first.queue, "tag": "unused"}}
        self.job = self.api.call("StartBulkJob", spec=job, request_id="bulk")["job"]["job_id"]
        self.metadata = self.read_metadata()
        self.producer = self.start_actor("producer", seed, "--rate", "10", "--paced", "--calls-from", "1000000000")
        self.worker = self.start_actor("worker", seed)

    def start_actor(self, role, seed, *options):
        folder = self.cluster.folder
        command = [BIN / "penstock-chaos-actor", "--history", folder / f"{role}.events"]
        command += ["--clock-offset", str(self.history.clock_offset), role, "--broker", self.cluster.endpoints]
        with open(folder / f"{role}.log", "ab") as log:
            return subprocess.Popen([*command, "--name", role, "--seed", str(seed), *options], stdout=log, stderr=log)

    def stop_actor(self, actor):
        actor.terminate()
        self.cluster.until("an actor has stopped", lambda: actor.poll() is not None)
        if actor.returncode != 0:
            self.cluster.fail(f"an actor exited with {actor.returncode}")

    def create_schedule(self):
        task, since = {"q": PROBES, "type": "late", "payload": "tick"}, (self.history.now() // SECOND + 1) * SECOND
        call = self.history.ask(
            "schedule_create", name=SCHEDULE, period=SECOND, since=since, catch_up="all", overlap="allow", **task
        )
        schedule = {"name": SCHEDULE, "times": {"interval": "1s", "start_time": to_timestamp(since)}}
        schedule |= {"task": to_spec(task), "catch_up": "CATCH_UP_ALL", "overlap": "OVERLAP_ALLOW"}
        self.api.call_unless("already_exists", "CreateSchedule", schedule=schedule)
        self.record_schedule(call)

    def record_schedule(self, call):
        schedule = self.api.call("GetSchedule", name=SCHEDULE)["schedule"]
        names = {"made": "fired", "skipped": "skipped", "missed": "missed", "failed": "failed"}
        counts = {name: int(schedule.get(f"{field}_total", 0)) for name, field in names.items()}
        self.history.write("told", call=call, phase="ok", tick=to_micros(schedule["next_times"][0]), **counts)

    def read_metadata(self):
        """Records for which the checker has no rules."""
        throttle = self.api.call("GetThrottle", name=THROTTLE["name"])["throttle"]
        return {
            "throttle": {name: throttle.get(name) for name in THROTTLE},
            "bulk job": self.api.call("GetBulkJob", job_id=self.job)["job"]["spec"],
            "audit log": self.api.call("ListAuditEntries", page_size=1000)["entries"][-1]["method"],
        }

    def check_metadata(self):
        if (metadata := self.read_metadata()) != self.metadata:
            self.cluster.fail(f"metadata changed from {self.metadata} to {metadata}")

    def link_is_valid(self):
        address = self.cluster.address(self.cluster.await_healthy(), WEB)
        with closing(http.client.HTTPConnection(address, timeout=self.cluster.settings.patience)) as connection:
            connection.request("GET", self.link._replace(scheme="", netloc="").geturl())
            return connection.getresponse().status == 200

    def add_backlog(self):
        self.backlogs.append(Backlog(self.api, self.history))
        return self.backlogs[-1]

    def drain(self, backlog):
        if backlog in self.backlogs:
            backlog.drain(self.api)
            self.backlogs.remove(backlog)

    def commit(self):
        """Returns when a new commit is acknowledged. If only two brokers run, both then have all commits."""
        Request(self.history, PROBES, [{}]).send(self.api)

    def drain_all(self):
        self.history.write("quiet")
        self.stop_actor(self.producer)
        self.record_schedule(self.history.ask("schedule_get", name=SCHEDULE))
        call = self.history.ask("schedule_delete", name=SCHEDULE)
        self.api.call_unless("not_found", "DeleteSchedule", name=SCHEDULE)
        self.history.write("told", call=call, phase="ok")
        work(self.api, self.history, PROBES, ["late"], lambda: self.api.is_drained(PROBES))
        for backlog in list(self.backlogs):
            self.drain(backlog)
        self.cluster.until("the actors' queues are empty", lambda: all(map(self.api.is_drained, ACTOR_QUEUES)))
        self.stop_actor(self.worker)

    def record_final_state(self):
        """Also after a failed drain, so that the checker tells lost tasks from stuck ones."""
        for actor in (self.producer, self.worker):
            actor.kill()
            actor.wait()
        own = self.history.own_events
        with_results, with_logs = ({event["task"] for event in own if event["op"] == op} for op in ("outcome", "log"))
        numbers = sorted({event["task"] for event in self.history.events() if "task" in event})
        for number, response in zip(numbers, self.api.get_tasks(list(map(task_id, numbers))), strict=True):
            self.history.write(
                "task", task=number, **self.describe_task(response, number in with_results, number in with_logs)
            )
        for queue in self.api.call("ListQueues", page_size=1000).get("queues", []):
            counts = {name: int(queue["stats"].get(name, 0)) for name in COUNTERS}
            self.history.write("counters", q=queue["name"], **counts)
        self.history.write("drained")

    def describe_task(self, response, with_result, with_log):
        if response is None:
            return {"state": "gone"}
        task = response["task"]
        event = {"state": task["state"].removeprefix("TASK_STATE_").lower()}
        if with_result:
            errors = [attempt.get("error", {}) for attempt in task.get("attempts", [])]
            event["error"] = ",".join(error["message"] for error in errors if error.get("type") == "planned")
            event["result"] = decode(task.get("result", ""))
        if with_log:
            lines = self.api.call("ListTaskLogLines", task_id=task["task_id"]).get("lines", [])
            event["text"] = ",".join(line["text"] for line in lines)
            if not lines:
                self.cluster.fail(f"the log of task {task['task_id']} is lost")
        return event
