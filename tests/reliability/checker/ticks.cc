#include <algorithm>
#include <array>
#include <cstdlib>
#include <ctime>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

constexpr int64_t kSecond = 1'000'000;

// A cron expression of numbers, in UTC: which values of each field fit.
class Cron {
 public:
  explicit Cron(const std::string& text) {
    std::istringstream words(text);
    std::vector<std::string> fields;
    for (std::string field; words >> field;) fields.push_back(field);
    if (fields.size() == 5) fields.insert(fields.begin(), "0");
    fields.resize(6);
    static constexpr std::array<std::array<int, 2>, 6> kRanges = {
        {{0, 59}, {0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 7}}};
    for (size_t i = 0; i < fields.size(); ++i) fits_[i] = Parse(fields[i], kRanges[i][0], kRanges[i][1]);
    either_day_ = !fields[3].starts_with('*') && !fields[5].starts_with('*');
  }

  bool Fits(int64_t t) const {
    const auto seconds = static_cast<std::time_t>(t / kSecond);
    std::tm time{};
    if (t % kSecond != 0 || gmtime_r(&seconds, &time) == nullptr) return false;
    auto fits = [&](size_t field, int value) { return (fits_[field] >> value & 1) != 0; };
    const bool day = fits(3, time.tm_mday), week_day = fits(5, time.tm_wday) || (time.tm_wday == 0 && fits(5, 7));
    return fits(0, time.tm_sec) && fits(1, time.tm_min) && fits(2, time.tm_hour) && fits(4, time.tm_mon + 1) &&
           (either_day_ ? day || week_day : day && week_day);
  }

 private:
  // `a`, `a-b` or `*`, with `/step` if wanted, or several with commas, as bits.
  static uint64_t Parse(const std::string& field, int low, int high) {
    uint64_t bits = 0;
    std::istringstream parts(field);
    for (std::string part; std::getline(parts, part, ',');) {
      const size_t slash = part.find('/'), dash = part.find('-');
      int from = low, until = high;
      if (part[0] != '*') {
        from = std::atoi(part.c_str());
        until = dash == std::string::npos ? (slash == std::string::npos ? from : high) : std::atoi(&part[dash + 1]);
      }
      const int step = slash == std::string::npos ? 1 : std::atoi(&part[slash + 1]);
      for (int value = from; value <= until && step > 0; value += step) bits |= uint64_t{1} << value;
    }
    return bits;
  }

  std::array<uint64_t, 6> fits_{};
  bool either_day_ = false;
};

// When a schedule is due, as a create or an update asked for.
class Times {
 public:
  explicit Times(const Ask& ask) : asked_(*ask.asked), cron_(asked_.cron) {
    // An interval counts from its start, or from a moment of which only the next tick is told.
    if (asked_.since != 0) {
      one_ = asked_.since;
    } else if (ask.ok()) {
      one_ = ask.told->tick;
    }
  }

  bool known() const { return !asked_.cron.empty() || one_ != 0; }
  // REQUIRES: known().
  bool Has(int64_t t) const {
    if (t < asked_.since || t > last()) return false;
    return asked_.cron.empty() ? (t - one_) % asked_.period == 0 : cron_.Fits(t);
  }
  // From one of them until before `until`. REQUIRES: known().
  int64_t Count(int64_t tick, int64_t until) const {
    int64_t count = 0;
    const int64_t step = asked_.cron.empty() ? asked_.period : kSecond;
    for (; tick < until && tick <= last(); tick += step) count += Has(tick);
    return count;
  }
  int64_t last() const { return asked_.until == 0 ? kNever : asked_.until; }

 private:
  const Event& asked_;
  const Cron cron_;
  int64_t one_ = 0;
};

struct Made {
  const Task* task = nullptr;
  const Event* first = nullptr;  // its first delivery
  int64_t tick() const { return first->tick; }
};

// A schedule as one create or update made it.
struct Definition {
  explicit Definition(const Ask* definer) : ask(definer), times(*definer) {}
  const Event& asked() const { return *ask->asked; }

  const Ask* ask;
  const Times times;
  std::vector<const Task*> tasks;
  std::vector<Made> made;  // of these at ticks, in their order
};

