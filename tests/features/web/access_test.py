#!/usr/bin/python3
"""Who may do what, and the audit, against the real broker, over gRPC and HTTP alike."""

import json
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from harness.broker import METHODS, STREAMS, Case, Refused, SharedBroker, b64, path_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

RIGHTS = {"submit", "signal", "enqueue", "work", "read", "read-payloads", "operate", "administer"}
INCLUDES = {
    "enqueue": {"submit", "signal"},
    "administer": {"operate", "read"},
    "operate": {"read"},
    "read-payloads": {"read"},
}
ROOT = {"who": ["root"], "queues": ["*"], "rights": ["all"]}
SECRET = "s3cret-payload"

# What each method needs, written down a second time: its right; whether for the queue that it is about, for any queue
# or for all; and a request. A new method fails the first test until it stands here.
SPEC = {"queue": "mail-a", "type": "t", "payload": b64(SECRET)}
TASK, QUEUE, IN_QUEUE, NAMED = {"taskId": "TASK"}, {"name": "mail-a"}, {"queue": "mail-a"}, {"name": "mail-thing"}
TIMES = {"cron": "0 0 1 1 *"}
NEEDS = {
    "Enqueue": ("submit", "its", {"task": SPEC}),
    "EnqueueMany": ("submit", "its", {"tasks": [SPEC]}),
    "EnqueueStream": ("submit", "its", {"producerId": b64("0123456789abcdef"), "frameNumber": 1, "tasks": [SPEC]}),
    "RerunTask": ("enqueue", "its", TASK),
    "Work": (
        "work",
        "its",
        {"hello": {"workerName": "w", "queues": ["mail-a"], "types": [{"type": "x"}], "concurrency": 1}},
    ),
    "Lease": ("work", "its", {"queues": ["mail-a"], "types": ["x"]}),
    "PublishBroadcast": ("work", "its", {"channel": "mail-a", "messages": [{"key": "k"}]}),
    "ReadBroadcast": ("work", "its", {"channel": "mail-a"}),
    "BindQueue": ("work", "its", {"binding": IN_QUEUE | {"exchange": "mail-e"}}),
    "UnbindQueue": ("work", "its", {"binding": IN_QUEUE | {"exchange": "mail-e"}}),
    # Any permission is enough; tests/features/celery/bindings_test.py checks its scope.
    "ListBindings": (None, "any", {}),
    "Extend": ("work", "its", IN_QUEUE | {"leases": [TASK]}),
    "Finish": ("work", "its", IN_QUEUE | {"outcomes": [TASK | {"completed": {}}]}),
    "ValidateWorkflow": (
        "submit",
        "its",
        {"task": IN_QUEUE | {"workflow": {"name": "w", "steps": [{"name": "s", "task": SPEC}]}}},
    ),
    "SignalTask": ("signal", "its", TASK | {"name": "go"}),
    "ReadSteps": ("work", "its", TASK),
    "ApplyStep": ("work", "its", TASK | {"name": "s", "run": {}}),
    "ReadStepResults": ("work", "its", TASK | {"step": "s"}),
    "ReportCost": ("work", "its", TASK | {"costs": {"tokens": 1}}),
    "OpenCallback": ("work", "its", TASK | {"timeout": "60s"}),
    "FinishCallback": ("work", "its", TASK | {"outcome": {"complete": {}}}),
    "GetWorkflow": ("read", "its", TASK),
    "ListStepChildren": ("read", "its", TASK | {"step": "s"}),
    "RetryWorkflow": ("operate", "its", TASK),
    "GetTask": ("read", "its", TASK),
    "ListTasks": ("read", "its", {"filter": IN_QUEUE}),
    "SearchTasks": ("read", "its", {"filter": IN_QUEUE}),
    "WatchTask": ("read", "its", TASK),
    "ListTaskLogLines": ("read", "its", TASK),
    "ExplainTask": ("read", "its", TASK),
    "SubscribeTasks": ("read", "its", IN_QUEUE),
    "GetQueue": ("read", "its", QUEUE),
    "GetStats": ("read", "its", IN_QUEUE),
    "GetDemand": ("read", "its", {"queues": ["mail-a"]}),
    "ListKeys": ("read", "its", IN_QUEUE),
    "GetSchedule": ("read", "its", NAMED),
    "GetThrottle": ("read", "its", NAMED),
    "GetBulkJob": ("read", "its", {"jobId": "JOB"}),
    "GetStatus": ("read", "any", {}),
    "GetLimits": ("read", "any", {}),
    "ListQueues": ("read", "any", {}),
    "ListWorkers": ("read", "any", {}),
    "ListSchedules": ("read", "any", {}),
    "PreviewSchedule": ("read", "any", {"times": TIMES}),
    "ListThrottles": ("read", "any", {}),
    "ListBulkJobs": ("read", "any", {}),
    "WaitTask": ("read-payloads", "its", TASK | {"timeout": "0s"}),
    "WaitTasks": ("read-payloads", "its", {"taskIds": ["TASK"], "timeout": "0s"}),
    "CreateResultLink": ("read-payloads", "its", TASK),
    "Emit": ("work", "its", IN_QUEUE | {"batches": [TASK]}),
    "StreamOutput": ("read-payloads", "its", TASK),
    "CreateStreamLink": ("read-payloads", "its", TASK),
    "UploadFile": ("submit", "its", IN_QUEUE | {"name": "f"}),
    # Submit or work is enough; tests/features/files/access_test.py checks that.
    "AbortUpload": (None, "its", IN_QUEUE | {"fileId": "0"}),
    "AttachFile": ("work", "its", TASK | {"file": {"name": "f", "fileId": "0", "sha256": "0" * 64}}),
    "ReadFile": ("read-payloads", "its", TASK | {"name": "f"}),
    "CreateFileLink": ("read-payloads", "its", TASK | {"name": "f"}),
    "GetCachedResult": ("read-payloads", "its", IN_QUEUE | {"key": "k"}),
    "InvalidateCache": ("operate", "its", IN_QUEUE | {"key": "k"}),
    "AdvanceCursor": ("enqueue", "its", IN_QUEUE | NAMED | {"tasks": [SPEC]}),
    "RejectRows": ("enqueue", "any", {"rows": [{"uid": "u", "reason": "r"}]}),
    # Any permission is enough for these two; tests/features/cursors/api_test.py checks their scope.
    "GetCursor": (None, "its", IN_QUEUE | NAMED),
    "ListCursors": (None, "any", {}),
    "ResetCursor": ("administer", "its", IN_QUEUE | NAMED),
    "DeleteCursor": ("administer", "its", IN_QUEUE | NAMED),
    "SeekCursor": ("administer", "its", IN_QUEUE | NAMED | {"cancel": True}),
    "ReportSource": ("enqueue", "its", IN_QUEUE | NAMED | {"kind": "k", "relay": {"instance": "i", "state": 2}}),
    "ListSources": (None, "any", {}),
    "AcknowledgeGaps": ("administer", "its", IN_QUEUE | NAMED),
    "DeleteSource": ("administer", "its", IN_QUEUE | NAMED),
    "UpdateTask": ("operate", "its", TASK | {"spec": {"priority": 1}}),
    "RetryTask": ("operate", "its", TASK),
    "CancelTask": ("operate", "its", TASK),
    "PreviewDeleteTask": ("read", "its", TASK),
    "DeleteTask": ("operate", "its", TASK),
    "PauseQueue": ("operate", "its", QUEUE),
    "DrainQueue": ("operate", "its", QUEUE),
    "ResumeQueue": ("operate", "its", QUEUE),
    "RedriveDeadTasks": ("operate", "its", IN_QUEUE),
    "ReleaseKey": ("operate", "its", IN_QUEUE | {"key": "k"}),
    "DrainWorker": ("operate", "its", {"worker": "mailer"}),
    "PauseSchedule": ("operate", "its", NAMED),
    "ResumeSchedule": ("operate", "its", NAMED),
    "RunScheduleNow": ("operate", "its", NAMED),
    "StartBulkJob": (
        "operate",
        "its",
        {"spec": {"action": "BULK_ACTION_CANCEL", "filter": IN_QUEUE | {"type": "none"}}},
    ),
    "StartSelectedBulkJob": (
        "operate",
        "its",
        {"spec": {"action": "BULK_ACTION_CANCEL", "filter": IN_QUEUE | {"type": "none"}}, "taskIds": ["TASK"]},
    ),
    "StopBulkJob": ("operate", "its", {"jobId": "JOB"}),
    "ListAuditEntries": ("operate", "any", {}),
    "FollowAudit": ("operate", "any", {}),
    "CreateQueue": ("administer", "its", {"queue": QUEUE}),
    "UpdateQueue": ("administer", "its", {"queue": QUEUE | {"settings": {"maxWaiting": 1000}}}),
    "PurgeQueue": ("administer", "its", QUEUE),
    "PurgeDeadTasks": ("administer", "its", IN_QUEUE),
    "DeleteQueue": ("administer", "its", QUEUE),
    "CreateSchedule": ("administer", "its", {"schedule": NAMED | {"times": TIMES, "task": SPEC}}),
    "UpdateSchedule": ("administer", "its", NAMED | {"note": "n"}),
    "DeleteSchedule": ("administer", "its", NAMED),
    "CreateThrottle": ("administer", "its", {"throttle": NAMED | {"queues": ["mail-a"], "circuitBreaker": {}}}),
    "UpdateThrottle": ("administer", "its", NAMED | {"note": "n"}),
    "DeleteThrottle": ("administer", "its", NAMED),
    "ResetThrottle": ("operate", "its", NAMED),
    "CreateBackup": ("administer", "all", {}),
    "ListBackups": ("administer", "all", {}),
    "VerifyBackup": ("administer", "all", {"backupId": 1}),
    "DeleteBackup": ("administer", "all", {"backupId": 1}),
    "CompactStorage": ("administer", "all", {}),
    "GetStorageStatus": ("administer", "all", {}),
    "GetCluster": ("read", "any", {}),
    "BeginCluster": ("administer", "all", {}),
    "HandOverCluster": ("administer", "all", {}),
    "DrainBroker": ("administer", "all", {"broker": "c"}),
    "DeleteMisplacedQueue": ("administer", "all", {"queue": "q", "partition": 0}),
    "ForgetBroker": ("administer", "all", {"broker": "c"}),
    "LowerCopies": ("administer", "all", {"copies": 1}),
    "CheckPartitions": ("administer", "all", {}),
    "CheckAccess": ("administer", "all", {"action": "purge"}),
    "ListQuotas": ("read", "any", {}),
    "GetCaller": (None, "any", {}),
    "GetProtocol": (None, "any", {}),
}


