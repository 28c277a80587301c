#include "broker/api/findings/findings.h"

#include <algorithm>
#include <cctype>

#include "absl/strings/ascii.h"
#include "broker/api/fields.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker::findings {
namespace {

bool IsProblem(const v1::Finding& finding) { return finding.severity() == v1::Finding::SEVERITY_PROBLEM; }

// For example "queue mail, type mail.send: CAUSE".
std::string LineOf(const v1::Finding& finding) {
  if (finding.subject().empty()) return finding.cause();
  const std::string& kind = v1::Finding::Kind_Name(finding.kind());
  return fmt::format("{} {}{}{}: {}", absl::AsciiStrToLower(kind.substr(kind.find('_') + 1)), finding.subject(),
                     finding.type().empty() ? "" : ", type ", finding.type(), finding.cause());
}

}  // namespace

void Findings::Add(v1::Finding::Severity severity, std::string_view code, const Subject& subject, std::string cause,
                   std::string command) {
  v1::Finding& finding = findings_.emplace_back();
  finding.set_code(std::string(code));
  finding.set_severity(severity);
  finding.set_kind(subject.kind);
  finding.set_subject(std::string(subject.name));
  finding.set_type(std::string(subject.type));
  finding.set_cause(std::move(cause));
  finding.set_command(std::move(command));
  CleanUtf8(finding.mutable_subject());
  CleanUtf8(finding.mutable_cause());
  if (IsProblem(finding)) ++problem_count_;
}

std::vector<v1::Finding> Findings::Take() {
  std::ranges::stable_partition(findings_, IsProblem);
  problem_count_ = 0;
  return std::exchange(findings_, {});
}

std::string ErrorSummary(std::string_view type, std::string_view message) {
  constexpr size_t kSummaryBytes = 200;
  std::string text = fmt::format("{}{}{}", type, type.empty() || message.empty() ? "" : ": ", message);
  // A program's error starts with its exit code, and continues with its output.
  std::ranges::replace_if(
      text, [](unsigned char c) { return std::iscntrl(c) != 0; }, ' ');
  absl::RemoveExtraAsciiWhitespace(&text);
  return text.size() <= kSummaryBytes ? text : fmt::format("{}...", CutEnd(text, kSummaryBytes));
}

std::string CountOf(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", FormatCount(count), noun, count == 1 ? "" : "s");
}

void ShowFindings(std::vector<v1::Finding> findings, v1::GetStatusResponse* status) {
  const size_t notices = std::ranges::stable_partition(findings, IsProblem).size();
  status->set_problem_count(static_cast<uint32_t>(findings.size() - notices));
  status->set_notice_count(static_cast<uint32_t>(notices));
  findings.resize(std::min(findings.size(), kFindingsShown));
  v1::BrokerStatus& broker = *status->mutable_broker();
  broker.clear_problems();
  broker.clear_notices();
  for (v1::Finding& finding : findings) {
    (IsProblem(finding) ? broker.mutable_problems() : broker.mutable_notices())->Add(LineOf(finding));
    *status->add_findings() = std::move(finding);
  }
}

}  // namespace penstock::broker::findings
