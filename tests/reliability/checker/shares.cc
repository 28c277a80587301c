#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

// What a group of a queue had waiting, and was given.
struct Group {
  double weight = 1;
  std::vector<std::pair<int64_t, int64_t>> waits;  // from when to when a task surely waited
  struct Run {
    int64_t since = 0;  // given out
    int64_t until = 0;  // reported
    int64_t ran = 0;
  };
  std::vector<Run> runs;

  // Joined, where one begins before the others before it end.
  void JoinWaits() {
    std::sort(waits.begin(), waits.end());
    std::vector<std::pair<int64_t, int64_t>> joined;
    for (const auto& [from, until] : waits) {
      if (joined.empty() || from > joined.back().second) {
        joined.emplace_back(from, until);
      } else {
        joined.back().second = std::max(joined.back().second, until);
      }
    }
    waits = std::move(joined);
  }
  // Worker time by weight, of what was given out in between.
  double Used(int64_t from, int64_t until) const {
    int64_t sum = 0;
    for (const Run& run : runs) sum += run.since >= from && run.since < until ? run.ran : 0;
    return static_cast<double>(sum) / weight;
  }
  // How many had been given out and not reported, at most.
  int64_t MostAtOnce() const {
    std::vector<std::pair<int64_t, int>> steps;
    for (const Run& run : runs) {
      steps.emplace_back(run.since, 1);
      steps.emplace_back(run.until, -1);
    }
    std::sort(steps.begin(), steps.end());
    int64_t now = 0, most = 0;
    for (const auto& [t, step] : steps) most = std::max(most, now += step);
    return most;
  }
};

// A queue in which nothing but the weights of groups decides: plain tasks of one priority, and workers that take the
// same.
class Judge {
 public:
  // `over`: from then on other workers come.
  Judge(Index* index, const Queue& queue, int64_t over) : in_(*index), queue_(queue), over_(over) {}

  void Run() {
    if (!IsPlain() || !ReadWeights()) return;
    Collect();
    for (auto one = groups_.begin(); one != groups_.end(); ++one) {
      for (auto other = std::next(one); other != groups_.end(); ++other) Compare(*one, *other);
    }
  }

 private:
  bool IsPlain() const {
    const int64_t priority = queue_.enqueues.empty() ? 0 : queue_.enqueues.front()->asked->priority;
    return std::all_of(queue_.enqueues.begin(), queue_.enqueues.end(), [&](const Enqueue* enqueue) {
      const Event& asked = *enqueue->asked;
      return asked.priority == priority && asked.key.empty() && asked.labels.empty();
    });
  }

  // Those that it was created with, if nobody asked for anything else.
  bool ReadWeights() {
    for (const Ask* ask : queue_.asks) {
      if (ask->asked->t >= over_) continue;
      if (created_ != nullptr || !ask->ok() || ask->asked->kind != "create") return false;
      created_ = ask;
    }
    if (created_ == nullptr) return false;
    for (const std::string& entry : Split(created_->asked->weights)) {
      const size_t equals = entry.find('=');
      groups_[entry.substr(0, equals)].weight = std::strtod(entry.c_str() + equals + 1, nullptr);
    }
    return !groups_.empty();
  }

  void Collect() {
    for (const auto& [id, task] : in_.tasks) {
      if (task.enqueue == nullptr || &in_.queues[task.enqueue->asked->q] != &queue_ || task.leases.empty()) continue;
      const Event& asked = *task.enqueue->asked;
      Group& group = groups_[asked.group];
      const int64_t first = std::min(task.leases.front().deliver->since, over_);
      if (task.enqueue->fresh() && asked.delay <= 0 && asked.run_time <= 0 && !task.changed() &&
          task.enqueue->answer->t < first) {
        group.waits.emplace_back(std::max(task.enqueue->answer->t, created_->told->t), first);
      }
      for (const Lease& lease : task.leases) {
        if (lease.outcome == nullptr || lease.deliver->since >= over_) continue;
        group.runs.push_back({lease.deliver->since, lease.outcome->t, lease.outcome->ran});
        longest_ = std::max(longest_, lease.outcome->ran);
      }
    }
    for (auto& [name, group] : groups_) group.JoinWaits();
  }

  // Of two groups, each has used no more than the other but for what was under way, whose length the broker learns when
  // it is over: at the beginning and at the end.
  void Compare(const std::pair<const std::string, Group>& one, const std::pair<const std::string, Group>& other) {
    double allowed = 0;
    for (const Group* group : {&one.second, &other.second}) {
      allowed += 2 * static_cast<double>((group->MostAtOnce() + 1) * longest_) / group->weight;
    }
    for (const auto& [from, until] : one.second.waits) {
      for (const auto& [other_from, other_until] : other.second.waits) {
        const int64_t begin = std::max(from, other_from), end = std::min(until, other_until);
        if (begin >= end) continue;
        const double used = one.second.Used(begin, end), other_used = other.second.Used(begin, end);
        in_.verdict().judged_shares += used + other_used > allowed;
        if (std::abs(used - other_used) <= allowed) continue;
        in_.Report("share",
                   "groups " + one.first + " and " + other.first + " used " + std::to_string(used / 1e6) + " and " +
                       std::to_string(other_used / 1e6) + " s by weight from " + std::to_string(begin) + " to " +
                       std::to_string(end) + ", while both had tasks waiting",
                   {created_->asked});
      }
    }
  }

  Index& in_;
  const Queue& queue_;
  const int64_t over_;
  const Ask* created_ = nullptr;
  std::map<std::string, Group> groups_;
  int64_t longest_ = 0;
};

}  // namespace

void CheckShares(Index* index) {
  const int64_t over = index->quiet == nullptr ? kNever : index->quiet->t;
  if (index->first_cut < over || !index->throttles.empty() || index->workers.empty()) return;
  const std::string& kind = index->workers.begin()->second->kind;
  for (const auto& [name, worker] : index->workers) {
    if (worker->t < over && (worker->kind != kind || kind.empty() || !worker->labels.empty())) return;
  }
  for (auto& [name, queue] : index->queues) Judge(index, queue, over).Run();
}

}  // namespace penstock::histcheck
