"""The random programs with the broker and the libraries of the previous release."""

import tempfile
import unittest
from contextlib import closing
from pathlib import Path

import builds
from batch import BatchRunner
from campaign import Campaign
from deployment import Broker, Interpreter
from generator import Concurrency, generate
from harness.old_build import PREVIOUS_RELEASE, old_programs
from harness.paths import BIN
from harness.waiting import until
from programs import LAST_STEP
from trial import Interruption, Trial

SAGA = [
    {
        "op": "try",
        "body": [{"op": "run", "name": "ship", "fails": 1, "label": "Unavailable:0"}],
        "labels": ["Unavailable:0"],
        "catch": [{"op": "run", "name": "refund"}],
        "rethrow": False,
        "finally": [],
    },
    {"op": "run", "name": LAST_STEP},
]


class UpgradingRunner(BatchRunner):
    """Upgrades the broker, and replaces the library at the first crash."""

    def __init__(self, broker, interpreter, next_command):
        super().__init__(broker, interpreter)
        self.next_command = next_command

    def restart(self):
        # Otherwise the next broker would wait for the killed worker to reconnect.
        until("the session ends", lambda: not self.broker.call("AdminService/ListWorkers").get("workers"))
        self.broker.close()
        self.broker.start(BIN)
        self.interpreter.command = self.next_command
        super().restart()


class UpgradeTests:
    """A subclass names the function that builds its interpreters, and the arguments and forms of each mode."""

    modes = (((), Concurrency.PARALLEL),)

    @classmethod
    def setUpClass(cls):
        cls.old_programs = old_programs(PREVIOUS_RELEASE)
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.commands = cls.build(directory)

    def start_old_release(self, *mode):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        broker = self.enterContext(closing(Broker(directory, self.old_programs, on_disk=True)))
        interpreter = Interpreter(directory, [*self.commands.old, *mode], broker.endpoint)
        return broker, self.enterContext(closing(interpreter))

    def check_upgrade(self, next_command):
        for mode, concurrency in self.modes:
            broker, interpreter = self.start_old_release(*mode)
            campaign = Campaign(UpgradingRunner(broker, interpreter, [*next_command, *mode]))
            trials = campaign.explore({seed: generate(seed, concurrency) for seed in range(1, 17)}, sample=1)
            saga = Trial(broker, 0, SAGA, Interruption("suspend", 0, ((1,), "")))
            # The first batch spans the upgrade, and the others run entirely after it.
            campaign.run([saga, *sorted(trials, key=lambda trial: not trial.interruption.crashes)])
            print(*mode, campaign.summary())
            self.assertTrue(saga.history.effects[-1].after_crash)
            self.assertEqual(len(campaign.violations), 0, campaign.report())

    def test_workflows_finish_after_an_upgrade_of_the_broker(self):
        self.check_upgrade(self.commands.old)

    def test_workflows_finish_after_an_upgrade_of_both(self):
        self.check_upgrade(self.commands.new)


class Python(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.python)
    modes = ((("asyncio",), Concurrency.NATIVE), (("threads",), Concurrency.NONE))


class TypeScript(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.typescript)
    modes = (((), Concurrency.NATIVE),)


class Go(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.go)


class Cpp(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.cpp)


if __name__ == "__main__":
    unittest.main(verbosity=2)
