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
# The sleep ends after the timer has won and before the next step, so the previous release stores a race marker.
LOST_RACE = [
    {
        "op": "parallel",
        "style": 1,
        "branches": [
            [
                {
                    "op": "race",
                    "style": 0,
                    "steps": [{"op": "run", "name": "slow"}, {"op": "timer", "name": "timer", "ms": 30}],
                }
            ],
            [{"op": "sleep", "name": "pause", "ms": 500}],
        ],
    },
    {"op": "run", "name": "fallback", "releases": "slow"},
    {"op": "run", "name": LAST_STEP},
]
KINDS = ("kill", "crash", "retry", "suspend")


class UpgradingRunner(BatchRunner):
    """Upgrades the broker, and replaces the library at the first crash."""

    def __init__(self, broker, interpreter, next_command):
        super().__init__(broker, interpreter)
        self.next_command = next_command
        self.before_upgrade = lambda: None

    def restart(self):
        # Otherwise the next broker would wait for the killed worker to reconnect.
        until("the session ends", lambda: not self.broker.call("AdminService/ListWorkers").get("workers"))
        self.before_upgrade()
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

    def check_upgrade(self, next_command, forms=None):
        for mode, concurrency in self.modes:
            broker, interpreter = self.start_old_release(*mode)
            campaign = Campaign(UpgradingRunner(broker, interpreter, [*next_command, *mode]))
            programs = {seed: generate(seed, forms or concurrency, basic=True) for seed in range(1, 17)}
            trials = campaign.explore(programs, lambda _: KINDS, sample=1)
            saga = Trial(broker, 0, SAGA, Interruption("suspend", 0, ((1,), "")))
            # The first batch spans the upgrade, and the others run entirely after it.
            campaign.run([saga, *trials])
            print(*mode, campaign.summary())
            self.assertTrue(saga.history.effects[-1].after_crash)
            self.assertEqual(len(campaign.violations), 0, campaign.report())

    def test_workflows_finish_after_an_upgrade_of_the_broker(self):
        # The previous release replays native concurrency in every language.
        self.check_upgrade(self.commands.old, Concurrency.NATIVE)

    def test_workflows_finish_after_an_upgrade_of_both(self):
        self.check_upgrade(self.commands.new)


class NativeUpgradeTests(UpgradeTests):
    """For libraries that replay a race against a native timer in their first mode."""

    def test_the_new_library_finishes_a_journal_with_a_race_marker(self):
        mode, _ = self.modes[0]
        broker, interpreter = self.start_old_release(*mode)
        runner = UpgradingRunner(broker, interpreter, [*self.commands.new, *mode])
        trial, names = Trial(broker, 0, LOST_RACE, Interruption("suspend", 0, ((2,), ""))), []
        # The idiom decides whether the loser is cancelled.
        trial.program[:2] = LOST_RACE[:2]
        runner.before_upgrade = lambda: names.extend(step["name"] for step in trial.workflow()["steps"])
        campaign = Campaign(runner)
        campaign.run([trial])
        self.assertIn("lost race", " ".join(names))
        self.assertEqual(len(campaign.violations), 0, campaign.report())
        self.assertEqual(trial.history.output, "timer=;pause=;fallback=v1;resume=resume;end=v1;")


class Python(NativeUpgradeTests, unittest.TestCase):
    build = staticmethod(builds.python)
    modes = ((("asyncio",), Concurrency.NATIVE), (("threads",), Concurrency.NONE))


class TypeScript(NativeUpgradeTests, unittest.TestCase):
    build = staticmethod(builds.typescript)
    modes = (((), Concurrency.NATIVE),)


class Go(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.go)


class Cpp(UpgradeTests, unittest.TestCase):
    build = staticmethod(builds.cpp)


if __name__ == "__main__":
    unittest.main(verbosity=2)
