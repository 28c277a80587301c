// The main function of a program that several tests share (tests/programs.cmake). Each test is a symbolic link to the
// program, and runs only the cases that its own source files define. GoogleTest's filter selects among those.

#include <filesystem>
#include <iostream>
#include <map>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>

#include "gtest/gtest.h"

// Generated for each program: a line "TEST SOURCE" for every source file of every test.
extern const char kPenstockTestSources[];

namespace {

using TestsBySource = std::multimap<std::string, std::string>;

TestsBySource ReadSources() {
  TestsBySource tests;
  std::istringstream lines(kPenstockTestSources);
  for (std::string test, source; lines >> test >> source;) tests.emplace("/" + source, test);
  return tests;
}

std::string OwnerOfFile(const std::string& file, const TestsBySource& tests) {
  const std::string path = "/" + file;
  std::string owner;
  for (const auto& [source, test] : tests) {
    if (!path.ends_with(source)) continue;
    if (!owner.empty()) throw std::runtime_error(file + " defines cases, so only one test may list it");
    owner = test;
  }
  if (owner.empty()) throw std::runtime_error(file + " defines cases, but no test lists it");
  return owner;
}

std::string OwnerOfSuite(const testing::TestSuite& suite, const TestsBySource& tests) {
  const char* first = suite.GetTestInfo(0)->file();
  std::string owner = OwnerOfFile(first, tests);
  for (int i = 1; i < suite.total_test_count(); ++i) {
    const char* file = suite.GetTestInfo(i)->file();
    if (OwnerOfFile(file, tests) == owner) continue;
    std::ostringstream message;
    message << first << " and " << file << " belong to different tests, so rename one suite " << suite.name();
    throw std::runtime_error(message.str());
  }
  return owner;
}

// Extends `filter` so that it excludes the suites of all other tests.
std::string RestrictToTest(std::string filter, const std::string& test) {
  const TestsBySource tests = ReadSources();
  const testing::UnitTest& program = *testing::UnitTest::GetInstance();
  if (filter.find('-') == std::string::npos) filter += '-';
  bool has_cases = false;
  for (int i = 0; i < program.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *program.GetTestSuite(i);
    if (OwnerOfSuite(suite, tests) == test) {
      has_cases = true;
    } else {
      filter.append(":").append(suite.name()).append(".*");
    }
  }
  if (!has_cases) throw std::runtime_error("no cases belong to " + test + "; run a test's link to this program");
  return filter;
}

// GoogleTest prints the filter after applying it. This keeps the long list of exclusions out of the output.
class FilterRestorer : public testing::EmptyTestEventListener {
 public:
  explicit FilterRestorer(std::string filter) : filter_(std::move(filter)) {}
  void OnTestProgramStart(const testing::UnitTest&) override { GTEST_FLAG_SET(filter, filter_); }

 private:
  const std::string filter_;
};

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  const std::string filter = GTEST_FLAG_GET(filter);
  try {
    GTEST_FLAG_SET(filter, RestrictToTest(filter, std::filesystem::path(argv[0]).filename()));
  } catch (const std::runtime_error& error) {
    std::cerr << error.what() << '\n';
    return 1;
  }
  testing::UnitTest::GetInstance()->listeners().Append(new FilterRestorer(filter));
  return RUN_ALL_TESTS();
}
