#include "worker/examples/report/junit_suites.h"

#include <algorithm>
#include <utility>

#include "common/units.h"
#include "common/written_values.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/examples/report/html_text.h"

namespace penstock::report {
namespace {

constexpr std::string_view kUnnamed = "(empty)";  // CTest, when the build has no name
constexpr std::string_view kPytest = "pytest";
constexpr size_t kNamesInWarning = 3;

// "12", "1,234", "1.234"; 0 for anything else. More than 32 bits of tests are none.
uint64_t CountOf(std::string_view text) {
  std::string count(text);
  std::replace(count.begin(), count.end(), '.', ',');
  const uint64_t tests = ParseCount(count).value_or(0);
  return tests <= UINT32_MAX ? tests : 0;
}

Totals Declared(const Attributes& attributes) {
  Totals declared;
  declared.failures = CountOf(attributes["failures"]);
  declared.errors = CountOf(attributes["errors"]);
  for (const std::string_view name : {"skipped", "skips", "ignored"}) {
    declared.skipped = std::max(declared.skipped, CountOf(attributes[name]));
  }
  // Some count in "tests" only those that passed or ran.
  const uint64_t others = declared.broken() + declared.skipped;
  declared.tests = std::max(CountOf(attributes["tests"]), others);
  declared.passed = declared.tests - others;
  return declared;
}

std::string CountFailures(const Totals& totals) {
  if (totals.errors == 0) return ShowCount(totals.failures, "failure", "failures");
  if (totals.failures == 0) return ShowCount(totals.errors, "error", "errors");
  return fmt::format("{} and {}", ShowCount(totals.failures, "failure", "failures"),
                     ShowCount(totals.errors, "error", "errors"));
}

}  // namespace

JunitSuites::JunitSuites(std::string_view document, std::string_view filter, ReportBuilder* builder)
    : document_(document), filter_(filter), builder_(builder) {}

void JunitSuites::Enter(Element element, const Attributes& attributes) {
  Suite suite;
  if (element == Element::kSuite && attributes["name"] != kUnnamed) {
    suite.name = CutUtf8(attributes["name"], builder_->limits().name_bytes);
  }
  suite.time = CutUtf8(attributes["time"], 40);
  suite.declared = Declared(attributes);
  open_.push_back(std::move(suite));
}

std::string JunitSuites::NameFor(std::string_view class_name) const {
  std::string path;
  size_t named = 0;
  for (const Suite& suite : open_) {
    if (suite.name.empty()) continue;
    if (!path.empty()) path += " / ";
    path += suite.name;
    ++named;
  }
  // pytest has one suite for all; its modules say more.
  if (named == 1 && path == kPytest && !class_name.empty()) return std::string(class_name);
  return !path.empty() ? path : document_.substr(document_.rfind('/') + 1);
}

bool JunitSuites::Wanted(const std::string& name) const {
  return filter_.empty() || name == filter_ ||
         std::any_of(open_.begin(), open_.end(), [&](const Suite& suite) { return suite.name == filter_; });
}

void JunitSuites::Count(const TestCase& test, bool has_time, bool skipped_with_suite) {
  Suite& suite = open_.back();
  ++suite.listed;
  suite.broken += test.broken();
  suite.excused += test.flaky || test.expected_failure;
  suite.skipped_with_suite += skipped_with_suite;
  suite.disabled += test.name.starts_with("DISABLED_");
  suite.has_time |= has_time;
}

std::string_view JunitSuites::UncountedTime() const {
  return open_.back().has_time ? std::string_view() : open_.back().time;
}

void JunitSuites::Leave(absl::Duration uncounted_time) {
  Suite& suite = open_.back();
  const std::string name = NameFor("");
  if (Wanted(name)) {
    Compare(suite, name);
    if (suite.listed == 0 && suite.declared.tests > 0) builder_->AddUnlisted(name, suite.declared);
    builder_->AddTime(name, uncounted_time);
  }
  // What is told of a suite is not told again of those around it.
  if (suite.listed == 0) suite.listed = suite.declared.tests;
  if (suite.broken == 0) suite.broken = suite.declared.broken();
  const Suite left = std::move(suite);
  open_.pop_back();
  if (open_.empty()) return;
  open_.back().listed += left.listed;
  open_.back().broken += left.broken;
  open_.back().excused += left.excused;
  open_.back().has_time |= left.has_time || uncounted_time > absl::ZeroDuration();
}

void JunitSuites::Compare(const Suite& suite, const std::string& name) {
  const Totals& declared = suite.declared;
  if (suite.listed == 0 && declared.tests > 0) {
    std::string counts = ShowCount(declared.tests, "test", "tests");
    if (declared.broken() > 0) counts += " and " + CountFailures(declared);
    builder_->Warn(fmt::format("{}: suite {} declares {}, but lists none of them. They are counted as declared.",
                               document_, name, counts),
                   declared.broken() > 0);
  } else if (declared.broken() > 0 && suite.broken == 0 && suite.excused == 0) {
    builder_->Warn(fmt::format("{}: suite {} declares {}, but none of the tests that it lists failed.", document_, name,
                               CountFailures(declared)),
                   true);
  } else if (suite.skipped_with_suite > 0 && suite.skipped_with_suite + suite.disabled == suite.listed) {
    ++not_set_up_count_;
    if (not_set_up_.size() < kNamesInWarning) not_set_up_.push_back(name);
  }
}

void JunitSuites::Finish() {
  if (not_set_up_count_ == 0) return;
  std::string names = fmt::format("{}", fmt::join(not_set_up_, ", "));
  if (const uint64_t others = not_set_up_count_ - not_set_up_.size(); others > 0) {
    names += fmt::format(" and {} more", FormatCount(others));
  }
  builder_->Warn(fmt::format("{}: all tests of {} {} were skipped without a reason, as GoogleTest does when setup "
                             "fails. Check the test output.",
                             document_, not_set_up_count_ == 1 ? "suite" : "suites", names),
                 true);
}

}  // namespace penstock::report
