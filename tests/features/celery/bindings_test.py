"""The bindings of BroadcastService."""

import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main, slow
from harness.waiting import LIMIT


class Bindings(TaskCase):
    def bind(self, queue, key="", exchange="e", method="BindQueue", **fields):
        self.call(method, binding={"exchange": exchange, "queue": queue, "routingKey": key, **fields})

    def queues(self, **request):
        return [binding["queue"] for binding in self.call("ListBindings", **request).get("bindings", [])]

    def store_bindings(self):
        """Returns the response that ListBindings must give."""
        self.bind("direct", "k")
        self.bind("topic", "a.#", exchange="f", topic=True)
        self.bind("removed")
        self.bind("removed", method="UnbindQueue")
        direct = {"exchange": "e", "queue": "direct", "routingKey": "k"}
        return {"bindings": [direct, {"exchange": "f", "queue": "topic", "routingKey": "a.#", "topic": True}]}

    def offline(self, *arguments):
        subprocess.run([BIN / "penstock-broker", *arguments], check=True, stdout=subprocess.DEVNULL, timeout=LIMIT)

    def test_routing_keys(self):
        self.with_clock()
        patterns = {"all": "#", "any-a": "a.#", "b-last": "#.b", "inner": "a.#.c", "one": "*", "two": "*.*"}
        for queue, pattern in patterns.items():
            self.bind(queue, pattern, topic=True)
        self.bind("literal", "*")
        self.bind("neighbor", "#", exchange="e-2", topic=True)
        for key, expected in {
            "": ["all", "one"],
            "*": ["all", "literal", "one"],
            "a": ["all", "any-a", "one"],
            "ab": ["all", "one"],
            "a.b": ["all", "any-a", "b-last", "two"],
            "a.c": ["all", "any-a", "inner", "two"],
            "a.c.b.c": ["all", "any-a", "inner"],
        }.items():
            self.assertEqual(self.queues(exchange="e", routingKey=key), expected, key)
        self.assertEqual(len(self.queues(exchange="e")), 7)
        self.assertEqual(len(self.queues()), 8)

    def test_changes_are_durable_and_idempotent(self):
        self.on_disk()
        for _ in range(2):
            self.bind("kept")
            self.bind("removed")
        for _ in range(2):
            self.bind("removed", method="UnbindQueue")
        self.crash()
        self.assertEqual(self.call("ListBindings"), {"bindings": [{"exchange": "e", "queue": "kept"}]})

    def test_a_restore_returns_the_bindings_of_the_backup(self):
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups)
        stored = self.store_bindings()
        with self.b.grpc_stream("CreateBackup") as progress:
            self.assertIn("backup", list(progress)[-1])
        self.bind("later")
        self.bind("direct", "k", method="UnbindQueue")
        self.b.stop()
        (data := self.b.folder / "data").rename(self.b.folder / "lost")
        self.offline("--data-dir", data, "--restore", f"{backups}/default")
        self.b.start()
        self.assertEqual(self.call("ListBindings"), stored)

    def test_a_repair_keeps_the_bindings(self):
        self.on_disk()
        stored = self.store_bindings()
        self.b.stop()
        data = self.b.folder / "data"
        self.offline("--data-dir", data.rename(self.b.folder / "old"), "--repair", "--to", data)
        self.b.start()
        self.assertEqual(self.call("ListBindings"), stored)

    def test_the_queues_of_other_teams_are_withheld(self):
        self.token = "root"
        producer = {"who": ["web"], "queues": ["mine"], "rights": ["submit"]}
        self.on_disk(access=[{"who": ["root"], "queues": ["*"], "rights": ["all"]}, producer])
        self.bind("mine", "#", topic=True)
        self.bind("theirs", "k")
        self.token = "web"
        mine = {"bindings": [{"exchange": "e", "queue": "mine", "routingKey": "#", "topic": True}]}
        self.assertEqual(self.call("ListBindings", exchange="e", routingKey="k"), mine | {"withheld": True})
        self.assertEqual(self.call("ListBindings", exchange="e", routingKey="other"), mine)
        self.assertEqual(self.call("ListBindings"), mine)

    @slow
    def test_pages(self):
        self.with_clock()
        with ThreadPoolExecutor(4) as executor:
            list(executor.map(self.bind, (f"q{number:04}" for number in range(1_002))))
        page = self.call("ListBindings", exchange="e")
        self.assertEqual(len(page["bindings"]), 1_000)
        self.assertEqual(self.queues(exchange="e", pageToken=page["nextPageToken"]), ["q1000", "q1001"])
        self.assertEqual(self.queues(exchange="d", pageToken=page["nextPageToken"]), [])

    def test_invalid_requests(self):
        self.with_clock()
        self.assertIn("binding.queue", self.refused("invalid_argument", self.bind, "a,b"))
        self.assertIn("binding.exchange", self.refused("invalid_argument", self.bind, "q", "k", ""))
        self.assertIn("binding.routing_key", self.refused("invalid_argument", self.bind, "q", "k" * 1_025))
        self.assertIn("exchange", self.refused("invalid_argument", lambda: self.queues(exchange="a b")))


if __name__ == "__main__":
    main()
