#!/usr/bin/env python3
"""The statistics, tables and chart of the performance report."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

import machine
import main
from chart import BAR_WIDTH, render_chart
from figures import number, ratio, spread
from page import render_parts, replace_parts


def section(**changes):
    rates = {"penstock": [1000, 4000, 2000], "celery": [100, 200, 400], "celery-everysec": [500, 500, 500]}
    systems = {
        name: [{"in_flight_per_second": 7, "handlers_per_second": rate} for rate in rates[name]] for name in rates
    }
    conditions = {"setup": {"Machine": "A"}, "fsync_ms": 0.25, "steal_percent": 1, "busy_cores": 0}
    return {"systems": systems, "rounds": 3, "scale": 1} | conditions | changes


class Statistics(unittest.TestCase):
    def test_numbers_have_three_significant_digits(self):
        texts = [number(value) for value in (173_456, 999.7, 9.996, 0.02504, 0)]
        self.assertEqual(texts, ["173,000", "1,000", "10.0", "0.0250", "0"])

    def test_spread_is_the_median_and_the_range(self):
        self.assertEqual(spread([900, 100, 200], " ms"), "200 ms (100 to 900)")

    def test_ratios_pair_the_rounds(self):
        self.assertEqual(ratio([10, 20, 90], [1, 10, 10]), "9.0 x (2.0 to 10)")

    def test_steal_and_io_waits_are_not_busy_time(self):
        self.assertEqual(machine.shares([5] * 8, [15, 10, 10, 45, 15, 5, 10, 30]), (0.25, 0.25))


class Rendering(unittest.TestCase):
    def test_a_comparison_covers_both_fsync_policies(self):
        table = render_parts({"python": section()})["python"]
        self.assertIn("| Penstock / Celery, `always` | 1.0 x (1.0 to 1.0) | 10 x (5.0 to 20) |", table)
        self.assertIn("| Penstock / Celery, `everysec` | 1.0 x (1.0 to 1.0) | 4.0 x (2.0 to 8.0) |", table)

    def test_irregular_conditions_are_disclosed(self):
        self.assertNotIn("**", render_parts({"python": section()})["conditions"])
        other = section(systems={}, setup={"Machine": "B"}, busy_cores=1)
        table = render_parts({"python": section(scale=0.1), "streams": other})["conditions"]
        for text in ("A **mixed with** B", "0.1 x the stated sizes", "busy machine** | streams |"):
            self.assertIn(text, table)

    def test_only_the_marked_parts_change(self):
        page = "a\n<!-- generated: x -->\n{}<!-- end -->\nb\n<!-- generated: y -->\n{}<!-- end -->\nc\n"
        self.assertEqual(
            replace_parts(page.format("old\n", ""), {"x": "1", "y": "2"}), page.format("\n1\n\n", "\n2\n\n")
        )
        with self.assertRaisesRegex(SystemExit, "y, z"):
            replace_parts(page, {"x": "1", "z": "2"})

    def test_bars_are_proportional_to_the_medians(self):
        _, *bars = ElementTree.fromstring(render_chart({"python": section()})).findall("{*}rect")
        self.assertEqual([round(float(bar.get("width")) / BAR_WIDTH, 3) for bar in bars], [0.5, 0.05, 0.125])


class Running(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_trial_does_not_count_as_a_saved_section(self):
        for name, result in {"core": section(scale=0.1), "node": section(rounds=1), "python": section()}.items():
            (self.directory / f"{name}.json").write_text(json.dumps(result))
        self.assertEqual(
            list(main.load_results(argparse.Namespace(results=self.directory, rounds=3, scale=1))), ["python"]
        )

    def test_another_build_type_is_rejected(self):
        (self.directory / "CMakeCache.txt").write_text("# Comment\nCMAKE_BUILD_TYPE:STRING=Debug\n")
        environment = os.environ | {"PENSTOCK_BUILD": str(self.directory)}
        ran = subprocess.run([sys.executable, main.__file__], env=environment, capture_output=True, text=True)
        self.assertEqual(ran.returncode, 1)
        self.assertIn("is Debug, not Release", ran.stderr)


if __name__ == "__main__":
    unittest.main()
