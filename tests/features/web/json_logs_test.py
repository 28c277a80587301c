#!/usr/bin/python3
"""The JSON logs of the broker and penstock-worker."""

import json
import subprocess

from harness.broker import Broker, Case
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

STANDARD = {"time", "level", "component", "message"}


def logged(broker: Broker, event: str) -> dict[str, str]:
    return until(lambda: next((one for one in map(json.loads, broker.log) if one["message"].startswith(event)), None))


class JsonLogs(Case):
    def test_broker_fields_cannot_be_forged(self) -> None:
        broker = self.broker("--log.format", "json")
        name = 'w queue=forged level=error {} \\","task":"1" é'
        broker.worker("mail", name=name).close()
        for event, fields in {"session opened": set(), "session broken": {"running", "grace"}}.items():
            entry = logged(broker, event)
            self.assertEqual(entry.keys(), STANDARD | {"worker", "session"} | fields)
            self.assertEqual((entry["worker"], entry["level"]), (name, "info"))
            self.assertIn(f"{event} worker={name} session={entry['session']}", entry["message"])
        task = broker.enqueue("mail", retryPolicy={"maxAttempts": 1})
        broker.finish("mail", {"failed": {}})
        dead = logged(broker, "task dead")
        self.assertEqual([dead[field] for field in ("queue", "type", "task", "attempts")], ["mail", "t", task, "1"])
        self.assertEqual(logged(broker, "ready")["grpc"], str(broker.grpc_port))

    def test_worker_fields(self) -> None:
        broker = self.broker(dev=True)
        address = f"127.0.0.1:{broker.grpc_port}"
        config = broker.folder / "worker.yaml"
        handlers = [{"type": "t", "command": ["cat"]}]
        config.write_text(json.dumps({"broker": address, "queues": ["q"], "handlers": handlers}))
        command = [BIN / "penstock-worker", "--config", config, "--log.format", "json", "--log.level", "info"]
        worker = self.enterContext(subprocess.Popen(command, stderr=subprocess.PIPE))
        self.addCleanup(worker.terminate)
        assert worker.stderr is not None
        entry = next(one for one in map(json.loads, worker.stderr) if one["message"].startswith("connected"))
        self.assertEqual((entry["broker"], entry["resumed"]), (address, "false"))


if __name__ == "__main__":
    main()
