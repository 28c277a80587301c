"""The random programs with the broker and the Python library of 7bab2374."""

import subprocess
import sys
import tempfile
import unittest
from contextlib import closing
from pathlib import Path

from batch import BatchRunner
from campaign import Campaign
from deployment import Broker, Interpreter
from generator import Profile, generate
from harness.old_build import FORMAT_5_RELEASE, extract, old_programs
from harness.paths import BIN, ROOT
from programs import LAST_STEP
from trial import Interruption, Trial

INTERPRETER = Path(__file__).resolve().parent / "interpreters/interpreter.py"
NEW_PYTHON = ROOT / "client/python/build/env/bin/python"
# The old release stores a caught error only at a suspension, and without attributes, so the code is the default.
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


def programs(profile, count):
    return {seed: generate(seed, profile) for seed in range(1, count + 1)}


class UpgradingRunner(BatchRunner):
    """Replaces the broker and the library at the first crash."""

    def __init__(self, broker, interpreter, next_programs, next_python):
        super().__init__(broker, interpreter)
        self.next_programs, self.next_python = next_programs, next_python

    def restart(self):
        self.broker.close()
        self.broker.start(self.next_programs)
        self.interpreter.command = [self.next_python, *self.interpreter.command[1:]]
        super().restart()


class OldReleaseTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.old_programs = old_programs(FORMAT_5_RELEASE)
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        extract(FORMAT_5_RELEASE, directory, "CMakeLists.txt", "LICENSE", "proto", "client/python")
        subprocess.run([sys.executable, "-m", "venv", directory / "env"], check=True)
        cls.old_python = directory / "env/bin/python"
        subprocess.run([cls.old_python, "-m", "pip", "install", "--quiet", directory / "client/python"], check=True)
        subprocess.run([ROOT / "client/python/check", "driver"], check=True)

    def start_old_release(self, mode):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        broker = self.enterContext(closing(Broker(directory, self.old_programs, on_disk=True)))
        interpreter = Interpreter(directory, [self.old_python, INTERPRETER, mode], broker.endpoint)
        return broker, self.enterContext(closing(interpreter))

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

    def check_upgrade(self, next_programs, next_python):
        for mode in ("asyncio", "threads"):
            broker, interpreter = self.start_old_release(mode)
            campaign = Campaign(UpgradingRunner(broker, interpreter, next_programs, next_python))
            trials = campaign.explore(programs(Profile.BASIC, 16), sample=1)
            saga = Trial(broker, 0, SAGA, Interruption("suspend", 0, ((1,), "")))
            # The first batch spans the upgrade, and the others run entirely after it.
            campaign.run([saga, *sorted(trials, key=lambda trial: not trial.interruption.crashes)])
            print(mode, campaign.summary())
            self.assertTrue(saga.history.effects[-1].after_crash)
            self.assertEqual(len(campaign.violations), 0, campaign.report())

    def test_workflows_finish_after_an_upgrade_of_the_broker(self):
        self.check_upgrade(BIN, self.old_python)

    def test_workflows_finish_after_an_upgrade_of_the_library(self):
        self.check_upgrade(self.old_programs, NEW_PYTHON)

    def test_workflows_finish_after_an_upgrade_of_both(self):
        self.check_upgrade(BIN, NEW_PYTHON)


if __name__ == "__main__":
    unittest.main(verbosity=2)
