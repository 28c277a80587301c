#include "worker/examples/report/report_model.h"

#include <algorithm>
#include <utility>

#include "common/units.h"
#include "fmt/format.h"

namespace penstock::report {
namespace {

bool IsContinuation(char c) { return (static_cast<unsigned char>(c) & 0xC0) == 0x80; }

void CutTo(std::string* text, size_t size_bytes_max) {
  if (text->size() <= size_bytes_max) return;
  text->resize(CutUtf8(*text, size_bytes_max).size());
  *text += "…";
}

}  // namespace

std::string_view CutUtf8(std::string_view text, size_t size_bytes_max) {
  if (text.size() <= size_bytes_max) return text;
  size_t end = size_bytes_max;
  while (end > 0 && IsContinuation(text[end])) --end;
  return text.substr(0, end);
}

void BoundedText::Append(std::string_view text) {
  if (tail_.empty()) {
    const std::string_view fits = CutUtf8(text, half_ - std::min(half_, head_.size()));
    head_ += fits;
    text.remove_prefix(fits.size());
  }
  tail_ += text;
  if (tail_.size() > 2 * half_) {  // Trimmed seldom, so that appending stays linear.
    dropped_ += tail_.size() - half_;
    tail_.erase(0, tail_.size() - half_);
  }
}

void BoundedText::Clear() {
  head_.clear();
  tail_.clear();
  dropped_ = 0;
}

std::string BoundedText::ToString() const {
  if (dropped_ == 0 && tail_.size() <= half_) return head_ + tail_;
  std::string_view end = std::string_view(tail_).substr(tail_.size() - half_);
  while (!end.empty() && IsContinuation(end.front())) end.remove_prefix(1);
  return fmt::format("{}\n… {} bytes omitted …\n{}", head_, FormatCount(dropped_ + tail_.size() - end.size()), end);
}

double Totals::pass_rate() const {
  const uint64_t ran = passed + broken();
  return ran == 0 ? -1 : static_cast<double>(passed) / static_cast<double>(ran);
}

void Totals::Add(CaseOutcome outcome, absl::Duration case_time) {
  ++tests;
  passed += outcome == CaseOutcome::kPassed;
  failures += outcome == CaseOutcome::kFailed;
  errors += outcome == CaseOutcome::kError;
  skipped += outcome == CaseOutcome::kSkipped;
  time += case_time;
}

void Totals::Add(const Totals& other) {
  tests += other.tests;
  passed += other.passed;
  failures += other.failures;
  errors += other.errors;
  skipped += other.skipped;
  time += other.time;
}

void DurationHistogram::Add(absl::Duration time) {
  ++counts[std::count_if(std::begin(kBounds), std::end(kBounds), [&](const auto& end) { return end.second <= time; })];
}

void ReportBuilder::CutNames(TestCase* test) const {
  for (std::string* name : {&test->suite, &test->class_name, &test->name, &test->location, &test->error_type}) {
    CutTo(name, limits_.name_bytes);
  }
}

void ReportBuilder::Add(TestCase test) {
  CutNames(&test);
  report_.totals.Add(test.outcome, test.time);
  TotalsOf(test.suite).Add(test.outcome, test.time);
  report_.flaky += test.flaky;
  report_.expected_failures += test.expected_failure;
  const bool skipped = test.outcome == CaseOutcome::kSkipped;
  if (!skipped) {
    report_.durations.Add(test.time);
    AddToSlowest(test);
  }
  if (test.outcome == CaseOutcome::kPassed) return;
  std::vector<TestCase>& kept = skipped ? report_.skipped : report_.failures;
  if (kept.size() < (skipped ? limits_.skipped : limits_.failures)) kept.push_back(std::move(test));
}

void ReportBuilder::AddToFailure(TestCase test) {
  CutNames(&test);
  report_.totals.time += test.time;
  TotalsOf(test.suite).time += test.time;
  const auto failed = std::find_if(report_.failures.rbegin(), report_.failures.rend(), [&](const TestCase& other) {
    return other.name == test.name && other.class_name == test.class_name && other.suite == test.suite;
  });
  if (failed == report_.failures.rend()) return;  // It was one too many to be kept.
  const auto append = [](const std::string& more, size_t size_bytes_max, std::string* text) {
    BoundedText both(size_bytes_max);
    both.Append(*text);
    if (!text->empty() && !more.empty()) both.Append("\n\n");
    both.Append(more);
    *text = both.ToString();
  };
  append(test.message, limits_.message_bytes, &failed->message);
  append(test.detail, limits_.detail_bytes, &failed->detail);
}

void ReportBuilder::AddUnlisted(std::string suite, const Totals& totals) {
  CutTo(&suite, limits_.name_bytes);
  report_.totals.Add(totals);
  report_.unlisted.Add(totals);
  TotalsOf(suite).Add(totals);
}

void ReportBuilder::AddTime(std::string suite, absl::Duration time) {
  CutTo(&suite, limits_.name_bytes);
  report_.totals.time += time;
  // A suite that only holds others has no line of its own.
  if (const auto known = suite_index_.find(suite); known != suite_index_.end()) {
    report_.suites[known->second].totals.time += time;
  }
}

void ReportBuilder::Warn(std::string sentence, bool may_hide_failures) {
  report_.may_hide_failures = report_.may_hide_failures || may_hide_failures;
  if (report_.warnings.size() < limits_.warnings) {
    report_.warnings.push_back(std::move(sentence));
  } else {
    ++report_.warnings_left_out;
  }
}

Totals& ReportBuilder::TotalsOf(const std::string& suite) {
  const auto known = suite_index_.find(suite);
  if (known != suite_index_.end()) return report_.suites[known->second].totals;
  if (report_.suites.size() < limits_.suites) {
    suite_index_.emplace(suite, report_.suites.size());
    report_.suites.push_back({suite, {}});
    return report_.suites.back().totals;
  }
  // Cases of one suite follow each other, so counting changes of name counts the suites, without keeping the names.
  if (report_.suites_left_out == 0 || suite != last_left_out_) {
    ++report_.suites_left_out;
    last_left_out_ = suite;
  }
  return report_.left_out_totals;
}

void ReportBuilder::AddToSlowest(const TestCase& test) {
  std::vector<TestCase>& slowest = report_.slowest;
  if (test.time <= absl::ZeroDuration()) return;
  const auto place = std::upper_bound(slowest.begin(), slowest.end(), test,
                                      [](const TestCase& a, const TestCase& b) { return a.time > b.time; });
  if (place == slowest.end() && slowest.size() == limits_.slowest) return;
  slowest.insert(place, test);
  if (slowest.size() > limits_.slowest) slowest.pop_back();
}

}  // namespace penstock::report
