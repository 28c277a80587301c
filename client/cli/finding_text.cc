#include "client/cli/finding_text.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "fmt/format.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/finding.pb.h"

namespace penstock::cli {
namespace {

bool IsProblem(const v1::Finding& finding) { return finding.severity() == v1::Finding::SEVERITY_PROBLEM; }

Style FindingStyle(const v1::Finding& finding) { return IsProblem(finding) ? Style::kRed : Style::kYellow; }

// "queue mail, type mail.send", or "broker".
std::string FindingSubject(const v1::Finding& finding) {
  std::string subject = Word(v1::Finding::Kind_Name(finding.kind()), "KIND_");
  if (!finding.subject().empty()) subject += " " + finding.subject();
  if (!finding.type().empty()) subject += ", type " + finding.type();
  return subject;
}

}  // namespace

std::string RenderFinding(const v1::Finding& finding, int columns, bool color) {
  const std::string line = fmt::format("  {} {}: {} [{}]", IsProblem(finding) ? "!" : "note:", FindingSubject(finding),
                                       finding.cause(), finding.code());
  std::string text = Paint(Wrap(Printable(line), columns, 4), FindingStyle(finding), color) + "\n";
  if (!finding.command().empty()) text += "      " + Printable(finding.command()) + "\n";
  return text;
}

void AddFindingFacts(const v1::Queue& queue, bool color, Facts* facts) {
  for (const v1::Finding& finding : queue.findings()) {
    const std::string type = finding.type().empty() ? "" : "type " + finding.type() + ": ";
    const std::string line = fmt::format("{}{} [{}]", type, finding.cause(), finding.code());
    facts->Add(IsProblem(finding) ? "problem" : "notice", Paint(Printable(line), FindingStyle(finding), color));
    facts->Add("", Printable(finding.command()));
  }
}

Cell QueueNotes(const v1::Queue& queue) {
  std::vector<std::string> notes;
  const auto add = [&](std::string note) {
    if (std::ranges::find(notes, note) == notes.end()) notes.push_back(std::move(note));
  };
  for (const v1::Finding& finding : queue.findings()) {
    // The states below are more precise, and dead tasks have their own column.
    const std::string& code = finding.code();
    if (code != "paused" && code != "cooldown" && code != "dead-tasks") add(Printable(code));
  }
  if (queue.paused()) add("paused");
  for (const v1::QueuePause& pause : queue.pauses()) {
    const bool whole = pause.part_case() == v1::QueuePause::PART_NOT_SET;
    add(fmt::format("{}{}", whole ? "" : "partly ", pause.cooled() ? "in cooldown" : "paused"));
  }
  if (queue.draining()) add("draining");
  if (queue.settings().durability() == v1::DURABILITY_RELAXED) add("relaxed");
  return {absl::StrJoin(notes, ", "), std::ranges::any_of(queue.findings(), IsProblem) ? Style::kRed : Style::kYellow};
}

}  // namespace penstock::cli
