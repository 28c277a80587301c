#include "broker/core/declarations/declared_schedules.h"

#include <algorithm>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "broker/core/warnings/warnings.h"
#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker::declarations {
namespace {

constexpr char kUndeclaredSchedule[] = "undeclared-schedule";
constexpr Span kCheckInterval = 10 * kSecond;

std::vector<uint32_t> SampleOf(const std::vector<uint32_t>& hashes) {
  constexpr ptrdiff_t kSampleSize = 16;
  return {hashes.begin(), hashes.begin() + std::min(std::ssize(hashes), kSampleSize)};
}

bool ContainsHalfOf(const std::vector<uint32_t>& hashes, const std::vector<uint32_t>& sample) {
  const auto contains = [&](uint32_t hash) { return std::binary_search(hashes.begin(), hashes.end(), hash); };
  return 2 * std::count_if(sample.begin(), sample.end(), contains) >= std::ssize(sample);
}

// `twin` is empty if there is none.
std::string DescribeUndeclared(std::string_view name, std::string_view twin) {
  const std::string effect = twin.empty()
                                 ? "still runs, but the newest workers no longer declare it"
                                 : fmt::format("duplicates the declared schedule {}, so every tick runs twice", twin);
  return fmt::format("schedule {0} {1}; after the deploy, run `penstock schedule delete {0}`", name, effect);
}

using NamesByFingerprint = absl::flat_hash_map<uint64_t, std::string_view>;

std::string_view FindTwin(const NamesByFingerprint& names, uint64_t fingerprint) {
  const auto found = names.find(fingerprint);
  return found == names.end() ? std::string_view() : found->second;
}

}  // namespace

struct DeclaredSchedules::Survey {
  struct Declared {
    absl::flat_hash_set<const ScheduleView*> schedules;
    NamesByFingerprint active;
  };
  Declared by_anyone;
  Declared by_newcomer;
  const Pool* newcomer = nullptr;
  absl::flat_hash_set<uint64_t> ever_declared;  // fingerprints of active schedules
  bool complete = true;                         // false: workers may still reconnect after a restart
};

void DeclaredSchedules::Restore() {
  for (const auto& [name, queue] : context_.state.queues()) {
    if (queue->warnings == nullptr) continue;
    for (const Warning& warning : queue->warnings->raised) {
      if (warning.code == kUndeclaredSchedule) warned_.emplace(name, warning.subject);
    }
  }
}

void DeclaredSchedules::AddWorker(const OpenSessionCommand& hello, SessionWelcome* welcome) {
  if (hello.declared_schedules == nullptr) return;
  Code code{*hello.declared_schedules, hello.queues, {}, {}};
  for (const std::string& queue : hello.queues) code.queue_hashes.push_back(static_cast<uint32_t>(NameHash(queue)));
  for (const HandledType& type : hello.types) code.type_hashes.push_back(static_cast<uint32_t>(NameHash(type.type)));
  for (auto* names : {&code.schedules, &code.queues}) std::sort(names->begin(), names->end());
  for (auto* hashes : {&code.queue_hashes, &code.type_hashes}) std::sort(hashes->begin(), hashes->end());
  if (hello.resume) {
    for (auto& [other, workers] : pools_) workers.erase(welcome->number);
  }
  pools_[std::move(code)].insert(welcome->number);
  schedules_.size() == 0 ? CheckSoon() : Check(welcome);
}

void DeclaredSchedules::CheckSoon() {
  // A check visits every schedule and worker, so large installations check less often.
  const auto hundreds = static_cast<Span>((schedules_.size() + sessions_.all().size()) / 100);
  next_check_ = std::min(next_check_, last_check_ + hundreds * 10 * kMilli);
}

bool DeclaredSchedules::MaySee(const Pool& pool, const ScheduleView& schedule) const {
  const std::vector<std::string>& queues = pool.first.queues;
  return !context_.options.isolates_queues() ||
         std::binary_search(queues.begin(), queues.end(), schedule.definition->task.queue);
}

bool DeclaredSchedules::ReplacesDeclarer(const Pool& pool, const ScheduleView& schedule) const {
  const auto& [code, workers] = pool;
  return *workers.rbegin() > schedule.declarer->session && MaySee(pool, schedule) &&
         ContainsHalfOf(code.queue_hashes, schedule.declarer->queues) &&
         ContainsHalfOf(code.type_hashes, schedule.declarer->types);
}

