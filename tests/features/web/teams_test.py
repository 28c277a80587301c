#!/usr/bin/python3
"""With an access file, what a team does or names in its queues does not block the queues of another."""

import json
import signal
import subprocess
from collections.abc import Callable
from typing import Any

from harness.broker import Broker, Case, b64
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until

Json = dict[str, Any]
TEAMS = ("mail", "billing")
ACCESS = (
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    *({"who": [team], "queues": [f"{team}*"], "rights": ["all"]} for team in TEAMS),
    {"who": ["shop", "blog"], "queues": ["mail"], "rights": ["enqueue"]},
    {"who": ["anonymous"], "queues": ["public"], "rights": ["enqueue"]},
)
DONE = {"completed": {"result": b64("receipt")}}
PARTS = {"type": "t", "group": "acme", "key": "k1"}


def restart(b: Broker) -> None:
    b.stop(signal.SIGKILL)
    b.start()


def schedule(name: str, queue: str, payload: str = "") -> Json:
    task = {"queue": queue, "type": "t", "payloadText": payload}
    return {"schedule": {"name": name, "times": {"cron": "0 0 1 1 *"}, "task": task}}


def throttle(name: str, *queues: str) -> Json:
    return {"throttle": {"name": name, "queues": queues, "maxRunning": 1}}


def start_slow_job(b: Broker, team: str, request_id: str = "") -> str:
    b.web("EnqueueMany", {"tasks": [{"queue": team, "type": "t"}] * 5}, team)
    spec = {"action": "BULK_ACTION_CANCEL", "filter": {"queue": team}, "rate": 0.001}
    return b.web("StartBulkJob", {"spec": spec, "requestId": request_id}, team)["job"]["jobId"]


class Cooldowns(Case):
    @staticmethod
    def cool(b: Broker, scope: str) -> list[str]:
        """A mail handler starts a cooldown. Returns a waiting task of each team."""
        part = {scope: PARTS[scope]}
        b.enqueue("mail", "mail", retryPolicy={"maxAttempts": 1}, **part)
        failed = {"error": {"message": "429"}, "retryAfter": "3600s", "cool": f"COOL_SCOPE_{scope.upper()}"}
        b.finish("mail", {"failed": failed}, "mail")
        return [b.enqueue(team, team, **part) for team in TEAMS]

    @staticmethod
    def held(b: Broker, tasks: list[str]) -> list[bool]:
        return ["CODE_COOLING" in json.dumps(b.web("ExplainTask", {"taskId": task}, "root")) for task in tasks]

    @staticmethod
    def shown(b: Broker, scope: str) -> list[list[str]]:
        queues = [b.web("GetQueue", {"name": team}, team)["queue"] for team in TEAMS]
        return [[pause[scope] for pause in queue.get("pauses", []) if pause["cooled"]] for queue in queues]

    def test_a_cooldown_stays_in_its_queue(self) -> None:
        for scope, name in PARTS.items():
            with self.subTest(scope=scope):
                b = self.broker(access=ACCESS)
                tasks = self.cool(b, scope)
                self.assertEqual(self.held(b, tasks), [True, False])
                (entry,) = until(lambda b=b: b.web("ListAuditEntries", {}, "mail").get("entries"))
                self.assertEqual((entry["method"], entry["who"], entry["queues"]), ("Cooldown", "mail", ["mail"]))
                self.assertEqual(json.loads(entry["request"])[scope], name)
                b.web("ResumeQueue", {"name": "billing", scope: name}, "billing")
                restart(b)
                self.assertEqual(self.held(b, tasks), [True, False])
                self.assertEqual(self.shown(b, scope), [[name], []])
                b.finish("billing", DONE, "billing")
                b.web("ResumeQueue", {"name": "mail", scope: name}, "mail")
                self.assertEqual(self.shown(b, scope), [[], []])
                b.finish("mail", DONE, "mail")

    def test_without_an_access_file_it_applies_and_is_shown_everywhere(self) -> None:
        for scope, name in PARTS.items():
            with self.subTest(scope=scope):
                b = self.broker(dev=True)
                tasks = self.cool(b, scope)
                self.assertEqual(self.held(b, tasks), [True, True])
                self.assertEqual(self.shown(b, scope), [[name], [name]])
                b.web("ResumeQueue", {"name": "billing", scope: name})
                self.assertEqual(self.held(b, tasks), [False, False])


