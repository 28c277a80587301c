#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_MODEL_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_MODEL_H_

// What a test report says, and the builder that gathers it from test cases one at a time. Its size does not grow with
// the tests that passed: only totals, the slowest tests, a bounded number of failed and skipped tests with bounded
// texts, and a bounded number of suites are kept.

#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/time/time.h"

namespace penstock::report {

enum class CaseOutcome { kPassed, kSkipped, kFailed, kError };  // from good to bad

// A text of which only the beginning and the end are kept when it is long. Cuts stand between UTF-8 characters.
class BoundedText {
 public:
  explicit BoundedText(size_t size_bytes_max) : half_(size_bytes_max / 2) {}

  void Append(std::string_view text);
  void Clear();
  bool empty() const { return head_.empty(); }
  // The text, with a line that says how many bytes are missing in the middle.
  std::string ToString() const;

 private:
  size_t half_;
  std::string head_;
  std::string tail_;  // at most 2 * half_, of which the last half_ bytes count
  uint64_t dropped_ = 0;
};

// One test case. Texts are UTF-8.
struct TestCase {
  std::string suite;       // the suites it stands in, from the outermost
  std::string class_name;  // empty, or what the dialect calls its class
  std::string name;
  std::string location;  // "file:line", "file", or empty
  CaseOutcome outcome = CaseOutcome::kPassed;
  absl::Duration time = absl::ZeroDuration();
  bool flaky = false;             // passed, but only when it was run again
  bool expected_failure = false;  // counts as skipped: it failed, as its tool expected
  // Of cases that did not pass:
  std::string error_type;  // for instance an exception's class; may be empty
  std::string message;     // one or few lines
  std::string detail;      // a stack, or the output of the test

  bool broken() const { return outcome >= CaseOutcome::kFailed; }
};

struct Totals {
  uint64_t tests = 0;
  uint64_t passed = 0;
  uint64_t failures = 0;
  uint64_t errors = 0;
  uint64_t skipped = 0;
  absl::Duration time = absl::ZeroDuration();  // of the test cases, added up

  uint64_t broken() const { return failures + errors; }
  // Of the tests that ran, the part that passed: 0 to 1, or -1 when none ran.
  double pass_rate() const;
  void Add(CaseOutcome outcome, absl::Duration case_time);
  void Add(const Totals& other);
};

struct Suite {
  std::string name;
  Totals totals;
};

// How many cases took how long. Skipped cases are not counted.
struct DurationHistogram {
  // Where each bucket ends and the next begins; the last has no end.
  static constexpr std::pair<std::string_view, absl::Duration> kBounds[] = {
      {"1 ms", absl::Milliseconds(1)}, {"10 ms", absl::Milliseconds(10)}, {"0.1 s", absl::Milliseconds(100)},
      {"1 s", absl::Seconds(1)},       {"10 s", absl::Seconds(10)},       {"1 min", absl::Minutes(1)},
      {"10 min", absl::Minutes(10)}};
  std::array<uint64_t, std::size(kBounds) + 1> counts = {};

  void Add(absl::Duration time);
};

// Another report, to which the page links.
struct ReportLink {
  std::string title;
  std::string page;  // a file in the same folder
};

struct Report {
  std::string title;
  std::string suite_filter;  // the only suite it is about, or empty
  absl::Time generated_at;
  uint64_t documents = 0;
  std::vector<ReportLink> links;

  Totals totals;
  std::vector<Suite> suites;  // in the order of their first case
  uint64_t suites_left_out = 0;
  Totals left_out_totals;          // of the suites that were left out
  std::vector<TestCase> slowest;   // slowest first; of equal ones the earlier first
  std::vector<TestCase> failures;  // failed and error, in order
  std::vector<TestCase> skipped;   // in order
  DurationHistogram durations;

  Totals unlisted;                 // of the totals: counted by documents that do not list the tests
  uint64_t flaky = 0;              // of those that passed
  uint64_t expected_failures = 0;  // of those that were skipped
  // Sentences on what the documents do not tell, or tell in a way that may be misread.
  std::vector<std::string> warnings;
  uint64_t warnings_left_out = 0;
  bool may_hide_failures = false;  // One of the warnings is of a run that may have failed.
};

// How much of its input a report keeps.
struct ReportLimits {
  size_t slowest = 15;
  size_t failures = 500;
  size_t skipped = 200;
  size_t suites = 1'000;
  size_t warnings = 20;
  size_t name_bytes = 512;
  size_t message_bytes = 2 << 10;
  size_t detail_bytes = 8 << 10;
};

// Not thread-safe.
class ReportBuilder {
 public:
  explicit ReportBuilder(const ReportLimits& limits) : limits_(limits) {}

  const ReportLimits& limits() const { return limits_; }
  const Totals& totals() const { return report_.totals; }

  void Add(TestCase test);
  // What else went wrong with a test that was added as failed: it stays one test.
  void AddToFailure(TestCase test);
  // Tests that a document counts for a suite, but does not list.
  void AddUnlisted(std::string suite, const Totals& totals);
  // Time that a document tells of a suite, but of none of its tests.
  void AddTime(std::string suite, absl::Duration time);
  // `may_hide_failures`: the run may have failed although no test did.
  void Warn(std::string sentence, bool may_hide_failures);
  // The report without its title, filter and times. Once, at the end.
  Report Build() { return std::move(report_); }

 private:
  void CutNames(TestCase* test) const;
  // The totals that the suite counts for.
  Totals& TotalsOf(const std::string& suite);
  void AddToSlowest(const TestCase& test);

  const ReportLimits limits_;
  Report report_;
  std::unordered_map<std::string, size_t> suite_index_;  // of report_.suites
  std::string last_left_out_;                            // the suite that was counted as left out last
};

// The longest beginning of `text` of at most `size_bytes_max` bytes that does not end within a UTF-8 character.
std::string_view CutUtf8(std::string_view text, size_t size_bytes_max);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_MODEL_H_
