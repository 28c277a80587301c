"""tests/support/shared_main.cc runs every case under exactly one test name, or fails."""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

CASES = r"""
#include "support/shared_main.cc"
const char kPenstockTestSources[] = "one a.cc\none both.cc\ntwo data.cc\ntwo both.cc\n";
#line 1 "../a.cc"
TEST(A, Quick) {}
TEST(A, InDepth) {}
#line 1 "/tree/data.cc"
class AB : public testing::TestWithParam<int> {};
TEST_P(AB, Fails) { FAIL(); }
INSTANTIATE_TEST_SUITE_P(All, AB, testing::Values(1));

struct Extra : testing::Test { void TestBody() override {} };
const char* file = getenv("EXTRA_FILE");
bool added = file && testing::RegisterTest("A", "Extra", nullptr, nullptr, file, 1, [] { return new Extra; });
"""


class SharedMainTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        command = ["c++", "-std=c++23", f"-I{Path(__file__).parents[1]}", "-xc++", "-", "-lgtest", "-oprogram"]
        subprocess.run(command, input=CASES, text=True, cwd=cls.directory, check=True)
        for name in ("one", "two"):
            (cls.directory / name).symlink_to("program")

    def run_as(self, name, *arguments, **environment):
        return subprocess.run([self.directory / name, *arguments], env=environment, capture_output=True, text=True)

    def expect(self, done, code, cases, error=""):
        self.assertEqual((done.returncode, re.findall(r"\[ RUN +\] (.*)", done.stdout)), (code, cases), done)
        self.assertIn(error, done.stderr)

    def test_each_name_runs_the_cases_of_its_sources(self):
        self.expect(self.run_as("one"), 0, ["A.Quick", "A.InDepth"])
        self.expect(self.run_as("two"), 1, ["All/AB.Fails/0"])

    def test_filters_select_within_a_test(self):
        self.expect(self.run_as("one", GTEST_FILTER="-*InDepth"), 0, ["A.Quick"])
        self.expect(self.run_as("one", "--gtest_filter=*A*-*Quick"), 0, ["A.InDepth"])
        self.expect(self.run_as("one", "--gtest_filter=*Fails*"), 0, [])
        self.expect(self.run_as("one", "--gtest_repeat=2"), 0, ["A.Quick", "A.InDepth"] * 2)

    def test_a_case_needs_exactly_one_owner(self):
        self.expect(self.run_as("one", EXTRA_FILE="header.h"), 1, [], "no test lists it")
        self.expect(self.run_as("one", EXTRA_FILE="both.cc"), 1, [], "only one test may list it")
        self.expect(self.run_as("one", EXTRA_FILE="data.cc"), 1, [], "rename one suite A")

    def test_an_unknown_name_fails(self):
        self.expect(self.run_as("program"), 1, [], "no cases belong to program")


if __name__ == "__main__":
    unittest.main()
