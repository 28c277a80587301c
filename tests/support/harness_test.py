#!/usr/bin/python3
"""The fixtures report failures, and omit only the cases that are marked as slow."""

import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from harness.launcher import BrokerProcess
from harness.tiers import main
from harness.waiting import WaitTimeout, until

SCRIPT = """
import unittest
from harness.tiers import main, slow

@slow
class Base(unittest.TestCase):
    def test_fast(self): pass
    @slow
    def test_slow(self): pass

class Derived(Base): pass

main()
"""


def cases_run(*arguments):
    output = subprocess.check_output([sys.executable, "-c", SCRIPT, *arguments], stderr=subprocess.STDOUT, text=True)
    return re.findall(r"__main__\.(\S+)\) \.\.\. ok", output)


class Harness(unittest.TestCase):
    def test_slow_cases_are_omitted_only_on_request(self):
        self.assertEqual(len(cases_run()), 4)
        self.assertEqual(cases_run("--skip-slow"), ["Derived.test_fast"])
        self.assertEqual(cases_run("--skip-slow", "-k", "Derived"), ["Derived.test_fast"])

    def test_a_failed_wait_names_its_condition(self):
        with self.assertRaisesRegex(WaitTimeout, "until the queue is empty"):
            until("the queue is empty", lambda: False, seconds=0)

    def test_a_failed_start_shows_the_log_and_ignores_an_earlier_ready_line(self):
        log = Path(self.enterContext(tempfile.TemporaryDirectory()), "log")
        log.write_text("ready grpc=1 http=2 web=3 version=1\n")
        with self.assertRaisesRegex(AssertionError, "exited with code") as caught:
            BrokerProcess("--no-such-option", log=log)
        self.assertIn("no-such-option", caught.exception.__notes__[0])


if __name__ == "__main__":
    main()