class Names(Case):
    def test_request_ids(self) -> None:
        b = self.broker(access=ACCESS, dev=True)

        def send(team: str) -> list[str]:
            task = {"queue": team, "type": "t", "delay": "3600s"}
            frame = {"producerId": b64("0123456789abcdef"), "frameNumber": 1, "tasks": [task]}
            return [
                b.web("Enqueue", {"task": task, "requestId": "order-1"}, team)["result"]["taskId"],
                b.grpc("EnqueueMany", {"tasks": [task], "requestId": "order-2"}, team)["results"][0]["taskId"],
                b.grpc("EnqueueStream", frame, team)["results"][0]["taskId"],
                start_slow_job(b, team, "cleanup"),
            ]

        first = send("mail") + send("billing")
        self.assertEqual(len(set(first)), 8)
        self.assertEqual(send("mail") + send("billing"), first)

    def test_a_retry_is_recognized_after_access_control_was_enabled(self) -> None:
        b = self.broker()
        request = {"task": {"queue": "mail", "type": "t"}, "requestId": "order-1"}
        first = b.web("Enqueue", request)
        b.write_access(ACCESS)
        b.options += ["--access.file", str(b.folder / "access.yaml")]
        restart(b)
        self.assertEqual(b.web("Enqueue", request, "mail"), first)
        self.assertNotEqual(b.web("Enqueue", request | {"task": {"queue": "billing", "type": "t"}}, "billing"), first)

    def test_schedules_and_throttles(self) -> None:
        b = self.broker(access=[*ACCESS, {"who": ["billing"], "queues": ["*"], "rights": ["read"]}], dev=True)
        name = {"name": "nightly"}
        for kind, new in [("Schedule", schedule), ("Throttle", throttle)]:
            with self.subTest(kind=kind):
                for team in TEAMS:
                    b.web(f"Create{kind}", new("nightly", team), team)
                    self.refused("already_exists", b.web, f"Create{kind}", new("nightly", team + "-2"), team)
                    b.grpc(f"Update{kind}", name | {"note": team}, team)
                listed = b.web(f"List{kind}s", {}, "root")[f"{kind.lower()}s"]
                self.assertEqual(
                    {one["name"]: one["note"] for one in listed}, {"nightly": "mail", "nightly@billing": "billing"}
                )
                self.refused("invalid_argument", b.web, f"Create{kind}", new("weekly@billing", "mail"), "mail")
                self.refused("permission_denied", b.web, f"Delete{kind}", {"name": "nightly@billing"}, "mail")
                for team in TEAMS:
                    self.assertEqual(b.web(f"Get{kind}", name, team)[kind.lower()]["note"], team)
                    b.web(f"Delete{kind}", name, team)
                    self.refused("not_found", b.web, f"Delete{kind}", name, team)

    def test_an_operator_of_both_teams_acts_on_the_exact_name(self) -> None:
        b = self.broker(access=[*ACCESS, {"who": ["billing"], "queues": ["*"], "rights": ["operate"]}], dev=True)
        names = [b.web("CreateSchedule", schedule("nightly", team), team)["schedule"]["name"] for team in TEAMS]
        for team, name in zip(TEAMS, names, strict=True):
            self.assertEqual(b.web("PauseSchedule", {"name": name}, "billing")["schedule"]["task"]["queue"], team)
        self.refused("permission_denied", b.web, "DeleteSchedule", {"name": "nightly"}, "billing")

    def test_workers(self) -> None:
        b = self.broker(access=ACCESS, dev=True)
        self.enterContext(b.worker("mail", token="mail", name="app"))
        self.refused("permission_denied", b.web, "DrainWorker", {"worker": "app"}, "billing")
        self.enterContext(b.worker("billing", token="billing", name="app"))
        b.web("DrainWorker", {"worker": "app"}, "billing")
        workers = b.web("ListWorkers", {}, "root")["workers"]
        self.assertEqual([worker["queues"] for worker in workers if worker.get("draining")], [["billing"]])

    def test_an_administrator_throttles_only_their_own_queues(self) -> None:
        b = self.broker(access=ACCESS, dev=True)
        b.web("CreateThrottle", throttle("own", "mail", "mail-2"), "mail")
        b.web("CreateThrottle", throttle("shared", *TEAMS), "root")
        b.web("CreateThrottle", throttle("global"), "root")
        for method, request in [
            ("CreateThrottle", throttle("new")),
            ("CreateThrottle", throttle("new", *TEAMS)),
            ("UpdateThrottle", {"name": "own", "queues": TEAMS}),
            ("UpdateThrottle", {"name": "own", "allQueues": True}),
            ("UpdateThrottle", {"name": "shared", "queues": ["mail"]}),
            ("DeleteThrottle", {"name": "shared"}),
            ("DeleteThrottle", {"name": "global"}),
        ]:
            with self.subTest(method=method, request=request):
                self.refused("permission_denied", b.web, method, request, "mail")