def without(right):
    return sorted(other for other in RIGHTS if other != right and right not in INCLUDES.get(other, ()))


class EveryMethod(SharedBroker):
    ACCESS = (
        ROOT,
        {"who": ["elsewhere"], "queues": ["other-*"], "rights": ["all"]},
        *({"who": [f"{right}.its"], "queues": ["mail-*"], "rights": [right]} for right in RIGHTS),
        *({"who": [f"{right}.all"], "queues": ["*"], "rights": [right]} for right in RIGHTS),
        *({"who": [f"no.{right}"], "queues": ["*"], "rights": without(right)} for right in RIGHTS),
    )

    def request(self, method):
        """With all that it names in place."""
        b = self.b
        if "TASK" in json.dumps(NEEDS[method]) or not hasattr(self, "job"):
            self.task = b.enqueue("mail-a", "root", payloadText=SECRET)
        if not hasattr(self, "job"):
            self.job = b.web("StartBulkJob", NEEDS["StartBulkJob"][2], "root")["job"]["jobId"]
            self.enterContext(b.worker("mail-b", token="root", name="mailer"))
        for create in ("CreateSchedule", "CreateThrottle"):
            if create.removeprefix("Create") in method:
                self.answer(b.web, create, NEEDS[create][2], "root")
        return json.loads(json.dumps(NEEDS[method][2]).replace("TASK", self.task).replace("JOB", self.job))

    @staticmethod
    def answer(call, method, request, token):
        """The status code, and all that was said."""
        try:
            said = call(method, request, token)
        except Refused as refusal:
            return refusal.code, refusal.message
        first = said.get("entries", [said])[0]  # WaitTasks has an error for each task
        return {0: "ok", 7: "permission_denied"}.get(first.get("errorCode", 0)), json.dumps(said)

    def test_every_method_has_a_rule_and_holds_to_it(self):
        self.assertEqual(set(NEEDS), set(METHODS))
        for method, (right, scope, _) in NEEDS.items():
            for call in [self.b.grpc] if STREAMS[method][0] else [self.b.grpc, self.b.web]:
                with self.subTest(method=method, way=call.__name__):
                    request = self.request(method)
                    for token in (None, "unknown"):
                        self.assertEqual(self.answer(call, method, request, token)[0], "unauthenticated")
                    if right is None:
                        continue
                    denied = {"any": [], "its": ["elsewhere"], "all": ["elsewhere", f"{right}.its"]}[scope]
                    for token in [f"no.{right}", *denied]:
                        code, said = self.answer(call, method, request, token)
                        self.assertEqual(code, "permission_denied", token)
                        self.assertIn(f" {right} permission ", said)
                        if "mail-a" not in json.dumps(request):
                            self.assertNotIn("mail-", said)
                    if scope == "any":
                        self.assertNotIn("mail-", self.answer(call, method, request, "elsewhere")[1])
                    code, said = self.answer(call, method, request, f"{right}.{'all' if scope == 'all' else 'its'}")
                    self.assertNotIn(code, ("permission_denied", "unauthenticated", "invalid_argument"), said)
                    self.assertNotIn(b64(SECRET), said)

    def test_some_requests_need_more(self):
        task = {"taskId": self.b.enqueue("mail-more", "root")}
        where = {"queue": "mail-more", "where": "payload.a == 1"}

        def bulk(action, **spec):
            return {"spec": {"action": f"BULK_ACTION_{action}", "filter": {"queue": "mail-more"}, **spec}}

        for method, request, token, right in [
            ("GetTask", task | {"includePayload": True}, "read.all", "read-payloads"),
            ("ListTasks", {"filter": where}, "read.all", "read-payloads"),
            ("StartBulkJob", bulk("CANCEL", filter=where, dryRun=True), "operate.all", "read-payloads"),
            ("StartBulkJob", bulk("DELETE"), "operate.all", "administer"),
            ("StartBulkJob", bulk("RERUN"), "operate.all", "enqueue"),
            ("UpdateTask", task | {"spec": {"payloadText": "other"}}, "operate.all", "enqueue"),
            ("UpdateTask", task | {"updateMask": "payload"}, "operate.all", "enqueue"),
            ("UpdateTask", task | {"spec": {"queue": "other-a"}}, "operate.all", "read-payloads"),
            ("UpdateTask", task | {"spec": {"queue": "other-a"}}, "no.submit", "enqueue"),
            ("UpdateSchedule", {"name": "any", "task": SPEC}, "administer.all", "read-payloads"),
            ("EnqueueMany", {"tasks": [SPEC, SPEC | {"queue": "other-a"}]}, "enqueue.its", "enqueue"),
        ]:
            with self.subTest(method=method, request=request):
                self.assertIn(
                    f"the {right} permission ", self.refused("permission_denied", self.b.web, method, request, token)
                )
        self.b.web("StartBulkJob", bulk("DELETE", dryRun=True), "read.its")


