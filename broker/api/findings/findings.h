#ifndef PENSTOCK_BROKER_API_FINDINGS_FINDINGS_H_
#define PENSTOCK_BROKER_API_FINDINGS_FINDINGS_H_

// The broker's verdict on its health. Findings are derived from the current state for each request, and never stored.
// docs/reference/findings.md lists the codes.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/api/access/gate.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/finding.pb.h"

namespace penstock::broker::findings {

// The limit of a status and of the metric.
inline constexpr size_t kFindingsShown = 200;

struct Subject {
  v1::Finding::Kind kind = v1::Finding::KIND_BROKER;
  std::string_view name = {};
  std::string_view type = {};
};

// Collects the findings for one caller. A rule must check that the caller may see a finding before it adds it.
class Findings {
 public:
  // `pass` must outlive this. Null: the caller may see everything.
  explicit Findings(const Pass* pass) : pass_(pass) {}

  const Pass* pass() const { return pass_; }
  // `queue` may be a pattern, or kAllQueues.
  bool MayRead(std::string_view queue) const { return Allows(pass_, Right::kRead, queue); }
  // Whether the caller may read the whole audit log, and so may know other principals.
  bool MayAudit() const { return Allows(pass_, Right::kOperate, kAllQueues); }

  // `cause` is a clause in lowercase that does not repeat the subject. `command` is what to run next.
  void Problem(std::string_view code, const Subject& subject, std::string cause, std::string command) {
    Add(v1::Finding::SEVERITY_PROBLEM, code, subject, std::move(cause), std::move(command));
  }
  void Notice(std::string_view code, const Subject& subject, std::string cause, std::string command) {
    Add(v1::Finding::SEVERITY_NOTICE, code, subject, std::move(cause), std::move(command));
  }
  void Add(v1::Finding::Severity severity, std::string_view code, const Subject& subject, std::string cause,
           std::string command);

  size_t problem_count() const { return problem_count_; }
  // Problems first, and otherwise in the order in which they were added.
  std::vector<v1::Finding> Take();

 private:
  const Pass* pass_;
  std::vector<v1::Finding> findings_;
  size_t problem_count_ = 0;
};

// "TYPE: MESSAGE", on one line and cut to a readable length.
std::string ErrorSummary(std::string_view type, std::string_view message);

// "1 task" or "2 tasks".
std::string CountOf(uint64_t count, std::string_view noun);

// Sets the status's findings, and BrokerStatus.problems and notices. Drops those beyond the limit of a response.
void ShowFindings(std::vector<v1::Finding> findings, v1::GetStatusResponse* status);

}  // namespace penstock::broker::findings

#endif  // PENSTOCK_BROKER_API_FINDINGS_FINDINGS_H_
