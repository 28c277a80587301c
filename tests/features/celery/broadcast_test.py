"""BroadcastService."""

import base64
from concurrent.futures import ThreadPoolExecutor, as_completed

from harness.broker import b64
from harness.task_case import TaskCase
from harness.tiers import main, slow
from harness.waiting import until


class Broadcast(TaskCase):
    def publish(self, *texts, channel="c", key="", **fields):
        messages = [{"key": key, "data": b64(text)} for text in texts]
        self.call("PublishBroadcast", channel=channel, messages=messages, **fields)

    def subscribe(self, channel="c"):
        return self.call("ReadBroadcast", channel=channel)["cursor"]

    def read(self, cursor, channel="c", **fields):
        response = self.call("ReadBroadcast", channel=channel, cursor=cursor, **fields)
        self.next_cursor = response["cursor"]
        texts = [base64.b64decode(message["data"]).decode() for message in response.get("messages", [])]
        return texts, response.get("missed", False)

    def waiting_read(self, **fields):
        """With limits.polls at 1, one of two reads is rejected once the other is waiting."""
        executor, cursor = self.enterContext(ThreadPoolExecutor()), self.subscribe()
        reads = {executor.submit(self.read, cursor, wait="50s", **fields) for _ in range(2)}
        rejected = next(as_completed(reads))
        self.assertIn("limits.polls", self.refused("resource_exhausted", rejected.result))
        return (reads - {rejected}).pop()

    def test_every_reader_gets_the_messages_after_its_cursor(self):
        self.with_clock()
        self.publish("early")
        cursor = self.subscribe()
        self.publish("a", "b", key="task.sent")
        self.publish("elsewhere", channel="d")
        self.publish("c", key="worker.online")
        self.assertEqual(self.read(cursor), (["a", "b", "c"], False))
        self.assertEqual(self.read(cursor, keyPrefix="task"), (["a", "b"], False))
        self.assertEqual(self.read(self.next_cursor, wait="0.01s"), ([], False))
        self.assertNotIn("queues", self.call("ListQueues"))

    def test_a_long_poll_waits_for_a_matching_message(self):
        self.with_clock("--limits.polls", "1")
        for text in ("first", "second"):
            read = self.waiting_read(keyPrefix="mine")
            self.publish("other", key="other")
            self.publish(text, key="mine")
            self.assertEqual(read.result(), ([text], False))

    def test_a_revoked_permission_ends_a_long_poll(self):
        self.token = "w"
        self.on_disk("--limits.polls", "1", access=[{"who": ["w"], "queues": ["c"], "rights": ["work"]}])
        self.refused("permission_denied", self.subscribe, "d")
        read = self.waiting_read()
        self.b.write_access([{"who": ["w"], "queues": ["c"], "rights": ["enqueue", "read"]}])
        self.refused("unavailable", read.result)
        self.refused("permission_denied", self.subscribe)
        self.refused("permission_denied", self.publish, "a")

    def test_messages_expire(self):
        self.with_clock()
        cursor = self.subscribe()
        self.publish("a", retention="600s")
        self.publish("b", channel="d", retention="6000s")
        self.b.advance(601)
        until(lambda: self.read(cursor) == ([], True))
        self.assertEqual(self.read(self.next_cursor), ([], False))
        self.assertEqual(self.read(cursor, "d"), (["b"], False))

    def test_a_flood_displaces_only_its_own_channel(self):
        self.with_clock()
        cursor = self.subscribe()
        self.publish("quiet", channel="d", retention="3600s")
        for number in range(40):
            self.publish(f"{number:<1000000}", retention="3600s")
        self.assertEqual(self.read(cursor, "d"), (["quiet"], False))
        texts, missed = self.read(cursor)
        self.assertEqual((list(map(int, texts)), missed), ([7], True))
        self.assertEqual(int(self.read(self.next_cursor)[0][0]), 8)

    @slow
    def test_abandoned_channels_displace_no_messages(self):
        self.with_clock()
        for number in range(21_000):
            self.publish("", channel=f"old-{number}", retention="1s")
        self.b.advance(2)

        def is_delivered():
            cursor = self.subscribe()
            self.publish("x" * 2_000_000)
            return not self.read(cursor)[1]

        until(is_delivered)

    def test_a_reader_continues_after_a_restart(self):
        self.on_disk()
        cursor = self.subscribe()
        self.publish("lost")
        self.crash()
        self.publish("new")
        self.assertEqual(self.read(cursor), (["new"], True))

    def test_invalid_requests(self):
        self.with_clock()
        self.assertIn("cursor", self.refused("invalid_argument", self.read, "nonsense"))
        self.assertIn("channel", self.refused("invalid_argument", self.subscribe, "a b"))
        self.assertIn("messages", self.refused("invalid_argument", self.publish))
        self.assertIn("data", self.refused("invalid_argument", self.publish, "x" * (2**21 + 1)))
        self.assertIn("retention", self.refused("invalid_argument", self.publish, "x", retention="48h"))


if __name__ == "__main__":
    main()
