#!/usr/bin/python3
"""Follow-up tasks, children and events inherit the group and the tags. A graph's steps also inherit its headers."""

from harness.messages import Json, child, graph, lease_of, step
from harness.tiers import main
from workflow_case import WorkflowCase, page

ACME: Json = {"group": "acme", "tags": ["customer-42", "eu"]}
OWN: list[Json] = [{}, {"group": "own"}, {"tags": ["own"]}]


def identity(spec: Json) -> Json:
    return {name: spec[name] for name in ACME if name in spec}


class Inheritance(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_follow_up_tasks_of_a_streaming_worker(self) -> None:
        for parent in ACME, {}:
            follow_ups = [child(type=f"t{number}", queue="next", **own) for number, own in enumerate(OWN)]
            self.handler(**parent).end({"completed": {"enqueue": follow_ups}})
            for number, own in enumerate(OWN):
                run = self.take(f"t{number}", "next")
                self.assertEqual(identity(run.spec), parent | own)
                run.complete()

    def test_follow_up_tasks_of_a_pull_worker_after_a_restart(self) -> None:
        self.start(child(), **ACME)
        (lease,) = self.call("Lease", queues=["q"], duration="600s", wait="20s")["deliveries"]
        self.crash()
        outcome = lease_of(lease) | {"completed": {"enqueue": [graph(step("a")) | {"queue": "q"}]}}
        self.call("Finish", queue="q", outcomes=[outcome])
        self.assertEqual(identity(self.take("a").spec), ACME)

    def test_a_pause_of_the_group_holds_its_follow_up_tasks(self) -> None:
        run = self.handler(**ACME)
        self.call("PauseQueue", name="q", group="acme")
        run.end({"completed": {"enqueue": [child(queue="q"), child(queue="q", group="own")]}})
        self.assertEqual(self.take("c").spec["group"], "own")
        self.assertNotIn("deliveries", self.call("Lease", queues=["q"], wait="0s"))

    def test_the_steps_of_a_graph(self) -> None:
        steps = [step(f"t{number}", task=own) for number, own in enumerate(OWN)]
        nested = step("nested", task=graph(step("each", forEach="$input")), input="$input")
        self.start(graph(*steps, nested), payloadJson=[1], **ACME)
        for number, own in enumerate(OWN):
            self.assertEqual(identity(self.take(f"t{number}").spec), ACME | own)
        self.assertEqual(identity(self.take("each").spec), ACME)

    def test_the_children_of_a_durable_handler(self) -> None:
        run = self.handler(**ACME)
        run.apply("call", call=child(type="called"))
        items = page(range(len(OWN)))
        items["tasks"] = [task | own for task, own in zip(items["tasks"], OWN, strict=True)]
        run.apply("map", map=items)
        self.assertEqual(identity(self.take("called").spec), ACME)
        self.assertCountEqual([identity(self.take("c").spec) for _ in OWN], [ACME | own for own in OWN])

    def test_an_event_and_what_its_handler_enqueues(self) -> None:
        self.configure("e")
        self.configure("q", events={"queue": "e"})
        self.handler(**ACME).complete()
        event = self.take("penstock.task.completed", "e")
        self.assertEqual(identity(event.spec), ACME)
        event.end({"completed": {"enqueue": [child(queue="mail")]}})
        self.assertEqual(identity(self.take("c", "mail").spec), ACME)

    def test_the_headers_of_a_graph(self) -> None:
        headers = {"tenant": "acme", "region": "eu"}
        spec = graph(step("a", task={"headers": {"region": "us"}}), step("nested", task=graph(step("b"))))
        self.start(spec, headers=headers | {"penstock-positional": "1"})
        self.assertEqual(self.take("a").spec["headers"], {"tenant": "acme", "region": "us"})
        self.assertEqual(self.take("b").spec["headers"], headers)


if __name__ == "__main__":
    main()