// All schedules that had one name, one after the other.
class Judge {
 public:
  Judge(Index* index, const std::vector<const Ask*>& asks) : in_(*index), asks_(asks) {
    for (const Ask* ask : asks) {
      if (ask->refused()) continue;
      const std::string& kind = ask->asked->kind;
      if (kind != "schedule_run") continue;
      if (ask->ok()) by_hand_.insert(ask->told->task);
      unsure_runs_ += !ask->ok();
    }
    for (const Ask* ask : asks) {
      if (ask->defines_schedule()) definitions_.emplace(ask->asked, ask);
    }
  }

  void Add(const Task& task) {
    Definition& definition = definitions_.at(task.enqueue->asked);
    const Event& asked = definition.asked();
    const Made made{&task, task.leases.front().deliver};
    if (definition.ask->refused()) Report("a schedule that was refused made a task", {&asked, made.first});
    if (made.first->t < made.tick()) Report("a task was given out before its tick", {&asked, made.first});
    definition.tasks.push_back(&task);
    if (by_hand_.contains(task.id)) return;
    if (!definition.times.known() || definition.times.Has(made.tick())) {
      definition.made.push_back(made);
    } else if (unsure_runs_-- <= 0) {  // else somebody ran it by hand, and did not hear of that
      Report("a task of a tick that its schedule does not have", {&asked, made.first});
    }
  }

  void Run() {
    for (auto& [asked, definition] : definitions_) {
      std::sort(definition.made.begin(), definition.made.end(),
                [](const Made& a, const Made& b) { return a.tick() < b.tick(); });
    }
    Follow();
    CheckOnce();
    for (const auto& [asked, definition] : definitions_) {
      if (in_.Forgetful(in_.queues[asked->q])) continue;
      if (asked->overlap == "skip" || !asked->unique.empty()) CheckAlone(definition);
      if (asked->overlap == "cancel" && definition.times.known()) CheckCancelled(definition);
    }
  }

 private:
  void Report(std::string what, std::initializer_list<const Event*> events) {
    in_.Report("ticks", std::move(what), events);
  }

  // From one answer to the next, until something was asked for whose outcome or order nobody knows.
  void Follow() {
    const Definition* now = nullptr;  // in force
    const Event* look = nullptr;      // how it was when somebody was told last
    int64_t done = INT64_MIN;
    for (const Ask* ask : asks_) {
      if (ask->refused()) continue;
      if (now != nullptr && look->tick == 0) CheckNone(*now, look->t, ask->asked->t);
      if (!ask->ok() || ask->asked->t <= done) return;
      done = ask->told->t;
      const std::string& kind = ask->asked->kind;
      if (now != nullptr && (kind == "schedule_get" || kind == "schedule_run")) CheckPassed(*now, *look, *ask);
      if (ask->defines_schedule() || kind == "schedule_delete") {
        if (now != nullptr) CheckNone(*now, done, kNever);
        now = ask->defines_schedule() ? &definitions_.at(ask->asked) : nullptr;
      }
      look = ask->told;
    }
    if (now != nullptr && look->tick == 0) CheckNone(*now, look->t, kNever);
  }

  // Paused, deleted or changed, it had no tick between two moments.
  void CheckNone(const Definition& definition, int64_t from, int64_t until) {
    for (const Made& made : definition.made) {
      if (made.tick() <= from || made.tick() >= until) continue;
      Report("a schedule that was paused, changed or deleted made a task", {&definition.asked(), made.first});
    }
  }

