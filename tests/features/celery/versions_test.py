"""The supported versions, and what the transport leaves unchanged for applications on other brokers."""

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

from packaging.requirements import Requirement

import shop
from celery import chord
from celery_case import CeleryCase
from harness.tiers import main, slow
from harness.waiting import LIMIT

HERE = Path(__file__).parent
PROJECT = tomllib.loads((HERE / "../../../client/python/pyproject.toml").read_text())["project"]
IMPORT_WITH_VERSIONS = """
import importlib, sys
for argument in sys.argv[1:]:
    name, version = argument.split("==")
    module = importlib.import_module(name)
    module.__version__, original = version, module.__version__
    for loaded in ("penstock.celery", "penstock.celery._versions"):
        sys.modules.pop(loaded, None)
    try:
        import penstock.celery
        print("accepted")
    except ImportError as error:
        print(error)
    module.__version__ = original
"""
CHANGED_BY_IMPORT = [
    "celery.signals.worker_init",
    "celery.signals.worker_process_shutdown",
    "celery.signals.worker_shutdown",
    "kombu.transport.TRANSPORT_ALIASES",
]
# Each gains an entry that applies only to Penstock, or to that worker.
CHANGED_BY_WORKER = [
    "celery.signals.task_received",
    "celery.worker.consumer.gossip.Gossip.compatible_transports",
    "celery.worker.consumer.mingle.Mingle.compatible_transports",
    "kombu.transport._transport_cache",
]


class Versions(CeleryCase):
    def python(self, *arguments, **variables):
        options = {"cwd": self.directory, "env": os.environ | variables, "timeout": LIMIT}
        process = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, **options)
        self.assertEqual(process.returncode, 0, process.stderr)
        return process.stdout

    def test_a_worker_runs_a_canvas_and_obeys_commands(self):
        self.serve()
        worker = self.worker()
        total = chord([shop.add.s(1, 2) | shop.add.s(3), shop.add.s(4, 5)])(shop.total.s())
        self.assertEqual((self.value(shop.retry_once.delay()), self.value(total)), ("retried", 15))
        self.assertEqual(self.error_of(shop.require.delay("tea"))["type"], "LookupError")
        later = shop.record.apply_async(["later"], countdown=3_600)
        scheduled = self.app.control.inspect(limit=1, timeout=LIMIT).scheduled()["w1@test"]
        self.assertIn(later.id, [entry["request"]["id"] for entry in scheduled])
        later.revoke()
        self.ends(self.task_of(later), "cancelled")
        worker.terminate()
        self.assertEqual(worker.wait(LIMIT), 0)

    def test_the_import_and_the_extra_accept_the_same_versions(self):
        supported = ["celery==5.4.0", "celery==5.7.9", "kombu==5.3.4", "kombu==5.7.9"]
        supported += ["billiard==4.2.1", "billiard==4.3.9"]
        others = ["celery==5.3.6", "celery==5.8.0rc1", "celery==5.10.0", "celery==6.0.0"]
        others += ["kombu==5.3.3", "kombu==5.8.0", "billiard==4.2.0", "billiard==4.4.0"]
        extra = {each.name: each.specifier for each in map(Requirement, PROJECT["optional-dependencies"]["celery"])}
        outcomes = self.python("-c", IMPORT_WITH_VERSIONS, *supported, *others).splitlines()
        for pin, outcome in zip(supported + others, outcomes, strict=True):
            name, version = pin.split("==")
            self.assertEqual(version in extra[name], pin in supported, pin)
            refusal = f"not support {name} {version}. It supports celery 5.4 to 5.7, kombu 5.3.4 to 5.7, billiard 4.2.1"
            self.assertIn("accepted" if pin in supported else refusal, outcome)

    def test_the_import_replaces_nothing(self):
        self.assertEqual(json.loads(self.python(HERE / "registries.py")), {"import": CHANGED_BY_IMPORT})

    @slow
    def test_applications_on_redis_and_penstock_share_a_process(self):
        self.serve()
        report = json.loads(self.python(HERE / "registries.py", self.url(), self.start_redis()))
        extended = ["get_task_meta", "penstock.celery._worker.Penstock", "query_task", "revoke", "scheduled"]
        self.assertEqual(report["applications"], [[*extended, "task_received", "terminate"], []])
        self.assertEqual(report["use"], CHANGED_BY_WORKER)

    @slow
    def test_the_celery_command_needs_no_application(self):
        self.serve()
        # What an installation records about the package.
        metadata = self.directory / "penstock_queue-0.dist-info"
        metadata.mkdir()
        (metadata / "METADATA").write_text("Name: penstock-queue\nVersion: 0\n")
        target = PROJECT["entry-points"]["celery.commands"]["penstock"]
        (metadata / "entry_points.txt").write_text(f"[celery.commands]\npenstock = {target}\n")
        self.python("-m", "celery", "-b", self.url(), "call", "shop.add", "--args", "[1, 2]")
        self.assertEqual(self.count("available", "celery"), 1)
        loaded = self.python("-c", "import celery.bin.celery, sys; print(*sys.modules)").split()
        self.assertEqual([name for name in loaded if "penstock" in name], [target.partition(":")[0]])

    @slow
    def test_celery_migrate_copies_a_redis_queue(self):
        self.serve()
        redis = self.start_redis()
        self.connect(redis)
        now, later = shop.add.delay(1, 2), shop.record.apply_async(["later"], countdown=3_600)
        self.connect(self.url())
        self.assertEqual(self.celery("migrate", "--limit", "2", redis, self.url()).wait(LIMIT), 0)
        self.assertEqual([self.state(self.task_of(result)) for result in (now, later)], ["available", "scheduled"])
        self.worker("solo")
        self.assertEqual(self.value(now), 3)


if __name__ == "__main__":
    main()
