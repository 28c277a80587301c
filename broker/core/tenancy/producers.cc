#include "broker/core/tenancy/producers.h"

#include <algorithm>

namespace penstock::broker::tenancy {
namespace {

using ProducerRun = records::ProducersRecord::Run;

// True also if the range cannot be read.
bool HasKeys(CoreContext& context, Family family, const std::string& begin, const std::string& end) {
  bool found = false;
  const absl::Status status = context.commit.Scan(family, begin, end, [&](auto, auto) {
    found = true;
    return false;
  });
  if (!status.ok()) context.Unreadable(status, "producers");
  return found || !status.ok();
}

std::string OwnerIn(const records::ProducersRecord& record, TaskId task) {
  const auto run = std::find_if(record.runs().rbegin(), record.runs().rend(), [task](const ProducerRun& each) {
    return task.slot() >= each.first_slot() && task.slot() < each.first_slot() + each.count();
  });
  return run == record.runs().rend() ? "" : run->principal();
}

}  // namespace

std::string Producers::OwnerOf(TaskId task) const {
  const BlockId block(task.block());
  if (const auto added = added_.find(block); added != added_.end()) {
    if (std::string owner = OwnerIn(added->second, task); !owner.empty()) return owner;
  }
  const auto stored =
      GetRecord<records::ProducersRecord>(context_.commit, Family::kIndex, context_.keys.Producers(block));
  if (stored.ok()) return OwnerIn(*stored, task);
  if (!absl::IsNotFound(stored.status())) context_.Unreadable(stored.status(), "producers");
  return "";
}

ProducerChanges Producers::FindReplacements(const std::vector<NewTask>& tasks,
                                            const std::vector<EnqueueResult>& results) const {
  ProducerChanges changes;
  if (!context_.options.isolates_queues()) return changes;
  uint64_t first_new = UINT64_MAX;  // a batch may replace its own tasks
  for (size_t i = 0; i < results.size(); ++i) {
    const TaskId task = results[i].task;
    if (!results[i].duplicate) first_new = std::min(first_new, task.value());
    if (!results[i].replaced || task.value() >= first_new) continue;
    changes.push_back({ProducerChange::Kind::kReplace, std::string(tasks[i].queue), task, "", OwnerOf(task)});
  }
  return changes;
}

void Producers::Add(const std::string& principal, const std::vector<EnqueueResult>& results) {
  context_.has_producers = true;
  for (const EnqueueResult& result : results) {
    if (result.duplicate && !result.replaced) continue;
    auto& runs = *added_[BlockId(result.task.block())].mutable_runs();
    ProducerRun* run = runs.empty() ? nullptr : &*runs.rbegin();
    if (run == nullptr || run->first_slot() + run->count() != result.task.slot() || run->principal() != principal) {
      run = runs.Add();
      run->set_principal(principal);
      run->set_first_slot(result.task.slot());
    }
    run->set_count(run->count() + 1);
  }
}

void Producers::Store() {
  for (auto& [block, added] : added_) {
    const std::string key = context_.keys.Producers(block);
    auto stored = GetRecord<records::ProducersRecord>(context_.commit, Family::kIndex, key);
    if (stored.ok()) {
      // Dropping overridden runs keeps a debounced task from growing the record without bound.
      const auto overridden = [&newer = added.runs()](const ProducerRun& run) {
        return std::any_of(newer.begin(), newer.end(), [&](const ProducerRun& other) {
          return other.first_slot() <= run.first_slot() &&
                 other.first_slot() + other.count() >= run.first_slot() + run.count();
        });
      };
      auto& runs = *stored->mutable_runs();
      runs.erase(std::remove_if(runs.begin(), runs.end(), overridden), runs.end());
      stored->MergeFrom(added);
    } else if (!absl::IsNotFound(stored.status())) {
      context_.Unreadable(stored.status(), "producers");
    }
    context_.Put(Family::kIndex, key, stored.ok() ? *stored : added);
  }
  added_.clear();
}

void RestoreProducers(CoreContext& context) {
  context.has_producers = HasKeys(context, Family::kIndex, context.keys.First('P'), context.keys.Past('P'));
}

void RetireProducers(CoreContext& context, const BlockState& block) {
  // A wait that ends with the task reads the record once more, even if nothing of the task is retained.
  const uint32_t bucket = std::max(BucketOf(context.now.wall + kMinute), block.finishes.LastBucket());
  context.forgotten[bucket].push_back(context.keys.Producers(block.id));
}

void ExpireProducers(CoreContext& context, const std::string& key) {
  const uint64_t block = Decoder(std::string_view(key).substr(2)).Big64();
  const auto first_key = [&](uint64_t of) { return context.keys.Attempt(TaskId(context.keys.partition(), of, 0), 0); };
  if (HasKeys(context, Family::kTasks, first_key(block), first_key(block + 1))) {
    context.forgotten[BucketOf(context.now.wall + 24 * kHour)].push_back(key);
  } else {
    context.commit.Delete(Family::kIndex, key);
  }
}

}  // namespace penstock::broker::tenancy
