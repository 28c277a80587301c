#!/usr/bin/python3
"""What docs/operations/partitions.md says, with real brokers and a real etcd."""

import json
import signal
import struct
import subprocess
import unittest
import urllib.error
import urllib.request

import grpc

from harness.broker import GrpcStream, Refused, b64
from harness.cluster_case import PATIENT, ClusterCase
from harness.paths import BIN
from harness.waiting import until
from local_cluster import LINK, WEB
from steady_load import SteadyLoad, broken_promises

MAIL = ["--cluster.partitions", "mail.* sms"]
APART = "is in partition 1, but the rest of the request is for partition 0"
WEB_CLIENT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# How the ids of tasks begin.
OF_0, OF_1, OF_2 = "00", "02", "04"
WORKER = """
queues: {queues}
handlers:
  - {{type: t, command: [cat]}}
  - {{type: cools, command: [sh, -c, "echo 'penstock-snooze: 1h type' >&2; exit 1"]}}
"""


class PartitionCase(ClusterCase):
    def json(self, *arguments, at=""):
        return json.loads(self.ok(*arguments, "-o", "json", at=at))

    def status(self, at):
        """Tasks without a worker are a problem, so the command fails."""
        return json.loads(self.cluster.penstock("status", "-o", "json", at=at).stdout)

    def names(self, *arguments, at=""):
        return self.ok(*arguments, "-o", "name", at=at).split()

    def leaders(self):
        self.cluster.await_well()
        return [view["leader"] for view in self.cluster.partitions()]

    def start(self, *command, **pipes):
        child = subprocess.Popen(command, text=True, **pipes)
        self.enterContext(child)
        self.addCleanup(child.kill)
        return child

    def post(self, name, method, body, content_type):
        url = f"http://{self.cluster.address(name, WEB)}/penstock.v1.TaskService/{method}"
        return WEB_CLIENT.open(urllib.request.Request(url, body, {"Content-Type": content_type}))

    def watch(self, name, task):
        """The states that a stream of the Connect protocol tells."""
        request = json.dumps({"taskId": task}).encode()
        with self.post(
            name, "WatchTask", struct.pack(">BI", 0, len(request)) + request, "application/connect+json"
        ) as stream:
            while True:
                is_end, size = struct.unpack(">BI", stream.read(5))
                message = json.loads(stream.read(size))
                if is_end:
                    return self.assertNotIn("error", message)
                yield message["task"]["state"]

    def start_worker(self, *queues, options=(), stderr=subprocess.DEVNULL):
        config = self.cluster.folder / f"worker-{queues[0]}.yaml"
        config.write_text(WORKER.format(queues=json.dumps(queues)))
        command = [BIN / "penstock-worker", "--config", config, "--broker", self.cluster.endpoints, *options]
        return self.start(*command, stderr=stderr)

    def is_cooled(self, task):
        return "CODE_COOLING" in self.ok("explain", task, "-o", "json")

    def channel(self, name):
        return self.enterContext(grpc.insecure_channel(self.cluster.address(name), [("grpc.enable_http_proxy", 0)]))

    def serves(self, name, service):
        answer = self.channel(name).unary_unary("/grpc.health.v1.Health/Check")(bytes([10, len(service)]) + service)
        return answer == b"\x08\x01"

    def restart(self, *options):
        """All brokers, with these in place of their partitions."""
        cluster = self.cluster
        cluster.end(*cluster.brokers)
        before = cluster.setup["options"]
        if "--cluster.partitions" in before:
            del before[before.index("--cluster.partitions") :]
        before += options
        cluster.start()


