"""A consumer that gave up while the broker was stalled hides no message and uses up no receive."""

import json
import os
import signal
import socket
from contextlib import closing, suppress

from harness.broker import path_of
from harness.tiers import main, slow
from local_cluster import WEB
from raw_http import Port, target
from sqs_case import SqsCase
from sqs_cluster import SQS, SqsClusterCase


class StalledCase(SqsCase):
    def check(self, pid: int, sqs: Port, web: Port) -> None:
        url = self.create("q", RedrivePolicy={"deadLetterTargetArn": self.arn(self.create()), "maxReceiveCount": 1})
        receive = {"QueueUrl": url, "WaitTimeSeconds": 20, "VisibilityTimeout": 3600}
        lease = {"queues": ["q"], "wait": "20s", "duration": "3600s"}
        for port, body, headers, path in 20 * [
            (sqs, receive, target("ReceiveMessage"), "/"),
            (web, lease, {"Content-Type": "application/json"}, path_of("Lease")),
        ]:
            self.send(url)
            os.kill(pid, signal.SIGSTOP)
            try:
                os.waitid(os.P_PID, pid, os.WSTOPPED)
                poll = port.start(json.dumps(body), headers, path)
                # The broker cannot tell this from a close, and the test can still see what it does.
                poll.sock.shutdown(socket.SHUT_WR)
            finally:
                os.kill(pid, signal.SIGCONT)
            with closing(poll), suppress(ConnectionError), poll.getresponse() as response:
                self.assertEqual(response.status, 499, response.read())
            [message] = self.await_messages(url, VisibilityTimeout=3600)
            self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], "1")
            self.delete(url, message)


class Standalone(StalledCase):
    def test_an_abandoned_poll_takes_nothing(self) -> None:
        broker = self.start(dev=True)
        self.check(broker.process.pid, Port(broker.sqs_port), Port(broker.web_port))


@slow
class Follower(StalledCase, SqsClusterCase):
    def test_an_abandoned_poll_takes_nothing(self) -> None:
        leader = self.begin().await_well()
        self.use(leader)
        follower = self.others(leader)[0]
        pid = self.cluster.pid(follower)
        assert pid is not None
        self.check(pid, Port(self.cluster.port(follower, SQS)), Port(self.cluster.port(follower, WEB)))


if __name__ == "__main__":
    main()
