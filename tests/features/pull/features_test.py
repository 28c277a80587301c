#!/usr/bin/python3
"""The pull API in combination with the broker's other features."""

import json
import signal
import subprocess

from harness.messages import Json, completed, graph, lease_of, step
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import until
from pull_case import FINISHED, INVALID, STALE, PullCase, ids, refusals

TEAMS = [{"who": [name], "queues": [name], "rights": ["all"]} for name in ("q", "other")]


class Dispatch(PullCase):
    def setUp(self) -> None:
        self.with_clock("--sessions.grace", "0s")

    def test_priorities_types_labels_and_keys_apply(self) -> None:
        low, high = self.add(priority=1), self.add(priority=9)
        first, second = self.add(key="k"), self.add(key="k")
        other, labelled = self.add(type="u"), self.add(workerLabels={"gpu": "yes"})
        batch = self.lease(maxTasks=10, types=["t"])
        self.assertEqual(ids(batch), [high, first, low])
        self.assertIn("lease that expires", json.dumps(self.call("ExplainTask", taskId=second)))
        self.assertEqual(ids(self.lease(maxTasks=10)), [other])
        self.finish(batch[1])
        self.assertCountEqual(ids(self.lease(maxTasks=10, labels={"gpu": "yes"})), [second, labelled])

    def test_groups_share_a_batch(self) -> None:
        for group in "a" * 20 + "b" * 20:
            self.add(group=group)
        self.assertIn([task["spec"]["group"] for task in self.lease(maxTasks=10)].count("b"), (4, 5, 6))

    def test_pauses_and_throttles_apply(self) -> None:
        first, second = self.add(), self.add()
        self.call("CreateThrottle", throttle={"name": "one", "queues": ["q"], "maxRunning": 1})
        self.call("PauseQueue", name="q")
        poll = self.poll(maxTasks=2)
        self.call("ResumeQueue", name="q")
        self.assertEqual(ids(self.received(poll)), [first])
        poll = self.poll(maxTasks=2)
        self.b.advance(601)
        self.assertEqual(ids(self.received(poll)), [second])

    @slow
    def test_status_explain_demand_and_statistics_include_pollers(self) -> None:
        _, waiting = self.add(), self.add()
        delivery = self.one(workerName="ruby")
        self.assertEqual([(worker["name"], worker["started"]) for worker in self.pollers()], [("ruby", 1)])
        self.assertIn("worker ruby", json.dumps(self.call("ExplainTask", taskId=waiting)))
        self.assertNotIn("unhandledTypes", json.dumps(self.call("GetQueue", name="q")))
        demand = self.call("GetDemand", queues=["q"])
        self.assertEqual((demand["running"], demand["startable"]), ("1", "1"))
        self.refused("failed_precondition", self.call, "DrainWorker", worker="ruby")
        self.finish(delivery)
        self.assertEqual(self.call("GetStats", queue="q", groupBy="type")["rows"][0]["stats"]["completed"], "1")
        # The broker takes most of a jump for its own stall, which does not count as idle time.
        until(lambda: self.b.advance(62) or not self.pollers())
        self.assertIn("CODE_NO_WORKER", self.reasons(waiting))

    def test_a_poller_may_hold_more_than_a_session_and_its_tasks_are_paged(self) -> None:
        self.call("EnqueueMany", tasks=[{"queue": "q", "type": "t"}] * 1500)
        leased = ids(self.lease(maxTasks=1000) + self.lease(maxTasks=1000))
        self.assertEqual(len(leased), 1500)
        listed: list[str] = []
        page: Json = {"nextPageToken": ""}
        while (token := page.get("nextPageToken")) is not None:
            page = self.call("ListTasks", filter={"queue": "q", "states": ["running"]}, pageSize=400, pageToken=token)
            listed += ids(page.get("tasks", []))
        self.assertEqual(listed, leased)

    def test_a_response_stays_below_the_message_limit(self) -> None:
        for _ in range(5):
            self.add(payloadText="x" * 2**20)
        self.assertEqual(len(self.b.grpc("Lease", self.request(maxTasks=5))["deliveries"]), 2)

    def test_a_stream_keeps_its_lease_and_its_suspect_is_leased_alone(self) -> None:
        suspect = self.add(priority=9)
        for _ in range(2):
            run = self.take("t")
            self.assertEqual(self.finish(run.delivery), STALE)
            run.stream.close()
            until(lambda: self.state(suspect) == "available")
        self.add()
        self.assertEqual(ids(self.lease(maxTasks=2)), [suspect])

    def test_pollers_run_the_steps_of_graphs_and_durable_handlers(self) -> None:
        root = self.start(graph(step("h")))
        handler = self.one(durableSteps=True)
        self.call("ApplyStep", **lease_of(handler), name="s", signal={"name": "go"})
        self.assertEqual(self.finish(handler, snoozed={"steps": ["s"]}), [])
        self.signal(handler["taskId"], "go")
        self.assertEqual(self.lease(), [])
        first, retried = (self.one(durableSteps=True, requestId="r") for _ in range(2))
        self.assertEqual([first.get("hasSteps"), retried.get("hasSteps")], [True, True])
        self.finish(retried, **completed(3))
        self.assertEqual(self.result(root), 3)

    def test_a_poll_for_any_type_gets_no_graph(self) -> None:
        poll = self.poll(maxTasks=1000, durableSteps=True)
        # More graphs than one commit starts.
        self.call("EnqueueMany", tasks=[{"queue": "q"} | graph(step("a"))] * 1000)
        self.assertEqual({task["spec"].get("type") for task in self.received(poll)}, {"a"})

    def test_an_expired_step_fails_its_workflow_and_is_fenced(self) -> None:
        root = self.start(graph(step("a", task={"retryPolicy": {"maxAttempts": 1}})))
        delivery = self.one(durableSteps=True)
        self.b.advance(601)
        self.assertIn("lease", self.failure(root))
        self.refused("aborted", self.call, "ApplyStep", **lease_of(delivery), name="s", sleep="1s")

    def test_cancelling_a_workflow_reaches_its_leased_step(self) -> None:
        root = self.start(graph(step("a")))
        delivery = self.one()
        self.call("CancelTask", taskId=root)
        until(lambda: self.extend(delivery)["leases"][0].get("cancelRequested"))
        self.b.advance(601)
        self.ends(root, "cancelled")

    def test_expiries_count_as_failures_and_never_quarantine(self) -> None:
        self.configure("q", maxCrashes=1)
        task = self.add()
        for _ in range(5):
            self.one()
            self.b.advance(601)
        self.assertEqual(self.finish(self.one()), [])
        self.assertNotIn("lostRuns", self.get(task))
        stats = self.call("GetStats", queue="q", groupBy="type")["rows"][0]["stats"]
        self.assertEqual((stats["failed"], stats["completed"]), ("5", "1"))

    def test_a_costly_task_waits_for_room_in_its_throttle(self) -> None:
        self.call("CreateThrottle", throttle={"name": "three", "queues": ["q"], "maxRunning": 3})
        _, second = self.add(cost=2), self.add(cost=2)
        delivery = self.one(maxTasks=2)
        poll = self.poll()
        self.finish(delivery)
        self.assertEqual(ids(self.received(poll)), [second])

    def test_the_last_expiry_moves_the_task_to_the_dead_letter_queue(self) -> None:
        self.configure("dead")
        self.configure("q", deadLetterQueue="dead", retryPolicy={"maxAttempts": 1})
        task, delivery = self.add(), self.one()
        self.b.advance(601)
        moved = self.one(queues=["dead"])
        self.assertEqual(moved["taskId"], task)
        self.assertEqual((self.finish(delivery), self.finish(moved)), (STALE, []))

    def test_a_native_purge_or_unforced_delete_leaves_leased_tasks_running(self) -> None:
        self.add()
        delivery = self.one()
        self.call("PurgeQueue", name="q")
        self.refused("failed_precondition", self.call, "DeleteQueue", name="q")
        self.assertEqual(self.finish(delivery), [])


