#!/usr/bin/python3
"""SearchTasks against the real broker."""

import json
import random
import signal
from collections import Counter

from harness.broker import Case, Refused, b64
from harness.tiers import main

STATES = [
    f"TASK_STATE_{name}"
    for name in ["SCHEDULED", "AVAILABLE", "RUNNING", "RETRYABLE", "COMPLETED", "CANCELLED", "DEAD"]
]


def pages(b, token=None, **request):
    while True:
        page = b.web("SearchTasks", request, token)
        yield page
        if "nextPageToken" not in page:
            return
        request["pageToken"] = page["nextPageToken"]


def search(b, token=None, size=100, **conditions):
    return [task for page in pages(b, token, filter=conditions, pageSize=size) for task in page.get("tasks", [])]


def ids(tasks):
    return [task["taskId"] for task in tasks]


def counts(b, token=None, **conditions):
    total = Counter()
    for page in pages(b, token, filter=conditions, countOnly=True):
        total.update({count["state"]: int(count["count"]) for count in page.get("counts", [])})
    return total


class Search(Case):
    def make_history(self, b, rng):
        """Mixes queues and states within blocks. Returns the ids of all tasks that ever existed."""
        created = []
        outcomes = [{"completed": {}}, {"failed": {"error": {"message": "x"}, "retryAfter": "3600s"}}, None]
        for step in range(14):
            specs = [
                {"queue": queue, "type": "t", "retryPolicy": {"maxAttempts": rng.choice([1, 5])}}
                | (rng.choice([{}, {"delay": "3600s"}, {"key": f"k{step}"}]) if i >= 4 else {})
                for i, queue in enumerate("ab" * 4)
            ]
            created += ids(b.web("EnqueueMany", {"tasks": specs})["results"])
            for queue in "ab":
                if outcome := rng.choice(outcomes):
                    b.finish(queue, outcome)
                    continue
                work = self.enterContext(b.worker(queue))
                work.say({"credit": 1})
                next(frame for frame in work if "deliveries" in frame)
            for method, more in [("CancelTask", {}), ("DeleteTask", {}), ("UpdateTask", {"spec": {"queue": "c"}})]:
                try:
                    b.web(method, {"taskId": rng.choice(created), **more})
                except Refused as error:
                    self.assertIn(error.code, ("not_found", "failed_precondition"))
            if step == 9:
                b.web("PurgeQueue", {"name": "a"})
        return created

    def test_agrees_with_get_task_for_every_state_queue_and_page_size(self):
        b = self.broker(dev=True)
        known = []
        for task in reversed(self.make_history(b, random.Random(1))):
            try:
                known.append(b.web("GetTask", {"taskId": task})["task"])
            except Refused as error:
                self.assertEqual(error.code, "not_found")
        self.assertEqual({task["state"] for task in known}, set(STATES))
        for queue, size in [("", 7), ("a", 1), ("c", 1000)]:
            for states in [STATES, *([state] for state in STATES)]:
                with self.subTest(queue=queue, states=states):
                    wanted = [t for t in known if t["state"] in states and queue in ("", t["spec"]["queue"])]
                    self.assertEqual(ids(search(b, size=size, queue=queue, states=states)), ids(wanted))
                    self.assertEqual(counts(b, queue=queue, states=states), Counter(t["state"] for t in wanted))

    def test_finds_an_old_task_behind_a_backlog_after_a_crash(self):
        b = self.broker()
        old = b.enqueue("quiet")
        for _ in range(5):
            b.grpc("EnqueueMany", {"tasks": [{"queue": "busy", "type": "t", "payload": b64("x" * 3000)}] * 300})
        b.stop(signal.SIGKILL)
        b.start()
        self.assertEqual(ids(search(b, queue="quiet")), [old])
        self.assertEqual(counts(b), {"TASK_STATE_AVAILABLE": 1501})

    def test_rows_have_a_preview_the_run_time_and_the_error(self):
        b = self.broker(dev=True)
        b.enqueue(payloadText="x" + "é" * 200, retryPolicy={"maxAttempts": 1})
        b.finish("q", {"failed": {"error": {"message": "Card declined"}}, "runDuration": "0.001s"})
        b.enqueue()
        waiting, dead = search(b)
        self.assertNotIn("runDuration", waiting)
        self.assertIn("runDuration", dead)
        self.assertEqual((dead["payloadPreview"], dead["payloadSize"]), (b64("x" + "é" * 99), "401"))
        self.assertEqual(dead["lastError"]["message"], "Card declined")
        self.assertNotIn("payload", dead["spec"])
        self.assertEqual(search(b, text="CARD"), [dead])

    def test_text_and_times(self):
        b = self.broker(dev=True)
        escaped = b.enqueue(payloadText=json.dumps({"name": "Müller"}))
        b.advance(60)
        plain, tagged = b.enqueue(payloadText="Müller"), b.enqueue(tags=["müller"])
        self.assertEqual(ids(search(b, text="müller", searchPayloads=True)), [tagged, plain, escaped])
        self.assertEqual(ids(search(b, text="müller")), [tagged])
        self.assertEqual(search(b, text=".*", searchPayloads=True), [])
        time = search(b, text=plain)[0]["createTime"]
        self.assertEqual(ids(search(b, startCreateTime=time)), [tagged, plain])
        self.assertEqual(ids(search(b, endCreateTime=time)), [escaped])
        for token in (next(pages(b, pageSize=1))["nextPageToken"], "zz"):
            self.refused("invalid_argument", b.web, "SearchTasks", {"filter": {"text": "x"}, "pageToken": token})
        self.refused("not_found", search, b, queue="missing")

    def test_neither_rows_nor_matches_reveal_what_the_caller_may_not_read(self):
        grants = [("root", "*", "all"), ("ann", "open", "read-payloads"), ("ann", "closed", "read")]
        b = self.broker(dev=True, access=[{"who": [w], "queues": [q], "rights": [r]} for w, q, r in grants])
        opened, closed, _ = (b.enqueue(q, "root", payloadText='"secret"') for q in ("open", "closed", "hidden"))
        shared = {"Cache-Control": "max-age=5"}
        self.assertEqual(len(b.web("SearchTasks", {}, "root", headers=shared)["tasks"]), 3)
        rows = b.web("SearchTasks", {}, "ann", headers=shared)["tasks"]
        self.assertEqual([(row["taskId"], "payloadPreview" in row) for row in rows], [(closed, False), (opened, True)])
        self.assertEqual(counts(b, "ann").total(), 2)
        for condition in ({"text": "secret", "searchPayloads": True}, {"where": 'payload == "secret"'}):
            self.assertEqual(ids(search(b, "ann", **condition)), [opened])
            self.refused("permission_denied", search, b, "ann", queue="closed", **condition)


if __name__ == "__main__":
    main()
