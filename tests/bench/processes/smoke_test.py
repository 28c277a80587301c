#!/usr/bin/env python3
"""The benchmark runs every system, and notices lost and duplicated tasks."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from deployment import check_exactly_once
from systems import all_systems


class Smoke(unittest.TestCase):
    def test_every_system_is_measured_and_its_data_is_removed(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        output = directory / "figures.json"
        small = ["--processes=2", "--rounds=2", "--seconds=0.2", "--warmup=1"]
        command = [str(Path(__file__).with_name("run")), *small, f"--data-dir={directory}", f"--json={output}"]
        self.assertIn("penstock-node / bullmq", subprocess.check_output(command, text=True))
        results = json.loads(output.read_text())["systems"]
        self.assertCountEqual(results, [system.name for system in all_systems()])
        for name, rounds in results.items():
            self.assertEqual([min(figures.values()) > 0 for figures in rounds], [True, True], name)
        self.assertEqual(list(directory.iterdir()), [output])

    def test_a_duplicate_does_not_hide_a_lost_task(self) -> None:
        with self.assertRaisesRegex(SystemExit, "1 did not run, and 1 runs were duplicates"):
            check_exactly_once("system", {1, 2}, [1, 1])


if __name__ == "__main__":
    unittest.main()
