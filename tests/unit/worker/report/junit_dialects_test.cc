// Documents as test tools write them, and what they mean by it.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/worker/report/read_junit.h"

namespace penstock::report {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

TEST(JunitDialectsTest, ReadsGoogleTest) {
  EXPECT_EQ(ReadSample("googletest.xml"),
            "9 tests, 5 passed, 2 failed, 0 errors, 2 skipped, 0.000 s\n"
            "suite QueueTest: 3 tests, 1 passed, 1 failed, 0 errors, 1 skipped, 0.000 s\n"
            "suite LeaseTest: 3 tests, 1 passed, 1 failed, 0 errors, 1 skipped, 0.000 s\n"
            "suite Sizes/Many: 3 tests, 3 passed, 0 failed, 0 errors, 0 skipped, 0.000 s\n"
            "failed RefusesWhatIsTooLarge [QueueTest] g.cc:4 (): g.cc:4|Expected equality of these values:|"
            "  std::string(\"a<b>&\\\"c\\\"\")|    Which is: \"a<b>&\\\"c\\\"\"|  \"x\"|size was 5 & limit <4> -- "
            "g.cc:4|Expected equality of these values:|"
            "  std::string(\"a<b>&\\\"c\\\"\")|    Which is: \"a<b>&\\\"c\\\"\"|  \"x\"|size was 5 & limit <4>||"
            "g.cc:4|Value of: false|  Actual: false|Expected: true\n"
            "failed Throws [LeaseTest] g.cc:7 (): unknown file|C++ exception with description \"no lease\" thrown in "
            "the test body. -- unknown file|C++ exception with description \"no lease\" thrown in the test body.\n"
            "skipped DISABLED_WaitsForever: not run\n"
            "skipped Expires: g.cc:6|needs a clock\n");
}

// What CTest could not start, it counts as failed, and ends with 8.
TEST(JunitDialectsTest, ReadsCtest) {
  EXPECT_EQ(ReadSample("ctest.xml"),
            "9 tests, 1 passed, 3 failed, 2 errors, 3 skipped, 1.010 s\n"
            "suite ctest.xml: 9 tests, 1 passed, 3 failed, 2 errors, 3 skipped, 1.010 s\n"
            "failed broken_test [broken_test]  ():  -- expected <3> & got 4\n"
            "error missing_test [missing_test]  (not run): Unable to find executable -- "
            "Unable to find executable: /nonexistent/program\n"
            "error database_test [database_test]  (not run): Fixture dependency failed -- "
            "Failed test dependencies: database\n"
            "failed slow_test [slow_test]  ():  -- \n"
            "failed crash_test [crash_test]  ():  -- \n"
            "skipped disabled_test: disabled\n"
            "skipped skipped_test: SKIP_RETURN_CODE=77\n"
            "skipped quiet_test: SKIP_REGULAR_EXPRESSION_MATCHED\n");
}

TEST(JunitDialectsTest, ReadsPytestWithModulesAsSuites) {
  const std::string report = ReadSample("pytest.xml");
  EXPECT_THAT(report,
              StartsWith("8 tests, 3 passed, 1 failed, 2 errors, 2 skipped, 0.001 s\n"
                         "suite test_mail: 6 tests, 1 passed, 1 failed, 2 errors, 2 skipped, 0.001 s\n"
                         "suite test_mail.TestGroup: 2 tests, 2 passed, 0 failed, 0 errors, 0 skipped, 0.000 s\n"
                         "failed test_counts [test_mail]  (): AssertionError: two & not three|assert 2 == 3|"));
  EXPECT_THAT(report, HasSubstr("error test_needs [test_mail]  (): failed on setup with \"RuntimeError: fixture fell"));
  EXPECT_THAT(report, EndsWith("skipped test_server: no server\nexpected test_known: known\n"));
}

TEST(JunitDialectsTest, ReadsSurefire) {
  EXPECT_EQ(ReadSample("surefire.xml"),
            "6 tests, 3 passed, 1 failed, 1 errors, 1 skipped, 1236.042 s\n"
            "suite org.example.LedgerTest: 6 tests, 3 passed, 1 failed, 1 errors, 1 skipped, 1236.042 s\n"
            "failed refusesNegative [org.example.LedgerTest]  (org.opentest4j.AssertionFailedError): "
            "expected: <0> but was: <-1> -- org.opentest4j.AssertionFailedError: expected: <0> but was: <-1>|"
            "\tat org.example.LedgerTest.refusesNegative(LedgerTest.java:42)\n"
            "error reopens [org.example.LedgerTest]  (java.io.IOException): disk gone -- "
            "java.io.IOException: disk gone|\tat org.example.Ledger.reopen(Ledger.java:17)\n"
            "skipped exports: no printer\n"
            "flaky: 1\n");
}

TEST(JunitDialectsTest, PytestTestThatFailsTwiceIsOneTest) {
  const std::string report = ReadSample("pytest-teardown.xml");
  EXPECT_THAT(report,
              StartsWith("5 tests, 1 passed, 1 failed, 2 errors, 1 skipped, 0.007 s\n"
                         "suite test_boat: 5 tests, 1 passed, 1 failed, 2 errors, 1 skipped, 0.007 s\n"
                         "failed test_floats [test_boat]  (): assert 'sinks' == 'floats'||failed on teardown with "
                         "\"ValueError: no anchor\" -- def test_floats(boat):|"));
  EXPECT_THAT(report, HasSubstr("test_boat.py:14: AssertionError||@pytest.fixture|"));
  EXPECT_THAT(report, HasSubstr("error test_rows [test_boat]  (): no oars|failed on teardown"));
  EXPECT_THAT(report, EndsWith("expected test_dives: it is a boat\n"));
  // Without a failure before it, each error is a test; a third one is no more of the same.
  const std::string again = "<testcase name='a'><error message='failed on teardown'/></testcase>";
  EXPECT_THAT(Read("<testsuite>" + again + "<testcase name='b'><failure/></testcase></testsuite>"),
              StartsWith("2 tests, 0 passed, 1 failed, 1 errors"));
  EXPECT_THAT(Read("<testsuite><testcase name='a'><failure/></testcase>" + again + again + "</testsuite>"),
              StartsWith("2 tests, 0 passed, 1 failed, 1 errors"));
}

TEST(JunitDialectsTest, Catch2ExpectsSomeFailures) {
  EXPECT_EQ(ReadSample("catch2.xml"),
            "5 tests, 1 passed, 1 failed, 0 errors, 3 skipped, 0.007 s\n"
            "suite parcels: 5 tests, 1 passed, 1 failed, 0 errors, 3 skipped, 0.007 s\n"
            "failed weighs/in pounds [parcels.global]  (CHECK): 2.2 == 2.20462 -- FAILED:|"
            "  CHECK( pounds(1) == 2.20462 )|with expansion:|  2.2 == 2.20462|at parcels.cc:19\n"
            "expected flies: TEST_CASE tagged with !mayfail|false\n"
            "expected sails: TEST_CASE tagged with !mayfail\n"
            "skipped swims: SKIPPED|no water|at parcels.cc:36\n");
}

TEST(JunitDialectsTest, NodeWritesColoursAndExpectsTodosToFail) {
  EXPECT_EQ(ReadSample("node.xml"),
            "6 tests, 2 passed, 1 failed, 0 errors, 3 skipped, 0.004 s\n"
            "suite node.xml: 4 tests, 1 passed, 1 failed, 0 errors, 2 skipped, 0.004 s\n"
            "suite covers: 2 tests, 1 passed, 0 failed, 0 errors, 1 skipped, 0.000 s\n"
            "failed reads the last page [test]  (testCodeFailure): expected 3, got 2 -- "
            "Error [ERR_TEST_FAILURE]: expected 3, got 2|"
            "    at TestContext.<anonymous> (/srv/ci/pages.test.js:12:10)\n"
            "expected turns pages back: after the move|not yet\n"
            "skipped marks pages: true\n"
            "skipped closes: no hands\n");
}

TEST(JunitDialectsTest, BoostLeavesOutThatExpectedFailuresFailed) {
  const std::string report = ReadSample("boost.xml");
  EXPECT_THAT(report, StartsWith("5 tests, 1 passed, 1 failed, 1 errors, 2 skipped, 0.003 s\n"));
  EXPECT_THAT(report, HasSubstr("failed turns []  (assertion error): failure -- ASSERTION FAILURE:"));
  EXPECT_THAT(report, HasSubstr("error throws []  (uncaught exception): unexpected exception -- UNCAUGHT"));
  EXPECT_THAT(report, HasSubstr("expected finds_nothing: failure\n"));
}

TEST(JunitDialectsTest, BatsWritesColoursAsReferences) {
  EXPECT_THAT(ReadSample("bats.xml"),
              HasSubstr("failed restores [backup.bats]  (failure):  -- (in test file backup.bats, line 6)|"
                        "  `restore | grep done' failed|no space left[U+0007] on /srv\n"));
}

TEST(JunitDialectsTest, OtherToolsExpectFailuresToo) {
  EXPECT_THAT(Read("<testsuite><testcase name='a'><skipped type='XFAIL' message='expected failure: 1 != 2'/></testcase>"
                   "</testsuite>"),
              HasSubstr("expected a: expected failure: 1 != 2\n"));
  EXPECT_THAT(Read("<testsuite><testcase name='a' result='xfail'/><testcase name='b' result='xpass'/></testsuite>"),
              StartsWith("2 tests, 0 passed, 1 failed, 0 errors, 1 skipped"));
  // GoogleTest: skipped in the set-up, failed in the teardown.
  EXPECT_THAT(
      Read("<testsuite><testcase name='a' status='run' result='completed'><skipped message='a.cc:14&#10;no net'/>"
           "<failure message='a.cc:20&#10;Failed'/></testcase></testsuite>"),
      StartsWith("1 tests, 0 passed, 1 failed"));
}

TEST(JunitDialectsTest, StatusTellsWhereNoElementDoes) {
  EXPECT_EQ(Count("<testsuite><testcase status='failed'/><testcase status='error'/><testcase status='passed'/>"
                  "<testcase status='skipped'/><testcase status='pending'/><testcase/></testsuite>"),
            "6 tests, 2 passed, 1 failed, 1 errors, 2 skipped, 0.000 s");
}

TEST(JunitDialectsTest, GoogleTestSuiteThatWasNotSetUpIsAWarning) {
  const std::string report = ReadSample("googletest-setup.xml");
  EXPECT_THAT(report, StartsWith("6 tests, 2 passed, 0 failed, 0 errors, 4 skipped"));
  EXPECT_THAT(report, EndsWith("WARNING: googletest-setup.xml: all tests of suite LedgerTest were skipped without a "
                               "reason, as GoogleTest does when setup fails. Check the test output.\n"));
}

TEST(JunitDialectsTest, SuiteThatListsNoTestsIsTakenAtItsWord) {
  EXPECT_EQ(Read("<testsuites tests='6' failures='1'><testsuite name='s' tests='6' failures='1' errors='0' skipped='2' "
                 "time='1.5'/></testsuites>"),
            "6 tests, 3 passed, 1 failed, 0 errors, 2 skipped, 1.500 s\n"
            "suite s: 6 tests, 3 passed, 1 failed, 0 errors, 2 skipped, 1.500 s\n"
            "WARNING: a.xml: suite s declares 6 tests and 1 failure, but lists none of them. They are counted as "
            "declared.\n");
  EXPECT_THAT(Read("<testsuites tests='1,204' errors='2'/>"),
              StartsWith("1204 tests, 1202 passed, 0 failed, 2 errors, 0 skipped"));
  // Tests that ran are not all that "tests" counts.
  EXPECT_THAT(Read("<testsuite tests='1' failures='2' skipped='1'/>"), StartsWith("3 tests, 0 passed, 2 failed"));
  EXPECT_EQ(Read("<testsuites tests='0' failures='0'><testsuite name='s' tests='0'/></testsuites>"),
            "0 tests, 0 passed, 0 failed, 0 errors, 0 skipped, 0.000 s\n");
  EXPECT_THAT(Read("<testsuites><testsuite name='a' tests='2' failures='1'/><testsuite name='b'><testcase/></testsuite>"
                   "</testsuites>",
                   "a.xml", "b"),
              Not(HasSubstr("WARNING")));
}

TEST(JunitDialectsTest, FailureThatNoTestHasIsAWarning) {
  EXPECT_EQ(Read("<testsuites failures='1'><testsuite name='s' tests='1' failures='1'><testcase name='a'/></testsuite>"
                 "</testsuites>"),
            "1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 0.000 s\n"
            "suite s: 1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 0.000 s\n"
            "WARNING: a.xml: suite s declares 1 failure, but none of the tests that it lists failed.\n");
  // Tools count assertions, tests that passed, or nothing at all: other numbers say nothing.
  for (const char* counts : {"tests='9' failures='3'", "tests='1' failures='0'", "tests='0'", ""}) {
    EXPECT_THAT(Read("<testsuite " + std::string(counts) + "><testcase/><testcase><failure/></testcase></testsuite>"),
                Not(HasSubstr("arning")))
        << counts;
  }
}

}  // namespace
}  // namespace penstock::report
