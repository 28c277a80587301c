#!/usr/bin/python3
"""No response shows one team the queues, tasks, principals or addresses of another."""

import datetime
import http.client
import json

from google.protobuf.descriptor_pb2 import MethodOptions

from access_test import NEEDS, ROOT, TIMES
from harness.broker import METHODS, STREAMS, Refused, SharedBroker, b64, path_of
from harness.tiers import main
from harness.waiting import LIMIT, until

# Every name of the other team contains this word.
OTHER = "payroll"
OTHER_ADDRESS = "127.0.0.2"
QUEUES = {"mail": "mail-a", OTHER: OTHER}
READ_METHODS = sorted(
    name
    for name, method in METHODS.items()
    if NEEDS[name][0] in ("read", "read-payloads")
    or method.GetOptions().idempotency_level == MethodOptions.NO_SIDE_EFFECTS
    or name == "FollowAudit"
)
# Requests that read more than those in NEEDS.
WIDER = {
    "SearchTasks": [{}, {"countOnly": True}, {"filter": {"worker": "shared"}}],
    "GetStats": [{}],
    "GetQueue": [{"name": "mail-a", "includeGroups": True}],
    "GetStatus": [{"maxQueues": 1000, "maxWorkers": 1000, "maxAge": "5s"}],
    "ExplainTask": [{"taskId": "WAITING"}],
    "GetTask": [{"taskId": "WAITING"}],
    "WatchTask": [{"taskId": "WAITING"}],
}


