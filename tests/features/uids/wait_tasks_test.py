#!/usr/bin/python3
"""WaitTasks, and the errors that name the calls for many tasks."""

from harness.messages import Json, child, completed, decode
from harness.tiers import main
from uid_case import ROOT, UidCase, new_uid, outcome_of

INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, FAILED_PRECONDITION = 3, 5, 7, 9


class WaitTasks(UidCase):
    def enqueue(self, count: int) -> list[str]:
        tasks = [child("t", payloadJson=number) for number in range(count)]
        return [result["taskId"] for result in self.call("EnqueueMany", tasks=tasks)["results"]]

    def test_each_task_has_its_own_outcome(self) -> None:
        self.with_clock()
        done, dead, waiting = self.enqueue(3)
        self.take("t").complete()
        self.take("t").reject()
        pending, rejected, cancelled, relayed = (new_uid() for _ in range(4))
        self.reject(rejected)
        self.call("CancelTask", taskId=cancelled)
        self.call("CancelTask", taskId=self.arrive(relayed))
        unknown = ["0000000000001", "f000000000001", "?"]
        found = self.wait_once(pending, waiting, cancelled, rejected, relayed, done, dead, done, *unknown)
        outcomes = [FAILED_PRECONDITION, "cancelled", "completed", "dead", "completed"]
        self.assertEqual(found, dict(enumerate([*outcomes, NOT_FOUND, NOT_FOUND, INVALID_ARGUMENT], 3)))

    def test_the_timeout_returns_what_has_finished(self) -> None:
        self.with_clock()
        tasks = self.enqueue(3)
        self.assertEqual(self.wait_once(*tasks, timeout="0.05s"), {})
        self.assertEqual(self.wait_once(new_uid(), timeout="0.05s"), {})
        self.take("t").complete()
        for timeout in ("0s", "0.05s"):
            self.assertEqual(self.wait_once(*tasks, timeout=timeout), {0: "completed"})

    def test_it_responds_once_half_of_1000_tasks_have_finished(self) -> None:
        self.with_clock()
        tasks = self.enqueue(1000)
        wait = self.open("WaitTasks", taskIds=tasks)
        for count in (1, 499):
            self.process("t", count)
        self.assertEqual(len(next(wait)["entries"]), 500)
        self.process("t", 500)
        self.assertEqual([decode(entry["task"]["result"]) for entry in self.wait_all(*tasks)], list(range(1000)))
        for ids in ([], [*tasks, tasks[0]], [new_uid()] * 1001):
            self.refused("invalid_argument", self.call, "WaitTasks", taskIds=ids)

    def test_it_finds_tasks_that_finished_in_many_commits(self) -> None:
        self.with_clock()
        tasks = self.enqueue(40)
        for _ in range(20):
            self.process("t", 2)
        for numbers in (range(39, -1, -1), [39, 38]):
            entries = self.wait_all(*(tasks[number] for number in numbers))
            self.assertEqual([decode(entry["task"]["result"]) for entry in entries], list(numbers))

    def test_large_results_take_several_responses(self) -> None:
        self.with_clock()
        tasks, result = self.enqueue(6), "x" * 900_000
        for _ in tasks:
            self.take("t").complete(result)
        self.assertEqual(len(self.b.grpc("WaitTasks", {"taskIds": tasks})["entries"]), 2)
        self.assertTrue(all(decode(entry["task"]["result"]) == result for entry in self.wait_all(*tasks)))

    def test_each_task_counts_as_a_watcher(self) -> None:
        self.with_clock("--limits.watchers", "2")
        self.refused("resource_exhausted", self.wait_once, *self.enqueue(3))

    def test_permissions_apply_to_each_task(self) -> None:
        producer = {"who": ["producer"], "queues": ["q"], "rights": ["submit"]}
        self.on_disk(access=[ROOT, producer, {"who": ["reader"], "queues": ["q"], "rights": ["read-payloads"]}])
        self.token = "producer"
        (own,) = self.enqueue(1)
        self.token = "root"
        (foreign,), elsewhere = self.enqueue(1), self.start({"type": "t"}, queue="r")
        self.process("t", 2, lambda _: completed("secret"))
        for self.token, second in (("producer", PERMISSION_DENIED), ("reader", "completed")):
            entries = self.wait_all(elsewhere, foreign, own)
            self.assertEqual([outcome_of(entry) for entry in entries], [PERMISSION_DENIED, second, "completed"])
            self.assertEqual(decode(entries[2]["task"]["result"]), "secret")


class Errors(UidCase):
    def test_the_limits_name_the_calls_for_many_tasks(self) -> None:
        self.with_clock("--limits.tasks-per-call", "2")
        tasks: list[Json] = [child()] * 3
        self.assertIn("enqueue_all", self.refused("invalid_argument", self.call, "EnqueueMany", tasks=tasks))
        tasks = [child(payloadText="x" * (3 << 20))] * 2
        self.assertIn("enqueue_all", self.refused("resource_exhausted", self.call, "EnqueueMany", tasks=tasks))
        self.assertRegex(self.handler().report({"completed": {"enqueue": [child()] * 1001}}), " map .*enqueue_all")


if __name__ == "__main__":
    main()
