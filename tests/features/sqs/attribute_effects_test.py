"""Attributes that have no effect, or whose change affects the messages in a queue."""

from harness.tiers import main
from sqs_case import SharedSqsCase, bodies, name_of


class Effects(SharedSqsCase):
    def warnings(self, url: str) -> list[str]:
        queue = self.b.web("GetQueue", {"name": name_of(url)})["queue"]
        return [warning["code"] for warning in queue.get("warnings", [])]

    def change(self, url: str, **attributes: str) -> None:
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes=attributes)

    def test_a_warning_lasts_as_long_as_its_ineffective_attribute(self) -> None:
        url = self.create(Policy={"Statement": [{"Effect": "Deny"}]}, KmsMasterKeyId="alias/orders")
        for _ in range(2):
            self.assertEqual(self.warnings(url), ["ignored-sqs-policy", "ignored-sqs-encryption"])
            self.b.advance(4 * 86400)
        self.change(url, Policy="", SqsManagedSseEnabled="true")
        self.assertEqual(self.warnings(url), ["ignored-sqs-encryption"])
        self.change(url, SqsManagedSseEnabled="false")
        self.assertEqual(self.warnings(url), [])

    def test_lowering_the_delay_keeps_a_fifo_group_in_order(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True, DelaySeconds=900)
        self.send(url, "1", MessageGroupId="g")
        names = self.attributes(url).keys()
        self.change(url, DelaySeconds="0")
        self.assertEqual(self.attributes(url).keys(), names)
        for body in "23":
            self.send(url, body, MessageGroupId="g")
        self.assertEqual(self.receive(url), [])
        self.b.advance(902)
        self.send(url, "4", MessageGroupId="g")
        self.assertEqual(bodies(self.receive(url)), list("1234"))

    def test_a_new_deduplication_scope_warns_once_the_queue_is_in_use(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True)
        self.change(url, DeduplicationScope="messageGroup")
        self.send(url, MessageGroupId="g")
        self.assertEqual(self.warnings(url), [])
        self.change(url, DeduplicationScope="queue")
        self.assertEqual(self.warnings(url), ["reset-deduplication"])


if __name__ == "__main__":
    main()