class Limits(Case):
    def test_a_team_that_exhausts_a_limit_leaves_half_of_it_to_the_next(self) -> None:
        def lanes(b: Broker, team: str, name: str) -> None:
            b.grpc(
                "EnqueueMany", {"tasks": [{"queue": team, "type": "t", "key": f"{name}/{i}"} for i in range(250)]}, team
            )

        # Each function uses a quarter of its limit.
        uses: dict[str, Callable[[Broker, str, str], object]] = {
            "queues=4": lambda b, team, name: b.enqueue(name, team),
            "types=4": lambda b, team, name: b.enqueue(name, team, type=name),
            "lanes=1000": lanes,
            "schedules=4": lambda b, team, name: b.web("CreateSchedule", schedule(name, name), team),
            "schedule-bytes=64KiB": lambda b, team, name: b.web(
                "CreateSchedule", schedule(name, name, "x" * 16_000), team
            ),
            "throttles=4": lambda b, team, name: b.web("CreateThrottle", throttle(name, name), team),
            "sessions=4": lambda b, team, name: self.enterContext(b.worker(name, token=team)),
            "bulk-jobs=4": lambda b, team, _: start_slow_job(b, team),
        }
        for limit, use in uses.items():
            with self.subTest(limit=limit):
                restarts = limit.startswith("types")
                b = self.broker(f"--limits.{limit}", access=ACCESS, dev=not restarts)
                for team, share in [("mail", 4), ("billing", 2)]:
                    for i in range(share):
                        use(b, team, f"{team}-{i}")
                    if restarts:
                        restart(b)
                    self.refused("resource_exhausted", use, b, team, f"{team}-more")


class OwnTasks(Case):
    @staticmethod
    def readers(b: Broker, task: str) -> list[str | None]:
        return [
            who for who in ("shop", "blog", None) if b.http("GET", f"/tasks/{task}/result", token=who).status != 403
        ]

    def test_a_result_belongs_to_its_producer_for_as_long_as_it_is_retained(self) -> None:
        b = self.broker(access=ACCESS, dev=True)
        completed, cancelled = (b.enqueue("mail", "shop", resultRetention="864000s") for _ in range(2))
        b.finish("mail", DONE, "mail")
        b.web("CancelTask", {"taskId": cancelled}, "mail")
        b.advance(9 * 86_400)
        for task in (completed, cancelled):
            self.assertEqual(self.readers(b, task), ["shop"])
            self.assertTrue(b.grpc("WaitTask", {"taskId": task}, "shop")["finished"])

    def test_ownership_survives_a_crash_and_a_repair(self) -> None:
        b = self.broker(access=ACCESS)
        task = b.enqueue("mail", "shop")
        b.finish("mail", DONE, "mail")
        b.stop(signal.SIGKILL)
        data, repaired = b.folder / "data", b.folder / "repaired"
        for arguments in (["--verify"], ["--repair", "--to", repaired]):
            subprocess.run(
                [BIN / "penstock-broker", "--data-dir", data, *arguments],
                capture_output=True,
                timeout=LIMIT,
                check=True,
            )
        b.options[b.options.index(str(data))] = str(repaired)
        b.start()
        self.assertEqual(self.readers(b, task), ["shop"])
        self.assertEqual(b.http("GET", f"/tasks/{task}/result", token="shop").body, b"receipt")

    def test_nobody_gains_the_task_of_another_producer(self) -> None:
        b = self.broker(access=ACCESS, dev=True)
        task = b.enqueue("mail", "shop", uniqueKey={"key": "u"})
        self.assertEqual(b.enqueue("mail", "blog", uniqueKey={"key": "u"}), task)
        self.assertEqual(self.readers(b, task), ["shop"])
        b.enqueue("mail", "blog", uniqueKey={"key": "u", "conflict": "UNIQUE_CONFLICT_REPLACE"})
        self.assertEqual(self.readers(b, task), ["blog"])
        b.web("UpdateTask", {"taskId": task, "spec": {"queue": "billing"}}, "root")
        self.assertEqual(self.readers(b, task), [])

        original = {"taskId": b.enqueue("mail", "shop", keepInput=True)}
        b.finish("mail", DONE, "mail")
        self.assertEqual(self.readers(b, b.web("RerunTask", original, "shop")["taskId"]), ["shop"])
        self.assertEqual(self.readers(b, b.web("RerunTask", original, "blog")["taskId"]), [])
        self.assertEqual(self.readers(b, b.enqueue("public")), [])

    def test_enqueue_wait(self) -> None:
        b = self.broker(access=ACCESS, dev=True)
        command = [BIN / "penstock", "--broker", f"127.0.0.1:{b.grpc_port}", "enqueue", "mail", "t", "x", "--wait"]
        with subprocess.Popen(command, env={"PENSTOCK_TOKEN": "shop"}, stdout=subprocess.PIPE) as producer:
            b.finish("mail", DONE, "mail")
            self.assertEqual((producer.communicate(timeout=LIMIT)[0], producer.returncode), (b"receipt", 0))


if __name__ == "__main__":
    main()