class TwoTeams(SharedBroker):
    ACCESS = (
        ROOT,
        {"who": ["observer"], "queues": ["*"], "rights": ["read"]},
        {"who": ["reader"], "queues": ["mail-a"], "rights": ["read"]},
        {"who": ["mail"], "queues": ["mail-*"], "rights": ["all"]},
        {"who": [OTHER], "queues": [f"{OTHER}*"], "rights": ["all"]},
    )

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        b = cls.b
        soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=3)
        b.write_access(cls.ACCESS, {OTHER: soon.date().isoformat()})
        access = json.loads((b.folder / "access.yaml").read_text())
        access["quotas"] = [{"name": team, "queues": [queue], "stored_bytes": "1GiB"} for team, queue in QUEUES.items()]
        b.replace_access(json.dumps(access))
        until(lambda: b.web("ListQuotas", {}, "root"))
        cls.ids = {team: cls.stage(team, queue) for team, queue in QUEUES.items()}
        cls.share_a_worker()
        cls.trouble_the_other_team()

    @classmethod
    def stage(cls, team, queue):
        """Gives the team one of everything, and returns its IDs."""
        b, name = cls.b, f"{team}-thing"
        spec = {"queue": queue, "type": f"{team}.run"}
        b.enqueue(queue, team, retryPolicy={"maxAttempts": 1}, tags=[name], key=name)
        b.finish(queue, {"failed": {"error": {"message": f"{team} is down"}}}, team)
        b.web("CreateSchedule", {"schedule": {"name": name, "times": TIMES, "task": spec}}, team)
        b.web("CreateThrottle", {"throttle": {"name": name, "queues": [queue], "types": ["x"], "maxRunning": 1}}, team)
        b.web("AdvanceCursor", {"queue": queue, "name": name, "value": b64("1")}, team)
        relay = {"instance": name, "state": 2}
        b.web("ReportSource", {"queue": queue, "name": name, "kind": "k", "relay": relay, "gaps": [name]}, team)
        cls.enterClassContext(b.worker(f"{queue}-own", token=team, name=name))
        b.web("EnqueueMany", {"tasks": [{"queue": queue, "type": f"{team}.unhandled"}] * 5}, team)
        selected = {"queue": queue, "type": f"{team}.unhandled"}
        job = {"action": "BULK_ACTION_CANCEL", "filter": selected, "rate": 0.001}
        return {"JOB": b.web("StartBulkJob", {"spec": job}, team)["job"]["jobId"]}

    @classmethod
    def share_a_worker(cls):
        """Each team gets a stuck handler. The other team also has two running tasks, the first for 100 s."""
        b = cls.b
        types = [{"type": f"{team}.run"} for team in QUEUES]
        hello = {"workerName": "shared", "queues": [*QUEUES.values()], "types": types}
        work = cls.enterClassContext(
            b.grpc_stream("Work", {"hello": hello | {"concurrency": 9, "lease": "3600s"}}, "root")
        )
        next(work)

        def start(team, **options):
            b.enqueue(QUEUES[team], team, type=f"{team}.run", **options)
            work.say({"credit": 1})
            task = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
            lease = {"taskId": task["taskId"], "fencingToken": task["fencingToken"]}
            work.say({"starts": [lease]})
            until(lambda: b.web("GetTask", {"taskId": task["taskId"]}, "root")["task"].get("attempts"))
            return lease

        limit = {"name": "database", "queues": [*QUEUES.values()], "groups": ["db"], "maxRunning": 1}
        b.web("CreateThrottle", {"throttle": limit}, "root")
        cls.ids[OTHER]["TASK"] = start(OTHER)["taskId"]
        b.advance(100)
        start(OTHER)
        cls.ids["mail"]["TASK"] = start("mail")["taskId"]
        once = {"retryPolicy": {"maxAttempts": 1}}
        stuck = {"mail": start("mail", **once), OTHER: start(OTHER, group="db", **once)}
        outcomes = [lease | {"failed": {"error": {"message": "timeout"}}} for lease in stuck.values()]
        listed = [lease["taskId"] for lease in stuck.values()]
        work.say({"frameNumber": 1, "outcomes": outcomes, "stuckTaskIds": listed, "stuckChanged": True})
        until(lambda: cls.shared_worker("root").get("running") == 3)
        for team, lease in stuck.items():
            cls.ids[team]["STUCK"] = lease["taskId"]
            # The other team's stuck handler occupies the only slot of the throttle.
            cls.ids[team]["WAITING"] = b.enqueue(QUEUES[team], team, type=f"{team}.run", group="db")
        work.say({"credit": 1})
        until(lambda: b.web("GetStatus", {}, "root")["broker"].get("throttlesWaiting"))

    @classmethod
    def trouble_the_other_team(cls):
        b = cls.b
        b.enqueue(f"{OTHER}-cooled", OTHER)
        cool = {"error": {"message": "429"}, "retryAfter": "3600s", "cool": "COOL_SCOPE_QUEUE"}
        b.finish(f"{OTHER}-cooled", {"failed": cool}, OTHER)
        b.enqueue(f"{OTHER}-cooled", OTHER)
        cls.enterClassContext(b.worker(f"{OTHER}-cooled", token=OTHER)).say({"credit": 1})
        until(lambda: b.web("GetStatus", {}, "root")["broker"].get("cooledWaiting"))
        # Its last queue is the one that an audit entry has no room for.
        wide = {"name": "wide", "queues": [*(f"mail-{n}" for n in range(10)), OTHER], "types": ["x"], "maxRunning": 1}
        b.web("CreateThrottle", {"throttle": wide}, "root")
        denied = http.client.HTTPConnection("127.0.0.1", b.web_port, LIMIT, source_address=(OTHER_ADDRESS, 0))
        cls.addClassCleanup(denied.close)
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {OTHER}"}
        denied.request("POST", path_of("PurgeQueue"), json.dumps({"name": "third"}), headers)
        assert denied.getresponse().status == 403
        b.advance(70)
        until(lambda: OTHER_ADDRESS in json.dumps(b.web("GetStatus", {}, "root")))

    @classmethod
    def shared_worker(cls, token, method="ListWorkers"):
        return next(worker for worker in cls.b.web(method, {}, token)["workers"] if worker["name"] == "shared")

    def responses(self, token, team):
        """Calls every read method with the team's IDs and names. Yields the request and the response or error."""
        for method in READ_METHODS:
            for request in (NEEDS[method][2], *WIDER.get(method, ())):
                text = json.dumps(request | ({"afterPosition": 0} if method == "FollowAudit" else {}))
                for placeholder, value in (self.ids[team] | {"mail-thing": f"{team}-thing"}).items():
                    text = text.replace(placeholder, value)
                try:
                    if STREAMS[method][1]:
                        with self.b.web_stream(method, json.loads(text), token) as stream:
                            said = [next(stream) for _ in range(2 if method == "FollowAudit" else 1)]
                    else:
                        said = self.b.web(method, json.loads(text), token)
                except Refused as refusal:
                    said = refusal.message
                yield f"{method} {text}", json.dumps(said)

    def test_no_read_method_shows_the_other_team(self):
        secrets = [OTHER, OTHER_ADDRESS, *self.ids[OTHER].values()]
        complete = "".join(said for _, said in self.responses("root", "mail"))
        self.assertEqual([secret for secret in secrets if secret not in complete], [])
        for token in ("reader", "mail"):
            for team in QUEUES:
                for request, said in self.responses(token, team):
                    with self.subTest(token=token, request=request):
                        self.assertEqual([word for word in secrets if word in said and word not in request], [], said)

    def test_a_shared_worker_shows_only_the_callers_tasks(self):
        for method in ("ListWorkers", "GetStatus"):
            own, whole = (self.shared_worker(token, method) for token in ("reader", "observer"))
            self.assertEqual((own["running"], own["started"], own["withheld"]), (1, 1, True))
            self.assertEqual((whole["running"], whole["started"], "withheld" in whole), (3, 3, False))
            self.assertEqual(own["stuckTaskIds"], [self.ids["mail"]["STUCK"]])
            self.assertEqual(len(whole["stuckTaskIds"]), 2)
            self.assertGreaterEqual(float(whole["oldestRun"][:-1]) - float(own["oldestRun"][:-1]), 100)

    def test_a_team_finds_its_stuck_handler_on_a_shared_worker(self):
        findings = self.b.web("GetStatus", {}, "reader")["findings"]
        self.assertIn("stuck-handler", [finding["code"] for finding in findings])

    def test_the_status_counts_only_what_the_caller_may_read(self):
        counts = ("bulkJobsRunning", "throttlesWaiting", "cooledWaiting")
        for token, expected in [("root", [2, 1, 1]), (OTHER, [1, 0, 1]), ("reader", [1, 0, 0])]:
            broker = self.b.web("GetStatus", {}, token)["broker"]
            self.assertEqual([int(broker.get(count, 0)) for count in counts], expected, token)

    def test_denied_calls_and_expiring_tokens_are_for_readers_of_the_audit_log(self):
        for token, shown in [("root", True), ("observer", False)]:
            codes = {finding["code"] for finding in self.b.web("GetStatus", {}, token)["findings"]}
            self.assertEqual([code in codes for code in ("calls-denied", "token-expiring")], [shown] * 2, token)

    def test_the_audit_log_of_another_queue_is_refused_rather_than_empty(self):
        self.refused("permission_denied", self.b.web, "ListAuditEntries", {"filter": {"queue": OTHER}}, "mail")


if __name__ == "__main__":
    main()
