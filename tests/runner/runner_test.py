"""Runs the test runner, with the real CMake and CTest, on small projects whose tests fail and skip in every way."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

GTEST = """
#include <gtest/gtest.h>
TEST(Suite, Passes) {}
TEST(Suite, Skips) { GTEST_SKIP() << "no tape drive"; }
TEST(Suite, FailsInDepth) { FAIL() << "deep fault"; }
TEST(Suite, DISABLED_Forgotten) {}
"""

UNITTEST = """
import unittest
class Case(unittest.TestCase):
    def test_passes(self): pass
    def test_skips(self): self.skipTest("no modem")
unittest.main()
"""


class RunnerTest(unittest.TestCase):
    def project(self, checks):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="runner test ")))
        for directory in ("cmake", "deploy/lib", "tests/runner"):
            shutil.copytree(ROOT / directory, self.root / directory, ignore=shutil.ignore_patterns(".*", "__*"))
        shutil.copy(ROOT / "CMakePresets.json", self.root)
        self.write("tests/allowed_skips.txt", "")
        self.write(
            "CMakeLists.txt",
            f"""cmake_minimum_required(VERSION 3.25)
            project(Small NONE)
            enable_testing()
            include(cmake/PenstockTests.cmake)
            penstock_check(linter COMMAND true AREA lint)
            set(PENSTOCK_AREA small)
            {checks}""",
        )

    def write(self, name, text):
        (self.root / name).write_text(text)

    def expect(self, arguments, code, last_line, *words, **environment):
        done = subprocess.run(
            [sys.executable, self.root / "tests/runner/main.py", "--jobs=1", *arguments.split()],
            env={**os.environ, "CI": "", **environment},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertIn(last_line, done.stdout.splitlines()[-1], done.stdout)
        for word in words:
            self.assertIn(word, done.stdout)

    def test_skips_are_named_and_fail_ci_unless_allowed(self):
        self.project("""
            penstock_check(whole COMMAND sh -c "echo no namespaces && exit 77")
            penstock_check(part COMMAND sh -c "seq 100000 && echo SKIPPED: case: no printer && seq 100000")
            penstock_check(tool COMMAND false REQUIRES no-such-program node>=999)""")
        reasons = ("whole: no namespaces", "part/case: no printer", "tool: needs no-such-program; needs node 999")
        self.expect("", 0, "2 passed, 0 failed, 3 skipped", *reasons)
        self.expect("", 1, "2 passed, 3 failed, 3 skipped", CI="true")
        self.expect("tool", 1, "0 passed, 1 failed, 1 skipped", "no test ran")
        self.write("tests/allowed_skips.txt", "whole: a reason\npart/case: a reason\ntool: a reason\n")
        self.expect("", 0, "2 passed, 0 failed, 3 skipped", CI="true")
        self.write("tests/allowed_skips.txt", "whole\n")
        self.expect("", 1, 'expected "NAME: reason"')

    def test_googletest_cases(self):
        self.project("""
            enable_language(CXX)
            add_executable(cases cases.cc)
            target_link_libraries(cases gtest_main gtest)
            penstock_check(cases COMMAND cases BUILDS cases FILTER gtest)
            penstock_check(empty COMMAND cases --gtest_filter=Misspelled AREA other)""")
        self.write("cases.cc", GTEST)
        self.expect("small Passes", 0, "1 passed, 0 failed, 0 skipped", "compiler cache: ")
        self.expect("small", 0, "1 passed, 0 failed, 2 skipped", "cases/Suite.Skips: no tape drive", "cases/DISABLED")
        self.expect("small Skips", 1, "0 passed, 1 failed, 1 skipped")
        self.expect("--full small", 1, "0 passed, 1 failed", "deep fault", GTEST_FILTER="*Passes")
        self.expect("small Misspelled", 64, 'has "Misspelled" in its name')
        self.expect("empty", 1, "0 passed, 1 failed", "no test case ran")
        self.write("cases.cc", "not C++")
        self.expect("small", 1, "0 passed, 1 failed", "build for tests")

    def test_unittest_cases(self):
        command = f'COMMAND "{sys.executable}" ${{PROJECT_SOURCE_DIR}}/cases.py'
        self.project(f"penstock_check(quiet {command} FILTER unittest)\npenstock_check(verbose {command} -v)")
        self.write("cases.py", UNITTEST)
        self.expect("small", 0, "2 passed, 0 failed, 2 skipped", "verbose/Case.test_skips: no modem")
        self.expect("small passes", 0, "1 passed, 0 failed, 0 skipped")
        self.expect("small misspelled", 64, "no test case")
        self.expect("quiet skips", 1, "0 passed, 1 failed, 1 skipped")
        self.write("cases.py", "def setUpModule(): raise OSError('no broker')" + UNITTEST)
        self.expect("quiet passes", 1, "0 passed, 1 failed", "no broker")
        self.write("cases.py", UNITTEST.replace("unittest.main()", ""))
        self.expect("quiet", 1, "0 passed, 1 failed", "no test case ran")

    def test_variables_of_the_shell_do_not_weaken_a_run_silently(self):
        self.project('penstock_check(golden COMMAND sh -c "! printenv PENSTOCK_REWRITE_GOLDEN")')
        self.expect("small", 0, "1 passed", "PENSTOCK_SEEDS=1", PENSTOCK_REWRITE_GOLDEN="1", PENSTOCK_SEEDS="1")

    def test_what_cannot_start_or_finish_fails(self):
        self.project("""
            penstock_check(missing COMMAND /no/such/program)
            penstock_check(hangs COMMAND sleep infinity TIMEOUT 1)
            penstock_check(setup COMMAND false PROPERTIES FIXTURES_SETUP fixture)
            penstock_check(dependent COMMAND true PROPERTIES FIXTURES_REQUIRED fixture)""")
        self.expect("", 1, "1 passed, 4 failed, 0 skipped")

    def test_a_failed_linter_stops_the_run(self):
        self.project("penstock_check(format COMMAND false AREA lint)\npenstock_check(later COMMAND true)")
        self.expect("", 1, "1 passed, 1 failed", "steps not run: tidy, tests")

    def test_tiers(self):
        self.project("""
            penstock_check(both COMMAND test shallow = DEFAULT shallow FULL deep)
            penstock_check(deep COMMAND true FULL_ONLY)""")
        self.expect("small", 0, "1 passed, 0 failed")
        self.expect("--full --only tests", 1, "1 passed, 1 failed", "FAILED   both")
        self.expect("deep", 64, "deploy/test --full deep")
        self.expect("--only tests linter", 64, "belongs to the step lint")
        self.expect("unknown", 64, "Areas: lint, small")
        self.expect("--list", 0, "only with --full", "both deep*")

    def test_a_test_in_no_tier_is_an_error(self):
        self.project("add_test(NAME stray COMMAND false)")
        self.expect("", 1, "stray is in no tier")


if __name__ == "__main__":
    unittest.main(verbosity=2)
