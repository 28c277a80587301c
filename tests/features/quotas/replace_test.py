#!/usr/bin/python3
"""The C++ library under a rate quota, through its test driver: the CLI cannot pipeline unique keys."""

import json
import subprocess

from harness.broker import b64
from harness.messages import Json
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until
from quota_case import RULES, SMALL, QuotaCase


class Replace(QuotaCase):
    def test_a_pipelined_replace_keeps_the_last_payload(self) -> None:
        self.b = self.broker(access=RULES, dev=True)
        self.limit(enqueue_rate=1_000)
        self.configure("q")
        pipe = subprocess.PIPE
        driver = self.enterContext(subprocess.Popen([BIN / "language_driver"], stdin=pipe, stdout=pipe, text=True))

        def send(request: Json) -> None:
            print(json.dumps({"id": 1, "client": "c"} | request), file=driver.stdin, flush=True)

        def receive() -> None:
            assert driver.stdout
            self.assertNotIn("error", next(reply for reply in map(json.loads, driver.stdout) if "id" in reply))

        def replace(number: int) -> None:
            key = {"key": "k", "conflict": "replace"}
            send({"do": "enqueue", "task": SMALL | {"queue": "q", "json": number, "unique_key": key}})

        send({"do": "open", "endpoint": f"127.0.0.1:{self.b.grpc_port}", "token": "mail", "timeout": LIMIT})
        receive()
        self.call("EnqueueMany", tasks=[SMALL | {"queue": "q-filler"}] * 3_000)
        replace(0)
        # On a stalled machine, the debt may be paid off before the call arrives.
        until(lambda: self.quota()["partitions"][0].get("rejectedTotal") or self.count("available"))
        # The broker would now accept the later calls, while the first still waits for its retry.
        self.b.advance(10)
        for number in range(1, 100):
            replace(number)
        for _ in range(100):
            receive()
        self.assertEqual(self.count("available"), 1)
        task = self.start(SMALL, uniqueKey={"key": "k"})
        self.assertEqual(self.get(task, includePayload=True)["spec"]["payload"], b64("99"))


if __name__ == "__main__":
    main()