class Storage(PullCase):
    def test_receipts_and_request_ids_survive_crashes(self) -> None:
        self.on_disk("--sessions.reclaim-window", "0s")
        self.add()
        self.add()
        kept, short = self.one(requestId="r"), self.one()
        self.extend(short, duration="1s")
        self.crash()
        self.crash()
        self.assertEqual(lease_of(self.one(requestId="r")), lease_of(kept))
        self.assertEqual(self.finish(kept) + self.finish(short), [])
        self.crash()
        self.assertEqual(self.finish(kept), FINISHED)

    def test_a_repair_requeues_leased_tasks(self) -> None:
        self.on_disk()
        task, delivery = self.add(), self.one()
        self.b.stop(signal.SIGKILL)
        data, old = self.b.folder / "data", self.b.folder / "old"
        data.rename(old)
        subprocess.run([BIN / "penstock-broker", "--data-dir", old, "--repair", "--to", data], check=True)
        self.b.start()
        self.assertEqual(self.one()["taskId"], task)
        self.assertEqual(self.finish(delivery), STALE)


class Teams(PullCase):
    token = "q"

    def test_a_receipt_is_valid_only_in_its_queue(self) -> None:
        self.on_disk(access=TEAMS)
        self.add()
        delivery = self.one()
        request = {"queue": "other", "outcomes": [lease_of(delivery) | {"completed": {}}]}
        self.b.enqueue("other", "other")
        self.assertEqual(refusals(self.b.web("Finish", request, "other")), STALE)
        self.assertEqual(self.finish(delivery, completed={"enqueue": [{"queue": "other", "type": "t"}]}), INVALID)

    def test_the_work_permission_suffices_for_the_payload(self) -> None:
        self.on_disk(access=[TEAMS[0] | {"rights": ["submit", "work"]}])
        self.add(payload="aGk=", headers={"trace": "1"})
        spec = self.one()["spec"]
        self.assertEqual((spec.get("payload"), spec.get("headers")), ("aGk=", {"trace": "1"}))

    def test_principals_do_not_share_request_ids(self) -> None:
        self.on_disk(access=[TEAMS[0] | {"who": ["q", "other"]}])
        first, second = self.add(), self.add()
        self.assertEqual(self.one(requestId="r")["taskId"], first)
        self.token = "other"
        self.assertEqual(self.one(requestId="r")["taskId"], second)

    def test_a_team_does_not_see_the_pollers_of_others(self) -> None:
        self.on_disk(access=TEAMS)
        self.poll()
        self.assertNotIn("workers", self.b.web("ListWorkers", {}, "other"))

    def test_revoking_the_permission_ends_a_poll(self) -> None:
        self.on_disk(access=TEAMS)
        poll = self.poll()
        self.b.write_access([TEAMS[0] | {"rights": ["read"]}])
        self.assertEqual(poll.getresponse().status, 503)
        self.await_polls(0)

    def test_a_team_at_its_limits_leaves_room_for_others(self) -> None:
        self.on_disk("--limits.polls", "2", "--limits.pull-leases", "2", access=TEAMS)
        for _ in range(3):
            self.add()
        first, _ = self.lease(maxTasks=3)
        self.assertIn("2 leased tasks", self.refused("resource_exhausted", self.lease))
        self.finish(first)
        self.one(workerName="second")
        self.assertIn("2 different workers", self.refused("resource_exhausted", self.lease, workerName="third"))
        for _ in range(2):
            self.enterContext(self.b.grpc_stream("Lease", self.request(wait="3000s"), self.token))
        self.await_polls(2)
        self.assertIn("2 polls", self.refused("resource_exhausted", self.one))
        self.queue = self.token = "other"
        self.assertEqual(self.add(), self.one()["taskId"])


if __name__ == "__main__":
    main()
