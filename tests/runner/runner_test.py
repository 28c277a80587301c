"""Runs the test runner, with the real CMake and CTest, on small projects whose tests fail and skip in every way."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from requirements import unmet
from toy_project import ROOT, ToyProject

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

# The relaxed flag orders the writes in time, but does not synchronize them.
RACE = """
#include <pthread.h>
long shared, written;
void* Write(void*) { shared = 1; __atomic_store_n(&written, 1, __ATOMIC_RELAXED); return nullptr; }
int main() {
  pthread_t thread;
  pthread_create(&thread, nullptr, Write, nullptr);
  while (!__atomic_load_n(&written, __ATOMIC_RELAXED)) sched_yield();
  shared = 2;
  return pthread_join(thread, nullptr);
}
"""


class RunnerTest(ToyProject):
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
        self.expect("", 1, "1 passed, 4 failed, 0 skipped", "***Timeout", "its fixture setup failed")

    def test_a_failed_linter_stops_the_run(self):
        self.project("penstock_check(format COMMAND false AREA lint)\npenstock_check(later COMMAND true)")
        self.expect("", 1, "1 passed, 1 failed", "tests not run: 1")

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

    def test_coverage_counts_only_the_latest_run(self):
        self.project("""
            enable_language(CXX)
            add_executable(program broker/main.cc common/unused.cc)
            penstock_check(both COMMAND sh -c "./program && ./program x" BUILDS program)
            penstock_check(one COMMAND program BUILDS program)""")
        self.write(
            "broker/main.cc",
            "int seen, code;\nint main(int count, char**) {\n  if (count > 1)\n    seen = 1;\n  return code;\n}\n",
        )
        self.write("common/unused.cc", "int Unused() { return 1; }\n")
        self.assertRegex(self.expect("--only coverage", 0, "2 passed"), r"broker +4 +4 +100.0%\ncommon +0 +1 +0.0%")
        self.assertRegex(self.expect("--only coverage one", 0, "1 passed"), r"total +3 +5 +60.0%")
        self.assertEqual((self.root / "build/logs/uncovered.txt").read_text(), "broker/main.cc:4\ncommon/unused.cc:1\n")

    def test_the_default_tier_finds_a_data_race_in_the_worker(self):
        if reason := unmet(ROOT, "gcc-tsan"):
            self.skipTest(reason)
        self.project("""
            enable_language(CXX)
            if(PENSTOCK_SANITIZE)
              set(CMAKE_CXX_FLAGS -fsanitize=${PENSTOCK_SANITIZE})
            endif()
            add_executable(race race.cc)
            penstock_check(worker_race COMMAND race BUILDS race LABELS tsan)
            penstock_check(other_race COMMAND race BUILDS race LABELS tsan)""")
        self.write("race.cc", RACE)
        self.expect("", 1, "3 passed, 1 failed", "FAILED   worker_race (races)", "data race")


class PlainCMakeTest(unittest.TestCase):
    def test_missing_relay_libraries_are_a_skip(self):
        build = self.enterContext(tempfile.TemporaryDirectory())
        wrapper = Path(build, "pkg-config")
        wrapper.write_text('#!/bin/sh\ncase "$*" in *rdkafka*) exit 1 ;; esac\nexec pkg-config "$@"\n')
        wrapper.chmod(0o755)
        subprocess.check_output(["cmake", "-GNinja", "-S", ROOT, "-B", build, f"-DPKG_CONFIG_EXECUTABLE={wrapper}"])
        output = subprocess.check_output(["ctest", "--verbose", "-L", "area:relay"], cwd=build, text=True)
        self.assertIn("relay (Skipped)", output)
        self.assertIn("librdkafka-dev", output)


if __name__ == "__main__":
    unittest.main(verbosity=2)
