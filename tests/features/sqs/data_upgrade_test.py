"""Queues and messages that 7bab2374 stored."""

from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main
from harness.waiting import until
from sqs_case import SqsCase, name_of


class Upgrade(SqsCase):
    def setUp(self):
        self.start(programs=old_programs(FORMAT_5_RELEASE))

    def test_old_ids_stay_and_old_queues_follow_their_redrive_policy(self):
        failed = self.create()
        url = self.create_with_redrive(failed, 5, VisibilityTimeout=600)
        self.send(url)
        (held,) = self.receive(url)
        sent = self.send(url)
        self.b.restart()
        self.delete(url, held)
        self.assertEqual(self.task(held)["state"], "TASK_STATE_COMPLETED")
        self.fail_natively(url)
        self.assertEqual([message["MessageId"] for message in self.receive(failed)], [sent["MessageId"]])

    def test_a_message_that_is_already_dead_is_kept(self):
        url = self.create()
        self.b.web("UpdateQueue", {"queue": {"name": name_of(url), "settings": {"deadRetention": "20s"}}})
        sent = self.send(url)
        self.fail_natively(url)
        planned = self.task(sent)["forgetTime"]
        self.b.restart()
        until(lambda: self.task(sent)["forgetTime"][:10] > planned[:10], interval=1)


if __name__ == "__main__":
    main()
