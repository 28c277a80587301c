#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

// In the place of log lines that were too many.
constexpr char kMore[] = "...";

// What a worker told of its run, and what others were told of it.
class Judge {
 public:
  Judge(Index* index, const Task& task) : in_(*index), task_(task) {}

  void Run() {
    for (const Event* seen : task_.seen) {
      if (seen->who != "subscriber") CheckResult(*seen);  // who hears of ends alone
    }
    if (task_.end != nullptr) CheckResult(*task_.end);
    CheckProgress();
    if (task_.end == nullptr || task_.end->state == "gone") return;
    CheckErrors();
    CheckLog();
  }

 private:
  void CheckResult(const Event& told) {
    if (told.state != "completed") return;
    const Event* accepted = nullptr;
    bool possible = false, known = false;
    for (const Lease& lease : task_.leases) {
      if (lease.outcome == nullptr || lease.outcome->kind != "completed" || lease.refused()) continue;
      known = true;
      if (lease.accepted()) accepted = lease.outcome;
      possible = possible || lease.outcome->result == told.result;
    }
    if (!known) return;  // rule "nowhere"
    if (accepted == nullptr ? possible : accepted->result == told.result) return;
    in_.Report("result", "not the result of the completion that counts", {accepted, &told});
  }

  void CheckProgress() {
    std::map<std::string, const Event*> reported;  // by text
    std::map<std::string, const Event*> last;      // that each watcher was told, as it was reported
    for (const Event* event : task_.progress) {
      if (event->token != 0) {
        reported[event->text] = event;
        continue;
      }
      auto found = reported.find(event->text);
      if (found == reported.end()) {
        in_.Report("progress", "nobody reported this progress", {event});
        continue;
      }
      const Event* report = found->second;
      for (const Lease& lease : task_.leases) {
        const bool replaced =
            lease.deliver->token > report->token && lease.deliver->since > 0 && lease.deliver->since < report->t;
        if (!replaced) continue;
        in_.Report("progress", "progress counted although a newer lease had been given",
                   {lease.deliver, report, event});
        break;
      }
      const Event*& before = last[event->who];
      if (before != nullptr && before->t > report->t) {
        in_.Report("progress", "progress went back to what had been reported before", {before, report, event});
      }
      before = report;
    }
  }

  // What a worker said of a run.
  struct Said {
    const Event* event;
    const std::string* text;
    bool surely;  // the broker took it
  };

  // What is kept is what was said, in that order, and all that surely arrived.
  void CheckKept(const char* rule, const std::vector<Said>& said, const std::string& kept) {
    auto next = said.begin();
    const auto report_lost = [&](const Said& one) { in_.Report(rule, "not kept", {one.event, task_.end}); };
    for (const std::string& text : Split(kept)) {
      if (text == kMore) return;  // the rest was too much
      const auto found = std::find_if(next, said.end(), [&](const Said& one) { return *one.text == text; });
      if (found == said.end()) return in_.Report(rule, "kept, and not said, or not then: " + text, {task_.end});
      for (; next != found; ++next) {
        if (next->surely) return report_lost(*next);
      }
      ++next;
    }
    for (; next != said.end(); ++next) {
      if (next->surely) return report_lost(*next);
    }
  }

  void CheckErrors() {
    std::vector<Said> said;
    for (const Lease& lease : task_.leases) {
      if (lease.outcome == nullptr || lease.outcome->error.empty()) continue;
      said.push_back({lease.outcome, &lease.outcome->error, lease.accepted()});
    }
    CheckKept("errors", said, task_.end->error);
  }

  void CheckLog() {
    std::vector<Said> said;
    for (const Event* line : task_.logged) {
      const auto lease = std::find_if(task_.leases.begin(), task_.leases.end(),
                                      [&](const Lease& one) { return one.deliver->token == line->token; });
      // On the stream that brought the outcome it came before that.
      const bool surely =
          in_.first_cut == kNever && lease != task_.leases.end() && lease->accepted() && lease->outcome->t > line->t;
      said.push_back({line, &line->text, surely});
    }
    CheckKept("log", said, task_.end->text);
  }

  Index& in_;
  const Task& task_;
};

}  // namespace

void CheckReports(Index* index) {
  for (const auto& [id, task] : index->tasks) {
    if (!task.shaky) Judge(index, task).Run();
  }
}

}  // namespace penstock::histcheck
