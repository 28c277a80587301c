#include "worker/examples/report/junit_case.h"

#include <utility>

namespace penstock::report {
namespace {

CaseOutcome OutcomeOf(Element problem) {
  return problem == Element::kError     ? CaseOutcome::kError
         : problem == Element::kFailure ? CaseOutcome::kFailed
                                        : CaseOutcome::kSkipped;
}

// What @status or @result says of a case without a problem.
CaseOutcome OutcomeOfStatus(std::string_view status) {
  for (const std::string_view word : {"fail", "failed", "failure", "xpass"}) {
    if (status == word) return CaseOutcome::kFailed;
  }
  if (status == "error") return CaseOutcome::kError;
  for (const std::string_view word : {"notrun", "disabled", "skipped", "skip", "ignored", "pending", "xfail"}) {
    if (status == word) return CaseOutcome::kSkipped;
  }
  return CaseOutcome::kPassed;
}

}  // namespace

JunitCase::JunitCase(const ReportLimits& limits, std::string suite) : limits_(limits) {
  case_.suite = std::move(suite);
  case_.name = "(suite)";
}

JunitCase::JunitCase(const ReportLimits& limits, std::string suite, const Attributes& attributes, absl::Duration time)
    : JunitCase(limits, std::move(suite)) {
  // One more than what is kept, so that a cut is seen.
  case_.class_name = CutUtf8(attributes["classname"], limits_.name_bytes + 1);
  case_.name = CutUtf8(attributes["name"], limits_.name_bytes + 1);
  if (case_.name.empty()) case_.name = "(unnamed)";
  case_.time = time;
  case_.location = CutUtf8(attributes["file"], limits_.name_bytes);
  if (const std::string_view line = attributes["line"]; !case_.location.empty() && !line.empty()) {
    case_.location += ':';
    case_.location += CutUtf8(line, 20);
  }
  // GoogleTest says "run" of what it skipped, and then how it ended.
  const std::string_view result = attributes["result"];
  status_ = CutUtf8(OutcomeOfStatus(result) != CaseOutcome::kPassed ? result : attributes["status"], 20);
}

void JunitCase::BeginElement(Element element, const Attributes& attributes) {
  text_.Clear();
  if (element == Element::kOutput || element == Element::kErrorOutput) return;
  if (element == Element::kFlaky) {
    case_.flaky = true;
    return;
  }
  problem_type_ = attributes["type"];
  problem_message_ = attributes["message"];
  const CaseOutcome outcome = OutcomeOf(element);
  if (outcome > case_.outcome) {
    case_.outcome = outcome;
    case_.error_type = CutUtf8(problem_type_, limits_.name_bytes + 1);
  }
}

void JunitCase::EndElement(Element element) {
  const std::string whole = text_.ToString();
  const std::string_view text = Trim(whole);
  if (element == Element::kOutput || element == Element::kErrorOutput) {
    if (element == Element::kErrorOutput && text.starts_with("Failures detected in:")) boost_says_failed_ = true;
    if (!output_.empty()) output_.Append("\n");
    output_.Append(text);
    return;
  }
  if (element == Element::kFlaky) return;
  if (element == Element::kSkipped) {
    skip_message_ = CutUtf8(problem_message_, limits_.message_bytes);
    // node, and what makes JUnit XML of TAP; Catch2.
    may_fail_ |= problem_type_ == "todo" || skip_message_.find("tagged with !mayfail") != std::string::npos;
    // pytest, unittest-xml-reporting.
    failed_as_expected_ |= problem_type_ == "pytest.xfail" || problem_type_ == "XFAIL";
  } else if (problem_message_ != "failure" || !text.starts_with("ASSERTION FAILURE:")) {
    only_boost_assertions_ = false;
  }
  if (!text.empty()) {
    if (!detail_.empty()) detail_.Append("\n\n");
    detail_.Append(text);
  }
  // The first message is the case's; a later one is added unless its text says it anyway.
  if (!problem_message_.empty() && (message_.empty() || !text.starts_with(problem_message_))) {
    if (!message_.empty()) message_.Append("\n");
    message_.Append(problem_message_);
  }
}

TestCase JunitCase::Finish() {
  case_.message = message_.ToString();
  case_.detail = detail_.ToString();
  switch (case_.outcome) {
    case CaseOutcome::kPassed:
      case_.outcome = OutcomeOfStatus(status_);
      case_.expected_failure = status_ == "xfail";
      break;
    case CaseOutcome::kSkipped:
      // CTest could not start it; of what it skipped as it was told it says so in words of its own.
      if (status_ == "notrun" && !skip_message_.empty() && !skip_message_.starts_with("SKIP_")) {
        case_.outcome = CaseOutcome::kError;
        case_.error_type = "not run";
      }
      case_.expected_failure = failed_as_expected_;
      skipped_with_suite_ = !case_.location.empty() && skip_message_ == case_.location;
      break;
    case CaseOutcome::kFailed:
    case CaseOutcome::kError:
      if (may_fail_ || (only_boost_assertions_ && !boost_says_failed_)) {
        case_.outcome = CaseOutcome::kSkipped;
        case_.expected_failure = true;
      }
      break;
  }
  if (case_.outcome != CaseOutcome::kPassed) case_.flaky = false;
  if (case_.outcome == CaseOutcome::kSkipped) {
    if (case_.message.empty()) case_.message = std::move(case_.detail);
    if (case_.message.empty() && status_ == "disabled") case_.message = "disabled";
    if (case_.message.empty() && status_ == "notrun") case_.message = "not run";
    case_.detail.clear();
  } else if (case_.outcome != CaseOutcome::kPassed && case_.detail.empty()) {
    // Output is what there is when the failure says nothing, as CTest's.
    case_.detail = output_.ToString();
  }
  return std::move(case_);
}

}  // namespace penstock::report