class Reading(SharedBroker):
    ACCESS = (
        ROOT,
        {"who": ["ann"], "queues": ["m-*"], "rights": ["operate"]},
        {"who": ["pat"], "queues": ["m-*"], "rights": ["read-payloads"]},
    )

    def test_payloads_and_results_are_withheld(self):
        task = self.b.enqueue("m-withheld", "root", payloadText=SECRET, headers={"h": SECRET}, keepInput=True)
        self.b.finish("m-withheld", {"completed": {"result": b64(SECRET)}}, "root")
        for call in (self.b.grpc, self.b.web):
            for method in ("GetTask", "WatchTask"):
                seen = call(method, {"taskId": task}, "ann")["task"]
                self.assertEqual((seen["withheld"], "result" in seen, "headers" in seen["spec"]), (True, False, False))
                self.assertEqual(call(method, {"taskId": task}, "pat")["task"]["result"], b64(SECRET))
        path = f"/tasks/{task}/result"
        self.assertEqual(
            [self.b.http("GET", path, token=token).status for token in (None, "ann", "pat")], [401, 403, 200]
        )
        link = urlsplit(self.b.web("CreateResultLink", {"taskId": task}, "pat")["url"]).path
        self.assertEqual(self.b.http("GET", link).body, SECRET.encode())

    def test_a_watch_goes_by_the_queue_that_the_task_is_in(self):
        forgotten = self.b.enqueue("m-forgotten", "root", resultRetention="0s")
        with self.b.web_stream("WatchTask", {"taskId": forgotten}, "pat") as stream:
            next(stream)
            self.b.finish("m-forgotten", {"completed": {"result": b64("r")}}, "root")
            self.assertEqual(list(stream)[-1]["task"]["result"], b64("r"))
        moved = {"taskId": self.b.enqueue("m-moved", "root")}
        with self.b.web_stream("WatchTask", moved, "pat") as stream:
            next(stream)
            self.b.web("UpdateTask", moved | {"spec": {"queue": "z-moved"}}, "root")
            self.b.web("CancelTask", moved, "root")
            self.assertNotIn("z-moved", self.refused("permission_denied", next, stream))

    def test_a_late_wait_names_a_retention_of_zero(self):
        task = {"taskId": self.b.enqueue("m-late", "root", resultRetention="0s")}
        self.b.finish("m-late", {"completed": {}}, "root")
        for token in ("root", "pat"):
            self.assertIn("result_retention is 0", self.refused("not_found", self.b.web, "WaitTask", task, token))

    def test_a_shared_answer_shows_each_only_what_he_may_see(self):
        task = {"taskId": self.b.enqueue("m-shared", "root", headers={"h": SECRET}, delay="9000s")}
        self.b.enqueue("z-shared", "root")
        recent = {"Cache-Control": "max-age=5"}
        for token in ("root", "ann", "root"):
            seen = [self.b.web(*call, token, headers=recent) for call in [("GetTask", task), ("ListQueues", {})]]
            self.assertEqual([word in json.dumps(seen) for word in (SECRET, "z-shared")], [token == "root"] * 2)

        def is_shared():
            before = self.b.web("GetTask", task, "root", headers=recent)
            changed = self.b.web("UpdateTask", task | {"spec": {"delay": "9000s"}}, "root")
            self.assertEqual(self.b.web("GetTask", task, "root")["task"]["revision"], changed["revision"])
            return self.b.web("GetTask", task, "root", headers=recent) == before

        until(is_shared)

    def test_a_stranger_is_refused_before_his_request_is_read(self):
        answer = self.b.http("POST", path_of("Enqueue"), "no JSON", {"Content-Type": "application/json"})
        self.assertEqual((answer.status, answer.headers["WWW-Authenticate"]), (401, "Bearer"))

    def test_pages_of_a_list_name_no_other_queue(self):
        for name in ["a-1", "a-2", "a-3", "m-page-1", "m-page-2", "m-page-3", "z-1", "z-2", "z-3"]:
            self.b.enqueue(name, "root")
        names, page = [], {"nextPageToken": ""}
        while "nextPageToken" in page:
            page = self.b.web("ListQueues", {"pageSize": 2, "pageToken": page["nextPageToken"]}, "ann")
            self.assertNotRegex(json.dumps(page), '"[az]-')
            names += [queue["name"] for queue in page.get("queues", [])]
        self.assertEqual([name for name in names if "page" in name], ["m-page-1", "m-page-2", "m-page-3"])
        status = self.b.web("GetStatus", {"maxQueues": 1000}, "ann")
        self.assertEqual((status["queueCount"], status["totals"]["available"]), (len(names), "3"))

    def test_a_browser_signs_in_for_a_cookie_that_is_not_the_token(self):
        self.assertEqual(self.b.http("POST", "/session", token="wrong").status, 401)
        self.assertEqual(
            self.b.http("POST", "/session", headers={"Origin": "http://evil.example"}, token="ann").status, 403
        )
        cookie, *attributes = self.b.http("POST", "/session", token="ann").headers["Set-Cookie"].split("; ")
        self.assertLessEqual({"HttpOnly", "SameSite=Strict"}, set(attributes))
        self.assertEqual(self.b.web("GetCaller", headers={"Cookie": f"other=1; {cookie}"})["name"], "ann")
        self.refused("unauthenticated", self.b.web, "GetCaller", token=cookie.partition("=")[2])
        self.refused("unauthenticated", self.b.web, "GetCaller", headers={"Cookie": cookie[:-4] + "AAAA"})
        self.refused(
            "permission_denied", self.b.web, "GetCaller", headers={"Cookie": cookie, "Origin": "http://127.0.0.1:1"}
        )
        self.assertIn("Max-Age=0", self.b.http("DELETE", "/session").headers["Set-Cookie"])