DeclaredSchedules::Survey DeclaredSchedules::TakeSurvey(SessionNumber newcomer) {
  Survey survey;
  for (const auto& [number, session] : sessions_.all()) survey.complete = survey.complete && !session->awaited;
  absl::flat_hash_map<std::string_view, std::vector<const Pool*>> by_name;
  for (const Pool& pool : pools_) {
    if (pool.second.contains(newcomer)) survey.newcomer = &pool;
    for (const std::string& name : pool.first.schedules) by_name[name].push_back(&pool);
  }
  schedules_.ForEachActive([&](const ScheduleView& schedule, uint64_t fingerprint) {
    const std::string_view name = schedule.name;
    const auto add_to = [&](Survey::Declared& declared) {
      declared.schedules.insert(&schedule);
      declared.active.emplace(fingerprint, name);
    };
    // A name that another team holds is stored as NAME@QUEUE.
    for (const Pool* pool : by_name[name.substr(0, name.find('@'))]) {
      if (!MaySee(*pool, schedule)) continue;
      add_to(survey.by_anyone);
      if (pool == survey.newcomer) add_to(survey.by_newcomer);
      const SessionNumber newest = *pool->second.rbegin();
      if (schedule.declarer != nullptr && schedule.declarer->session >= newest) continue;
      schedules_.SetDeclarer(name, {newest, SampleOf(pool->first.queue_hashes), SampleOf(pool->first.type_hashes)});
    }
    if (schedule.declarer != nullptr) survey.ever_declared.insert(fingerprint);
  });
  return survey;
}

void DeclaredSchedules::WarnNewcomer(const Survey& survey, const ScheduleView& schedule, uint64_t fingerprint,
                                     SessionWelcome* welcome) {
  if (survey.by_newcomer.schedules.contains(&schedule)) return;
  // A twin is reported even while the old workers are running, because this is the new worker's only chance.
  const std::string_view twin = FindTwin(survey.by_newcomer.active, fingerprint);
  const bool dropped = survey.complete && schedule.declarer != nullptr &&
                       !survey.by_anyone.schedules.contains(&schedule) && ReplacesDeclarer(*survey.newcomer, schedule);
  if ((twin.empty() && !dropped) || welcome->warnings.size() >= warnings::kMaxSubjectsPerCode) return;
  const std::string& name = schedule.definition->task.queue;
  const QueueState* queue = context_.state.FindQueue(name);
  if (queue != nullptr && warnings::Ignores(*queue, kUndeclaredSchedule)) return;
  welcome->warnings.push_back(
      {name, {kUndeclaredSchedule, schedule.name, DescribeUndeclared(schedule.name, twin), context_.WallNow()}});
}

void DeclaredSchedules::Check(SessionWelcome* welcome) {
  last_check_ = context_.now.elapsed;
  next_check_ = last_check_ + kCheckInterval;
  for (auto& [code, workers] : pools_) {
    std::erase_if(workers, [this](SessionNumber number) {
      const Session* session = sessions_.Find(number);
      return session == nullptr || !session->connected();
    });
  }
  std::erase_if(pools_, [](const Pool& pool) { return pool.second.empty(); });
  if (pools_.empty() && warned_.empty()) return;

  const Survey survey = TakeSurvey(welcome != nullptr ? welcome->number : SessionNumber());
  auto resolved = std::exchange(warned_, {});
  schedules_.ForEachActive([&](const ScheduleView& schedule, uint64_t fingerprint) {
    if (welcome != nullptr) WarnNewcomer(survey, schedule, fingerprint, welcome);
    if (survey.by_anyone.schedules.contains(&schedule) || !survey.ever_declared.contains(fingerprint)) return;
    const std::string& name = schedule.definition->task.queue;
    warned_.insert(resolved.extract({name, schedule.name}));
    const std::string_view twin = FindTwin(survey.by_anyone.active, fingerprint);
    const auto replaces = [&](const Pool& pool) { return ReplacesDeclarer(pool, schedule); };
    if (twin.empty() &&
        (!survey.complete || schedule.declarer == nullptr || std::none_of(pools_.begin(), pools_.end(), replaces))) {
      return;
    }
    // The queue may not exist before the first tick. If it cannot be created, that tick reports why.
    const bool is_new = warned_.emplace(name, schedule.name).second;
    const QueueState* queue = is_new ? enqueuer_.QueueFor(name).value_or(nullptr) : context_.state.FindQueue(name);
    if (queue == nullptr) return;
    warnings::Raise(context_, *queue, kUndeclaredSchedule, schedule.name,
                    [&] { return DescribeUndeclared(schedule.name, twin); });
  });
  for (const auto& [name, schedule] : resolved) {
    if (const QueueState* queue = context_.state.FindQueue(name)) {
      warnings::Clear(context_, *queue, kUndeclaredSchedule, schedule);
    }
  }
}

}  // namespace penstock::broker::declarations
