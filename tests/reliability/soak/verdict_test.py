#!/usr/bin/python3
"""Plants losses and leaks, which the soak test's verdict must report."""

import io
import mmap
import os
import tempfile
import threading
import unittest
from pathlib import Path

from ledger import Ledger
from leveling import MIB, judge
from transcript import Transcript
from usage import disk_usage, process_usage

LEVEL = {
    "anonymous_bytes": 60 * MIB,
    "resident_bytes": 90 * MIB,
    "disk_bytes": 20 * MIB,
    "descriptors": 80,
    "threads": 40,
}


class LedgerTest(unittest.TestCase):
    def setUp(self):
        self.now = 0
        self.ledger = Ledger(io.StringIO(), lambda: self.now)
        self.confirm("first")

    def confirm(self, key):
        self.ledger.expect("w", key, [1, 2])
        self.ledger.observe("w", key, [1, 2])

    def assert_problem(self, text, workload="w"):
        (problem,) = self.ledger.problems([workload], self.now, 300)
        self.assertIn(text, problem)

    def test_steady_progress_passes(self):
        for self.now in range(0, 3600, 200):
            self.confirm(str(self.now))
        self.assertEqual(self.ledger.problems(["w"], 3600, 300), [])

    def test_a_lost_task(self):
        self.ledger.expect("w", "lost", 1)
        self.assert_problem("lost was acknowledged but never confirmed")

    def test_a_result_that_differs_only_at_its_end(self):
        self.ledger.expect("w", "long", "x" * 1000 + "a")
        self.ledger.observe("w", "long", "x" * 1000 + "b")
        self.assert_problem("long is wrong")

    def test_a_repeated_result(self):
        self.ledger.observe("w", "first", [1, 2])
        self.assert_problem("first is repeated")

    def test_an_id_that_is_issued_twice(self):
        self.ledger.expect("w", "id", 0)
        self.confirm("id")
        self.assert_problem("acknowledged twice")

    def test_a_stall_even_if_the_workload_recovers(self):
        self.now = 400
        self.assert_problem("no progress for 400 s")
        self.confirm("late")
        self.assert_problem("no progress for 400 s")

    def test_a_workload_that_never_ran(self):
        self.assert_problem("idle: no progress", "idle")

    def test_an_exception(self):
        with self.ledger.recording_errors("round"):
            raise ValueError("planted")
        self.assert_problem("round: ValueError: planted")


class TranscriptTest(unittest.TestCase):
    def test_a_repeated_or_missing_entry(self):
        transcript = Transcript()
        transcript.add(1, "", "a")
        for position in (1, 3):
            self.assertRaises(AssertionError, transcript.add, position, "", "b")

    def test_a_restart_discards_only_obsolete_items(self):
        transcript = Transcript()
        for position, step in enumerate(["", "stored", "", "repeated"], 1):
            transcript.add(position, step, position)
        transcript.restart(5, ["repeated"], keep_through=1)
        self.assertEqual(transcript.values, [1, 2])


class LevelingTest(unittest.TestCase):
    def problems(self, column, added, minutes=60):
        """Judges an hour in which `added(minute)` is added to one column."""
        samples = []
        for seconds in range(0, 60 * minutes, 5):
            row = {"seconds": seconds, "process": "a", "pid": 1, "leadership": 1, **LEVEL}
            row[column] += int(added(seconds / 60))
            samples.append({name: str(value) for name, value in row.items()})
        return "\n".join(judge(samples, ["a"], 1800, 3600)[1])

    def test_warm_up_a_sawtooth_and_a_spike_pass(self):
        for shape in (lambda m: min(m, 25) * MIB, lambda m: m % 3 * 5 * MIB, lambda m: (m > 58) * 500 * MIB):
            self.assertEqual(self.problems("disk_bytes", shape), "")

    def test_a_slow_leak_of_each_resource(self):
        for metric, rate in zip(LEVEL, (MIB / 4, MIB / 2, MIB / 8, 0.5, 0.25), strict=True):
            self.assertIn(f"{metric} of a grew", self.problems(metric, lambda m, rate=rate: m * rate))

    def test_a_leak_under_a_sawtooth_or_in_one_step(self):
        for shape in (lambda m: (m % 3 * 5 + m / 2) * MIB, lambda m: (m > 42) * 16 * MIB):
            self.assertIn("grew", self.problems("anonymous_bytes", shape))

    def test_only_early_restarts_and_failovers_pass(self):
        for column in ("pid", "leadership"):
            self.assertEqual(self.problems(column, lambda m: m > 15), "")
            self.assertIn("could hide a leak", self.problems(column, lambda m: m > 45))

    def test_missing_samples(self):
        self.assertIn("too few samples", self.problems("pid", lambda m: 0, minutes=50))

    def test_real_leaks_are_measured_and_reported(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "db").mkdir()
        done = threading.Event()
        self.addCleanup(done.set)
        samples = []
        for second in range(30):
            self.enterContext(mmap.mmap(-1, MIB, mmap.MAP_PRIVATE)).write(b"x" * MIB)
            self.enterContext((directory / f"db/{second}").open("wb")).truncate(MIB)
            (directory / f"db/{second}.sst").write_bytes(bytes(MIB) + b"rocksdb.column.family.namedeltas")
            threading.Thread(target=done.wait).start()
            row = {"seconds": second, "process": "a", "leadership": 1, **disk_usage(directory)}
            samples.append({name: str(value) for name, value in (row | process_usage(os.getpid())).items()})
        self.assertEqual([problem.split()[0] for problem in judge(samples, ["a"], 0, 30)[1]], ["delta_bytes", *LEVEL])


if __name__ == "__main__":
    unittest.main()