class TheFile(Case):
    def test_changes_are_in_force_without_a_restart(self):
        ann, bob = ({"who": [who], "queues": ["q"], "rights": ["all"]} for who in ("ann", "bob"))
        b = self.broker(access=[ann, bob], dev=True)
        watched = {"taskId": b.enqueue("q", "ann")}
        cookie = {"Cookie": b.http("POST", "/session", token="bob").headers["Set-Cookie"].partition(";")[0]}
        stays = self.enterContext(b.web_stream("WatchTask", watched, "ann"))
        cut = [self.enterContext(stream("WatchTask", watched, "bob")) for stream in (b.web_stream, b.grpc_stream)]
        for stream in (stays, *cut):
            next(stream)
        cut.append(self.enterContext(b.worker("q", token="bob")))

        b.replace_access("rules:\n  - {who: ann, queues: q, rights: al}\n")
        until(lambda: "access file is invalid" in json.dumps(b.web("GetStatus", {}, "bob")))
        until(lambda: any("access.yaml:2: unknown permission 'al'" in line for line in b.log))

        b.write_access([ROOT, ann])
        for stream in cut:
            self.refused("unavailable", list, stream)
        until(
            lambda: not any(worker.get("connected") for worker in b.web("ListWorkers", {}, "root").get("workers", []))
        )
        self.refused("unauthenticated", b.web, "GetStatus", {}, "bob")
        self.refused("unauthenticated", b.web, "GetStatus", headers=cookie)
        b.web("CancelTask", watched, "ann")
        self.assertEqual(list(stays)[-1]["task"]["state"], "TASK_STATE_CANCELLED")

        b.write_access([ann, {"who": ["anonymous"], "queues": ["open"], "rights": ["enqueue"]}], {"ann": "2020-01-01"})
        until(lambda: EveryMethod.answer(b.web, "GetCaller", {}, None)[0] == "ok")
        b.enqueue("open")
        self.refused("permission_denied", b.enqueue, "q")
        self.assertIn("expired on 2020-01-01", self.refused("unauthenticated", b.enqueue, "open", "ann"))

    def test_check_config_reads_it(self):
        b = self.broker(access=[ROOT], dev=True)
        (b.folder / "wrong.yaml").write_text("rules:\r\n  - who: [ann]\r\n    queue: [a]\r\n    rights: [read]\r\n")
        for name, code, said in [
            ("access.yaml", 0, ""),
            ("wrong.yaml", 78, "wrong.yaml:3: unknown key 'queue'"),
            ("none", 78, "No such file"),
        ]:
            run = subprocess.run(
                [BIN / "penstock-broker", "--access.file", b.folder / name, "--check-config"],
                capture_output=True,
                text=True,
                check=False,
            )
            self.assertEqual(run.returncode, code, run.stderr)
            self.assertIn(said, run.stderr)


