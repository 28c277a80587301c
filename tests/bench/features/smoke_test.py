#!/usr/bin/env python3
"""The benchmark runs every cell, leaves nothing out, and ranks what grows first."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from interface import ANY, Failure, expect
from report import SIZES, Cell, Report
from server import Usage


class Smoke(unittest.TestCase):
    def test_every_cell_is_measured_or_absent(self) -> None:
        output = Path(self.enterContext(tempfile.TemporaryDirectory()), "figures.json")
        command = [str(Path(__file__).with_name("run.py")), "--scale=0.02", f"--json={output}"]
        run = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        self.assertEqual(run.returncode, 0, run.stdout[-5000:])
        results = json.loads(output.read_text())
        measured = [cell for cell in results["cells"] if "usage" in cell]
        self.assertEqual({cell["feature"] for cell in measured}, {cell["feature"] for cell in results["cells"]})
        self.assertEqual({cell["interface"] for cell in measured}, set(results["plain"]))

    def test_growth_ranks_before_a_scan_and_a_constant_cost(self) -> None:
        def cell(feature: str, cpu: int, read: int, scans: bool = False) -> Cell:
            usual, crowded = Usage(cpu, None, 100_000, 0, 0), Usage(cpu, None, read, 0, 0)
            return Cell(feature, "http", scans, dict(zip(SIZES, (usual, usual, crowded), strict=True)))

        cells = [cell("costly", 5000, 100_000), cell("scan", 100, 1_500_000, scans=True), cell("grows", 100, 400_000)]
        ranked = Report(cells, {"http": Usage(100, None, 0, 0, 0)}).json()
        self.assertEqual([each["feature"] for each in ranked], ["grows", "scan", "costly"])
        self.assertEqual(ranked[2]["to_plain"]["broker_cpu"], 50)

    def test_a_wrong_result_fails(self) -> None:
        response = {"task": {"taskId": "1", "state": "TASK_STATE_DEAD", "attempt": "0"}}
        expect(response, task_id=ANY, state="dead", attempt=None)
        for name, value in {"state": "completed", "attempt": ANY, "result": ANY, "task_id": None}.items():
            with self.assertRaises(Failure):
                expect(response, **{name: value})


if __name__ == "__main__":
    unittest.main()
