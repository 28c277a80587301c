"""The random programs with the broker and the libraries of 7bab2374."""

import tempfile
import unittest
from contextlib import closing
from pathlib import Path

import builds
from batch import BatchRunner
from campaign import Campaign
from deployment import Broker, Interpreter
from generator import Profile, generate
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.paths import BIN
from harness.waiting import until
from programs import LAST_STEP
from trial import Interruption, Trial

# The old release stores a caught error only at a suspension, and without attributes, so the code is the default.
SAGA = [
    {
        "op": "try",
        "body": [{"op": "run", "name": "ship", "fails": 1, "label": "Unavailable:0"}],
        "labels": ["Unavailable:0"],
        "message": "ship#1",
        "catch": [{"op": "run", "name": "refund"}],
        "rethrow": False,
        "finally": [],
    },
    {"op": "run", "name": LAST_STEP},
]


def programs(profile, count):
    return {seed: generate(seed, profile) for seed in range(1, count + 1)}


class UpgradingRunner(BatchRunner):
    """Replaces the broker and the library at the first crash."""

    def __init__(self, broker, interpreter, next_programs, next_command):
        super().__init__(broker, interpreter)
        self.next_programs, self.next_command = next_programs, next_command

    def restart(self):
        # Otherwise the next broker would wait for the killed worker to reconnect.
        until("the session ends", lambda: not self.broker.call("AdminService/ListWorkers").get("workers"))
        self.broker.close()
        self.broker.start(self.next_programs)
        self.interpreter.command = self.next_command
        super().restart()


class UpgradeTests:
    """A subclass names the function that builds its interpreters, and the arguments for each mode."""

    modes = ((),)

    @classmethod
    def setUpClass(cls):
        cls.old_programs = old_programs(FORMAT_5_RELEASE)
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.commands = cls.build(directory)

    def start_old_release(self, *mode):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        broker = self.enterContext(closing(Broker(directory, self.old_programs, on_disk=True)))
        interpreter = Interpreter(directory, [*self.commands.old, *mode], broker.endpoint)
        return broker, self.enterContext(closing(interpreter))

    def check_upgrade(self, next_programs, next_command):
        for mode in self.modes:
            broker, interpreter = self.start_old_release(*mode)
            campaign = Campaign(UpgradingRunner(broker, interpreter, next_programs, [*next_command, *mode]))
            trials = campaign.explore(programs(Profile.BASIC, 16), sample=1)
            saga = Trial(broker, 0, SAGA, Interruption("suspend", 0, ((1,), "")))
            # The first batch spans the upgrade, and the others run entirely after it.
            campaign.run([saga, *sorted(trials, key=lambda trial: not trial.interruption.crashes)])
            print(*mode, campaign.summary())
            self.assertTrue(saga.history.effects[-1].after_crash)
            self.assertEqual(len(campaign.violations), 0, campaign.report())

    def test_workflows_finish_after_an_upgrade_of_the_broker(self):
        self.check_upgrade(BIN, self.commands.old)

    def test_workflows_finish_after_an_upgrade_of_the_library(self):
        self.check_upgrade(self.old_programs, self.commands.new)

    def test_workflows_finish_after_an_upgrade_of_both(self):
        self.check_upgrade(BIN, self.commands.new)


class Python(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.python)
    modes = (("asyncio",), ("threads",))

    def test_the_old_release_breaks_the_rule(self):
        campaign = Campaign(BatchRunner(*self.start_old_release("asyncio"), patience=10))
        campaign.run(campaign.explore(programs(Profile.RELEASED, 45), sample=1))
        print(campaign.summary())
        # About 30 programs fail, depending on timing.
        wrong_results = {trial.seed for trial, _ in campaign.violations if trial.history.ending}
        self.assertGreater(len(wrong_results), 10)

    def test_the_old_release_refunds_an_order_and_ships_it(self):
        campaign = Campaign(BatchRunner(*self.start_old_release("threads")))
        campaign.run(campaign.explore({0: SAGA}))
        kinds = {trial.interruption.kind for trial, problem in campaign.violations if "['refund'] ran" in problem}
        self.assertEqual(kinds, {"kill", "crash", "retry"}, campaign.report())


class TypeScript(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.typescript)


class Go(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.go)


class Cpp(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.cpp)


if __name__ == "__main__":
    unittest.main(verbosity=2)