class Audit(Case):
    @staticmethod
    def entries(broker, token="root", **choice):
        return broker.web("ListAuditEntries", {"filter": choice, "pageSize": 1000}, token).get("entries", [])

    def test_it_says_who_did_what_and_outlives_a_crash(self):
        b = self.broker(access=[ROOT, {"who": ["ann"], "queues": ["mail"], "rights": ["operate"]}])
        task, _, _ = (b.enqueue("mail", "root", payloadText=SECRET) for _ in range(3))
        b.web("CancelTask", {"taskId": task, "reason": "twice"}, "ann")
        self.refused("permission_denied", b.grpc, "PurgeQueue", {"name": "mail"}, "ann")
        self.refused("not_found", b.web, "PauseQueue", {"name": "nowhere"}, "root")
        b.grpc("PurgeQueue", {"name": "mail"}, "root")
        spec = {"queue": "bills", "type": "t", "payloadText": SECRET, "headers": {"key": SECRET}}
        b.web("CreateSchedule", {"schedule": {"name": "s", "times": TIMES, "task": spec}}, "root")
        where = {"queue": "mail", "where": f'payload.a == "{SECRET}"'}
        b.web("StartBulkJob", {"spec": {"action": "BULK_ACTION_CANCEL", "filter": where}}, "root")
        link = b.web("CreateResultLink", {"taskId": task}, "root")["url"].rpartition("/")[2]
        b.stop(signal.SIGKILL)
        b.start()
        entries = self.entries(b)[::-1]
        self.assertEqual(
            [(e["who"], e["via"], e["method"], e["queues"], e["outcome"]) for e in entries],
            [
                ("ann", "web", "CancelTask", ["mail"], "ok"),
                ("ann", "grpc", "PurgeQueue", ["mail"], "permission_denied"),
                ("root", "grpc", "PurgeQueue", ["mail"], "ok"),
                ("root", "web", "CreateSchedule", ["bills"], "ok"),
                ("root", "web", "StartBulkJob", ["mail"], "ok"),
                ("root", "web", "CreateResultLink", ["mail"], "ok"),
            ],
        )
        self.assertEqual((entries[2]["result"], entries[2]["address"]), ("purged=2", "127.0.0.1"))
        for secret in (SECRET, b64(SECRET), link):
            self.assertNotIn(secret, json.dumps(entries))
        self.assertEqual(len(self.entries(b, "ann")), 5)
        self.assertEqual(self.entries(b, who="ann", text=task.upper()), entries[:1])
        self.assertEqual(self.entries(b, queue="b*"), entries[3:4])
        self.assertEqual(self.entries(b, startTime=entries[2]["time"], endTime=entries[3]["time"]), entries[2:3])
        with b.grpc_stream("FollowAudit", {"afterPosition": entries[4]["position"]}, "root") as stream:
            self.assertEqual((next(stream), next(stream)), ({}, {"entries": entries[5:]}))
            b.web("PauseQueue", {"name": "mail"}, "ann")
            self.assertEqual([(e["position"], e["method"]) for e in next(stream)["entries"]], [("7", "PauseQueue")])

    def test_an_update_shows_the_old_and_new_values(self):
        b = self.broker(dev=True)

        def result(method, request):
            b.web(method, request)
            return self.entries(b)[0].get("result")

        settings = {"retryPolicy": {"maxAttempts": 3}, "runTimeout": "1800s"}
        queue = {"queue": {"name": "q", "settings": settings}, "allowMissing": True}
        self.assertIsNone(result("UpdateQueue", queue))
        self.assertEqual(result("UpdateQueue", queue), "no values changed")
        settings |= {"retryPolicy": {"maxAttempts": 5}, "maxWaiting": 9}
        self.assertEqual(result("UpdateQueue", queue), "max_waiting: (unset) -> 9, retry_policy.max_attempts: 3 -> 5")

        b.web("CreateThrottle", {"throttle": {"name": "t", "queues": ["q"], "maxRunning": 1}})
        self.assertEqual(
            result("UpdateThrottle", {"name": "t", "queues": ["q", "r"], "maxRunning": 2}),
            "max_running: 1 -> 2, queues: [q] -> [q r]",
        )

        b.web("CreateSchedule", {"schedule": {"name": "s", "times": TIMES, "task": SPEC}})
        task = SPEC | {"payload": b64("other"), "headers": {SECRET: SECRET}}
        self.assertEqual(
            result("UpdateSchedule", {"name": "s", "times": {"cron": "0 5 * * *"}, "task": task}),
            "task.headers changed, task.payload changed, times.cron: 0 0 1 1 * -> 0 5 * * *",
        )

    def test_concurrent_updates_are_not_attributed_to_each_other(self):
        b = self.broker(dev=True)
        b.enqueue()

        def update(number):
            field = ("maxWaiting", "maxCrashes")[number % 2]
            b.web("UpdateQueue", {"queue": {"name": "q", "settings": {field: 10 + number}}})

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(update, range(80)))
        for entry in self.entries(b):
            other = "max_crashes" if "maxWaiting" in entry["request"] else "max_waiting"
            self.assertNotIn(other, entry["result"])

    def test_it_keeps_no_more_than_it_is_told(self):
        b = self.broker("--audit.entries", "100", "--audit.retention", "1d", dev=True)
        b.enqueue()
        self.assertEqual(self.entries(b), [])
        for _ in range(110):
            b.web("PauseQueue", {"name": "q"})
        until(lambda: [int(e["position"]) for e in self.entries(b)] == list(range(110, 10, -1)))
        self.assertIn("the audit log is full", json.dumps(b.web("GetStatus")))
        first = b.web("ListAuditEntries", {"pageSize": 60})
        second = b.web("ListAuditEntries", {"pageSize": 60, "pageToken": first["nextPageToken"]})
        self.assertEqual((first["entries"] + second["entries"], "nextPageToken" in second), (self.entries(b), False))
        b.advance(86_400)
        b.web("ResumeQueue", {"name": "q"})
        until(lambda: [(e["position"], e["who"]) for e in self.entries(b)] == [("111", "anonymous")])


if __name__ == "__main__":
    main()