  // What has become of the ticks between two looks at a schedule that nobody changed meanwhile.
  void CheckPassed(const Definition& definition, const Event& before, const Ask& ask) {
    const Event &asked = definition.asked(), &now = *ask.told;
    const Times& times = definition.times;
    if (!times.known()) return;
    auto report = [&](std::string what) { Report(std::move(what), {&asked, &before, &now}); };
    // 0: paused, or there are no more.
    const bool ends = before.tick != 0 && now.tick == 0;
    if (now.tick != 0 && (before.tick == 0 || !times.Has(now.tick))) return report("the next tick is none");
    if (ends && times.last() == kNever) return report("a schedule has no ticks any more");
    const int64_t end = ends ? kNever : now.tick;
    const int64_t passed = times.Count(before.tick, end);
    const int64_t made = now.made - before.made - (ask.asked->kind == "schedule_run");
    const int64_t skipped = now.skipped - before.skipped, missed = now.missed - before.missed,
                  failed = now.failed - before.failed;
    if (const int64_t counted = made + skipped + missed + failed; counted != passed) {
      return report(std::to_string(passed) + " ticks have passed, and " + std::to_string(counted) + " were counted");
    }
    // A power failure may have taken back that a tick had passed without a task: it came again.
    if (skipped < 0 || missed < 0 || failed < 0) return;
    if (asked.catch_up == "all" && missed > 0) report("a tick was missed by a schedule that makes up for all");
    if (asked.overlap != "skip" && asked.unique.empty() && skipped > 0) {
      report("a tick was skipped by a schedule that skips none");
    }
    if (in_.Forgetful(in_.queues[asked.q])) return;
    const auto given = std::count_if(definition.made.begin(), definition.made.end(),
                                     [&](const Made& one) { return one.tick() >= before.tick && one.tick() < end; });
    if (given > made || (given < made && in_.drained != nullptr && !in_.MayEndUnseen(asked))) {
      report(std::to_string(made) + " ticks made a task, and " + std::to_string(given) + " of these were given out");
    }
  }

  void CheckOnce() {
    std::map<int64_t, const Event*> ticks;
    for (const auto& [asked, definition] : definitions_) {
      if (in_.Forgetful(in_.queues[asked->q])) continue;
      for (const Made& made : definition.made) {
        const auto [other, first] = ticks.emplace(made.tick(), made.first);
        if (!first) Report("a tick made two tasks", {asked, other->second, made.first});
      }
    }
  }

  // Dead, somebody may have made it alive again.
  bool MayLiveAgain(const Task& task) const { return task.shaky || in_.Redriven(task, 0); }

  // No two of its tasks are alive at once.
  void CheckAlone(const Definition& definition) {
    struct Life {
      const Event* begin;
      int64_t end;  // it surely lived until then
    };
    std::vector<Life> lives;
    for (const Task* task : definition.tasks) {
      if (MayLiveAgain(*task)) continue;
      Life life{task->leases.front().deliver, 0};
      for (const Lease& lease : task->leases) {
        if (lease.deliver->t < life.begin->t) life.begin = lease.deliver;
        life.end = std::max({life.end, lease.deliver->since, lease.accepted() ? lease.outcome->t : 0});
      }
      if (life.end > life.begin->t) lives.push_back(life);
    }
    std::sort(lives.begin(), lives.end(), [](const Life& a, const Life& b) { return a.begin->t < b.begin->t; });
    const Life* latest = nullptr;
    for (const Life& life : lives) {
      if (latest != nullptr && life.begin->t < latest->end) {
        Report("two tasks of a schedule that skips were alive at once",
               {&definition.asked(), latest->begin, life.begin});
      }
      if (latest == nullptr || life.end > latest->end) latest = &life;
    }
  }

  // Once there is a newer one, a task is not given out any more.
  void CheckCancelled(const Definition& definition) {
    const Event* newer = nullptr;  // the first that was given out, of those of later ticks
    for (auto made = definition.made.rbegin(); made != definition.made.rend(); ++made) {
      const Event* last = made->task->leases.back().deliver;
      if (newer != nullptr && last->token > newer->token && !MayLiveAgain(*made->task)) {
        Report("a task was given out after the next of its schedule, which cancels the one before",
               {&definition.asked(), newer, last});
      }
      if (newer == nullptr || made->first->token < newer->token) newer = made->first;
    }
  }

  Index& in_;
  const std::vector<const Ask*>& asks_;
  std::map<const Event*, Definition> definitions_;  // by what asked for them
  std::set<uint64_t> by_hand_;                      // tasks
  int64_t unsure_runs_ = 0;                         // without an answer
};

}  // namespace

void CheckTicks(Index* index) {
  if (index->clock_was_wrong) return;                    // ticks come by that clock, and again when it is right
  std::map<std::string, std::vector<const Task*>> made;  // by schedule
  for (const auto& [id, task] : index->tasks) {
    if (task.enqueue == nullptr || task.leases.empty() || !task.enqueue->asked->kind.starts_with("schedule_")) continue;
    made[task.enqueue->asked->name].push_back(&task);
  }
  for (const auto& [name, asks] : index->schedules) {
    Judge judge(index, asks);
    for (const Task* task : made[name]) judge.Add(*task);
    judge.Run();
  }
}

}  // namespace penstock::histcheck
