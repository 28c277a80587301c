#!/usr/bin/python3
"""What clients are told when the broker ends their calls, and how a worker takes the expiry of its token."""

import json
import os
import subprocess
import time
import uuid
from unittest import mock

from harness.broker import Case, GrpcStream, Refused, b64
from harness.cluster_case import PATIENT, ClusterCase
from harness.paths import BIN
from harness.task_cluster import Member
from harness.tiers import main, slow
from harness.waiting import until
from oidc_case import RULES, OidcCase

EXPIRED = "the token has expired; reconnect"
FORWARD = [("penstock-forward", "1")]
HELLO = {"hello": {"workerName": "w", "queues": ["idle"], "types": [{"type": "t"}], "concurrency": 1}}


class Expiry(OidcCase, ClusterCase):
    def short_tokens(self):
        """The broker checks tokens by the machine's clock, so a slow machine needs a longer one."""
        for seconds in (2, 4, 8, 16, 32):
            yield self.issuer.token(exp=time.time() + seconds)
        self.fail("every token expired before its calls were open")

    def open_calls(self, token):
        task = {"taskId": self.b.enqueue("q", "root")}
        requests = {
            "Work": HELLO,
            "EnqueueStream": {
                "producerId": b64(uuid.uuid4().hex[:16]),
                "frameNumber": 1,
                "tasks": [{"queue": "q", "type": "t"}],
            },
            "WatchTask": task,
            "WaitTask": task | {"timeout": "600s"},
        }
        calls = {}
        for method, request in requests.items():
            calls[method] = self.enterContext(GrpcStream(self.b.channel, method, token, FORWARD))
            calls[method].say(request)
            if method.endswith("Task"):
                calls[method].say(None)
        return calls

    @staticmethod
    def end_of(call):
        try:
            return list(call)
        except Refused as error:
            return error.code, error.message

    def assert_calls_end_at_expiry(self):
        for token in self.short_tokens():
            ends = {method: self.end_of(call) for method, call in self.open_calls(token).items()}
            if all(end[0] != "unauthenticated" for end in ends.values()):
                return self.assertEqual(ends, dict.fromkeys(ends, ("unavailable", EXPIRED)))

    def test_streams_and_waits_name_the_expiry(self):
        self.start()
        self.assert_calls_end_at_expiry()

    @slow
    def test_forwarded_streams_and_waits_name_the_expiry(self):
        self.enterContext(mock.patch.dict(os.environ, PENSTOCK_TOKEN="root"))
        self.configure(self.issuer.entry())
        leader = self.begin(*PATIENT, "--access.file", str(self.file)).await_well()
        self.b = Member(self.cluster, self.others(leader)[0])
        self.addCleanup(self.b.channel.close)
        self.assert_calls_end_at_expiry()

    def test_changed_permissions_are_named(self):
        self.start()
        stream = self.follow(self.issuer.token())
        self.configure(self.issuer.entry(), rules=[RULES[0] | {"who": ["root"]}])
        message = Case.refused(self, "unavailable", list, stream)
        self.assertEqual(message, "the caller's permissions or credentials have changed; reconnect")

    def test_a_worker_reconnects_without_a_warning(self):
        self.start()
        token_file, log, config = (self.directory / name for name in ("token", "worker.log", "worker.yaml"))
        settings = {"broker": f"127.0.0.1:{self.b.grpc_port}", "queues": ["q"], "token_file": str(token_file)}
        config.write_text(json.dumps(settings | {"handlers": [{"type": "t", "command": ["/bin/true"]}]}))
        for token in self.short_tokens():
            token_file.write_text(token)
            with log.open("w") as output:
                command = [BIN / "penstock-worker", "--config", config]
                worker = self.enterContext(subprocess.Popen(command, stderr=output, env={"TMPDIR": self.directory}))
            self.addCleanup(worker.kill)
            until(lambda worker=worker: worker.poll() is not None or "connected broker" in log.read_text())
            token_file.write_text(self.issuer.token())
            if self.who(token) != "unauthenticated":
                break
            worker.kill()
        until(lambda: "resumed=true" in log.read_text())
        self.assertIn("token expired", log.read_text())
        self.assertNotRegex(log.read_text(), "disconnected|stopping")


if __name__ == "__main__":
    main()