class Running(PartitionCase):
    def test_search_merges_partitions_and_a_selection_survives_a_failover(self):
        cluster = self.begin(*PATIENT, *MAIL)
        first, second = self.leaders()
        (neither,) = self.others(first, second)
        tasks = [self.enqueue(neither, queue) for queue in ["a", "sms", "sms", "a", "a", "a", "sms"] * 2]
        request, found = {"pageSize": 3, "pageToken": ""}, []
        while request["pageToken"] is not None:
            with self.post(neither, "SearchTasks", json.dumps(request).encode(), "application/json") as response:
                page = json.load(response)
            found += [task["taskId"] for task in page.get("tasks", [])]
            request["pageToken"] = page.get("nextPageToken")
        self.assertEqual(found, tasks[::-1])

        chosen = [task for task in tasks if task.startswith(OF_1)][1:]
        options = ["--rate", "2/s", "--detach", "--yes", *(f"--id={task}" for task in chosen)]
        (job,) = self.names("bulk", "delete", "--queue", "sms", *options, at=neither)
        cluster.end(second)
        until("the job is done", lambda: cluster.penstock("bulk", "wait", job, at=neither).returncode == 0)
        self.assertEqual(self.names("task", "list", "--newest"), [task for task in found if task not in chosen])

    def test_any_broker_answers_for_all_partitions(self):
        cluster = self.begin(*PATIENT, "--backup.dir", "backups", "--web.read-only", *MAIL)
        first, second = self.leaders()
        self.assertNotEqual(first, second)
        (neither,) = self.others(first, second)
        until("it is healthy", lambda: cluster.penstock("status", at=neither).returncode == 0)
        self.assertIn("mail.* sms", cluster.penstock("status", at=neither).stdout)

        with self.subTest("tasks"):
            tasks = {queue: self.enqueue(neither, queue) for queue in ("a", "mail.b", "c", "sms", "z")}
            self.assertEqual([task[:2] for task in tasks.values()], [OF_0, OF_1, OF_0, OF_1, OF_0])
            for name in cluster.brokers:
                self.assertEqual(self.status(name)["totals"]["available"], "5")
                self.assertEqual(self.names("queue", "list", at=name), sorted(tasks))
            self.refused(3, "not found", "task", "cancel", OF_2 + tasks["a"][2:])
            self.refused(2, APART, "task", "update", tasks["a"], "--queue", "sms")
            self.ok("task", "update", tasks["mail.b"], "--queue", "sms")
            self.assertEqual(len(self.names("task", "list", "--queue", "sms", at=first)), 2)

        with self.subTest("workers"):
            both = self.start_worker("a", "sms", stderr=subprocess.PIPE)
            self.assertIn(APART, both.communicate()[1])
            states = self.watch(neither, tasks["sms"])
            self.assertEqual(next(states), "TASK_STATE_AVAILABLE")
            workers = [self.start_worker("sms", "mail.b"), self.start_worker("a")]
            self.assertEqual(list(states)[-1], "TASK_STATE_COMPLETED")
            self.ok("task", "wait", tasks["a"], at=second)
            ids = self.names("worker", "list", at=neither)
            self.assertEqual(len(set(ids)), 2)
            self.ok("worker", "drain", ids[1], at=neither)
            self.assertEqual(workers[0].wait(), 0)
            self.assertIsNone(workers[1].poll())

        with self.subTest("cooling"):
            self.ok("enqueue", "a", "cools")
            elsewhere = self.ok("enqueue", "sms", "cools", "-o", "name").strip()
            until("it holds in the other partition", lambda: self.is_cooled(elsewhere))
            self.ok("queue", "resume", "a", "--type", "cools")
            until("it has ended there", lambda: not self.is_cooled(elsewhere))
            self.ok("task", "cancel", elsewhere)

        with (
            self.subTest("a stream that names no partition"),
            GrpcStream(self.channel(second), "EnqueueStream", None) as stream,
        ):
            for number, queue in enumerate(("sms", "a"), 1):
                tasks_of_frame = [{"queue": queue, "type": "t"}]
                stream.say({"producerId": b64("0123456789abcdef"), "frameNumber": number, "tasks": tasks_of_frame})
            self.assertEqual(next(stream)["results"][0]["taskId"][:2], OF_1)
            with self.assertRaisesRegex(Refused, "open one stream per partition"):
                list(stream)

        with self.subTest("links, and a port that changes nothing"):
            path = self.ok("task", "link", tasks["sms"], at=first).strip().split("/", 3)[3]
            for name in cluster.brokers:
                with WEB_CLIENT.open(f"http://{cluster.address(name, WEB)}/{path}") as response:
                    self.assertEqual(response.read(), b"x")
            change = json.dumps({"task": {"queue": "sms", "type": "t"}}).encode()
            with self.assertRaises(urllib.error.HTTPError) as refused:
                self.post(neither, "Enqueue", change, "application/json")
            with refused.exception as answer:
                self.assertIn(b"web.read_only", answer.read())

        with self.subTest("schedules and throttles"):
            self.ok("schedule", "create", "night", "sms", "t", "--cron", "0 0 1 1 *", at=first)
            self.ok("schedule", "create", "day", "a", "t", "--cron", "0 0 1 1 *", at=second)
            self.refused(6, "already in use", "schedule", "create", "night", "a", "t", "--cron", "0 0 1 1 *")
            self.assertEqual(self.names("schedule", "list"), ["day", "night"])
            self.assertEqual(self.ok("schedule", "run", "night", at=neither)[:2], OF_1)
            self.ok("schedule", "delete", "night", at=first)
            self.refused(3, "night", "schedule", "get", "night")
            self.refused(2, "cannot span partitions", "throttle", "create", "all", "--max-running", "1")
            self.refused(2, APART, "throttle", "create", "two", "--queue", "a", "--queue", "sms", "--max-running", "1")
            self.ok("throttle", "create", "slow", "--queue", "sms", "--max-running", "1")
            self.ok("throttle", "update", "slow", "--max-running", "2", at=first)
            self.assertEqual(self.json("throttle", "get", "slow", at=neither)["max_running"], 2)
            self.refused(2, "partition", "throttle", "update", "slow", "--queue", "a")

        with self.subTest("bulk jobs and the audit"):
            jobs = [self.names("bulk", "cancel", "--queue", queue, "--detach", "--yes")[0] for queue in ("c", "sms")]
            self.ok("bulk", "wait", jobs[1], at=first)
            self.assertEqual(self.names("bulk", "list", at=neither), jobs[::-1])
            audit = [json.loads(line) for line in self.ok("audit", "-o", "jsonl", at=second).splitlines()]
            self.assertEqual([entry["queues"] for entry in audit[:2]], [["sms"], ["c"]])

        with self.subTest("metrics and health"):
            metrics = self.http(second, "/metrics")[1]
            self.assertIn('penstock_cluster_role{role="leads",partition="1"} 1', metrics)
            self.assertIn('penstock_tasks_enqueued_total{queue="sms",partition="1"}', metrics)
            self.assertEqual(metrics.count("# TYPE penstock_cluster_role "), 1)
            self.assertEqual(self.http(neither, "/readyz")[0], 200)
            self.assertEqual([name for name in cluster.brokers if self.serves(name, b"penstock.partition.1")], [second])

        with self.subTest("backups"):
            paths = [backup["path"] for backup in self.json("backup", "create", at=neither)["backups"]]
            self.assertEqual([path.rsplit("/", 1)[1] for path in paths], ["default", "default@1"])
            self.refused(2, "partition", "backup", "verify", "1")
            self.ok("backup", "verify", "1", "--partition", "1")
            cluster.end(*cluster.brokers, how=signal.SIGTERM)
            verified = self.offline(neither, "--verify")
            self.assertEqual((verified.returncode, verified.stdout.count("ok  ")), (0, 2), verified.stdout)
            cluster.lose_disk(*cluster.brokers)
            for folder, path in zip((first, f"{first}/partitions/1"), paths, strict=True):
                restored = self.offline(folder, "--restore", cluster.folder / path)
                self.assertEqual(restored.returncode, 0, restored.stderr)
            cluster.start()
            self.await_etcd()
            self.refused(2, "add --partition", "cluster", "begin", "--anew", "--accept-loss")
            for number in "01":
                self.assertIn(
                    "with its data", self.ok("cluster", "begin", "--anew", "--accept-loss", "--partition", number)
                )
            self.has(*tasks.values())

    def test_rights_go_with_a_call_that_is_passed_on(self):
        cluster = self.make(*PATIENT, "--access.file", "access.yaml", *MAIL)
        access = cluster.folder / "access.yaml"
        access.write_text(
            "rules:\n"
            "  - {who: [root], queues: ['*'], rights: [all]}\n"
            "  - {who: [ann], queues: [mail.a], rights: [enqueue, operate]}\n"
        )
        for who in ("root", "ann"):
            (cluster.folder / who).write_text(self.ok("access", "token", "create", who, "--file", str(access)))

        def become(who):
            cluster.client_options = lambda: ["--token-file", str(cluster.folder / who)] if who else []

        become("root")
        cluster.start()
        cluster.begin()
        (neither,) = self.others(*self.leaders())
        secret = self.enqueue(neither, "mail.b")
        self.enqueue(neither, "q")
        become("ann")
        self.enqueue(neither, "mail.a")
        self.assertEqual(self.names("queue", "list", at=neither), ["mail.a"])
        self.assertEqual(self.status(neither)["queue_count"], 1)
        self.refused(4, "ann lacks", "task", "cancel", secret, at=neither)
        # Ann sees neither denied calls nor patterns that cover other queues.
        become("root")
        until(lambda: "access was denied" in json.dumps(self.json("cluster", "status", at=neither)))
        self.assertIn("mail.*", json.dumps(self.status(neither)))
        become("ann")
        for seen in (self.status(neither), self.json("cluster", "status", at=neither)):
            self.assertNotRegex(json.dumps(seen), r"denied|mail\.\*")
        become("")
        self.refused(4, "token", "queue", "list", at=neither)
        # The port for brokers does not serve a client, whoever that is.
        become("root")
        astray = [
            BIN / "penstock",
            "--broker",
            cluster.address(neither, LINK),
            *cluster.client_options(),
            "queue",
            "list",
        ]
        self.assertIn("only brokers of the same cluster", subprocess.run(astray, capture_output=True, text=True).stderr)
        entry = json.loads(self.ok("audit", "--who", "ann", "-o", "jsonl", at=neither))
        self.assertEqual((entry["method"], entry["outcome"]), ("CancelTask", "permission_denied"))

    def test_teams_are_isolated_across_partitions_and_a_failover(self) -> None:
        cluster = self.make("--access.file", "access.yaml", *MAIL)
        access = cluster.folder / "access.yaml"
        access.write_text(
            "rules:\n"
            "  - {who: [root], queues: ['*'], rights: [all]}\n"
            "  - {who: [mail], queues: [mail.a], rights: [all]}\n"
            "  - {who: [billing], queues: [bills], rights: [all]}\n"
            "  - {who: [shop], queues: [bills], rights: [enqueue]}\n"
        )

        def become(who: str) -> list[str]:
            token = cluster.folder / who
            if not token.exists():
                token.write_text(self.ok("access", "token", "create", who, "--file", str(access)))
            cluster.client_options = lambda: ["--token-file", str(token)]
            return cluster.client_options()

        def audited(method: str) -> list[dict]:
            return [entry for entry in self.json("audit")["items"] if entry["method"] == method]

        become("root")
        cluster.start()
        cluster.begin()
        first, second = self.leaders()
        follower = self.others(first, second)[0]
        for team, queue in [("mail", "mail.a"), ("billing", "bills")]:
            self.start_worker(queue, options=become(team))
            self.ok("throttle", "create", "api", "--queue", queue, "--max-running", "5", at=follower)
            self.assertEqual(self.json("throttle", "get", "api", at=follower)["queues"], [queue])
            # Billing's task runs, and starts its own cooldown, only if mail's cooldown stays in its queue.
            self.ok("enqueue", queue, "cools", at=follower)
            (cooldown,) = until("the cooldown is audited", lambda: audited("Cooldown"))
            self.assertEqual(cooldown["who"], team)
        foreign = self.enqueue(follower, "bills")
        become("shop")
        own = self.ok("enqueue", "bills", "t", "receipt", "-o", "name", at=follower).strip()
        self.ok("task", "wait", own, at=follower)
        (cluster.folder / "stranger").write_text("pst_unknown")
        become("stranger")
        self.refused(4, "unknown access token", "queue", "list", at=follower)
        become("root")
        until("the status shows it", lambda: "unknown token" in json.dumps(self.status(first)))

        cluster.end(first)
        until("a new leader serves", lambda: cluster.penstock("queue", "list").returncode == 0)
        self.assertEqual(
            [json.loads(entry["request"])["who"] for entry in audited("AddToken")], ["shop", "billing", "mail"]
        )
        become("shop")
        self.assertEqual(self.ok("task", "result", own), "receipt")
        self.refused(4, "shop lacks", "task", "result", foreign)

    def test_leaders_spread_and_one_partition_goes_on_without_the_other(self):
        cluster = self.begin(*PATIENT, *MAIL, brokers=2)
        loads = [SteadyLoad(cluster, queue_name=queue) for queue in ("steady", "sms")]
        for load in loads:
            self.addCleanup(load.close)
        first, second = self.leaders()
        self.refused(2, "partition", "cluster", "lead", first)
        self.assertEqual(self.names("cluster", "lead", first, "--partition", "1", at=first), [first])
        until("they are spread again", lambda: len(set(self.leaders())) == 2)
        first, second = self.leaders()
        cluster.end(second)
        self.await_problem("commits wait for a second replica")
        until("both go on", lambda: cluster.penstock("cluster", "copies", "1").returncode == 0)
        for load in loads:
            load.await_flow()
            self.assertEqual(broken_promises(load.finish()), [])

        # Without its folder the broker lacks the commits of partition 1, and nobody can lead that.
        cluster.end(first)
        (cluster.data(first) / "partitions/1").rename(cluster.folder / "aside")
        cluster.start(first)
        self.enqueue(first, "steady")
        status = cluster.penstock("status", at=first).stdout
        self.assertIn("partition 1: its queues and workers are not shown", status)
        self.assertIn("steady", status)
        self.refused(5, "partition 1", "queue", "list", "--timeout", "1s", at=first)
        # A cooling outlasts both that and the end of the leader that was to pass it on.
        worker = self.start_worker("a")
        self.ok("enqueue", "a", "cools", at=first)
        until(
            "it is told",
            lambda: "cooldowns have not reached partition 1" in cluster.penstock("status", at=first).stdout,
        )
        worker.kill()
        cluster.end(first)
        (cluster.data(first) / "partitions/1").rename(cluster.folder / "empty")
        (cluster.folder / "aside").rename(cluster.data(first) / "partitions/1")
        cluster.start(first)
        elsewhere = self.ok("enqueue", "sms", "cools", "-o", "name", "--timeout", "2m").strip()
        until("it has arrived", lambda: self.is_cooled(elsewhere))
        self.ok("cluster", "forget", second)
        self.assertEqual([len(view["brokers"]) for view in cluster.partitions(first)], [1, 1])


class Changing(PartitionCase):
    def test_a_partition_is_added_for_queues_that_do_not_exist(self):
        cluster = self.begin(*PATIENT, brokers=2)
        kept, blocking = self.enqueue(), self.enqueue(queue="sms")

        def begin_anew():
            self.await_etcd()
            return cluster.penstock("cluster", "begin", "--anew")

        self.restart(*MAIL)
        self.assertIn("queue sms is in partition 0, and would belong to partition 1", begin_anew().stderr)
        self.refused(5, "the cluster was bootstrapped with []", "enqueue", "sms", "t", "--timeout", "1s")

        self.restart()
        self.has(blocking)
        self.ok("queue", "delete", "sms", "--force", "--yes")
        self.restart(*MAIL)
        self.assertIn("partition 1 bootstrapped", begin_anew().stdout)
        self.assertEqual(self.enqueue(queue="sms")[:2], OF_1)
        self.has(kept)
        cluster.await_well()
        self.refused(6, "already been bootstrapped", "cluster", "begin")


if __name__ == "__main__":
    unittest.main()
