#include "broker/core/files/references.h"

#include <algorithm>

#include "broker/core/state/checkpoint.h"

namespace penstock::broker::files {
namespace {

constexpr size_t kDroppedAtOnce = 16;
constexpr size_t kDroppedPerStep = 512;
constexpr size_t kScanCost = 4;  // in dropped references

}  // namespace

absl::Status References::Restore() {
  return ScanEach(context_.commit, Family::kIndex, context_.keys.First('g'), context_.keys.Past('g'),
                  [this](std::string_view key, std::string_view /*value*/) {
                    const ReferenceKey owner = ParseReferenceKey(key);
                    garbage_.try_emplace(std::pair(owner.task, owner.kind));
                    return absl::OkStatus();
                  });
}

std::vector<StoredReference> References::Scan(const std::string& prefix, size_t limit, const std::string& from) {
  std::vector<StoredReference> found;
  const auto add = [&](std::string_view key, std::string_view value) {
    absl::StatusOr<Reference> record = OpenRecord<Reference>(key, value);
    record.ok() ? found.push_back({std::string(key), *std::move(record)})
                : context_.Unreadable(record.status(), "a file of task " + ParseReferenceKey(key).task.ToString());
    return found.size() < limit;
  };
  const absl::Status status = context_.commit.Scan(Family::kIndex, std::max(prefix, from), PastPrefix(prefix), add);
  if (!status.ok()) context_.Unreadable(status, "the files of task " + ParseReferenceKey(prefix).task.ToString());
  return found;
}

std::vector<StoredReference> References::List(TaskId task, char kind, std::string_view prefix, size_t limit) {
  return Scan(context_.keys.FileReference(task, kind, prefix), limit);
}

void References::Put(TaskId task, char kind, std::string_view suffix, const Reference& reference) {
  const std::string key = context_.keys.FileReference(task, kind, suffix);
  const absl::StatusOr<Reference> earlier = GetRecord<Reference>(context_.commit, Family::kIndex, key);
  if (!earlier.ok() && !absl::IsNotFound(earlier.status())) {
    context_.Unreadable(earlier.status(), "a file of task " + task.ToString());
  }
  if (!earlier.ok() || earlier->file_id() != reference.file_id()) {
    catalog_.Retain(reference.file_id());
    if (earlier.ok()) catalog_.Release(earlier->file_id());
  }
  context_.Put(Family::kIndex, key, reference);
}

void References::Drop(const StoredReference& reference) {
  context_.commit.Delete(Family::kIndex, reference.key);
  catalog_.Release(reference.record.file_id());
}

void References::DropAll(TaskId task, std::string_view kinds) {
  const std::vector<StoredReference> first = Scan(context_.keys.FileReferences(task), kDroppedAtOnce);
  for (const StoredReference& reference : first) {
    if (kinds.find(ParseReferenceKey(reference.key).kind) != std::string_view::npos) Drop(reference);
  }
  if (first.size() < kDroppedAtOnce) return;
  for (const char kind : kinds) {
    context_.PutBody(Family::kIndex, context_.keys.FileGarbage(task, kind), "");
    garbage_.try_emplace(std::pair(task, kind));
  }
}

void References::Tick() {
  for (size_t spent = 0; spent < kDroppedPerStep && !garbage_.empty();) {
    const auto [task, kind] = garbage_.begin()->first;
    std::string& next_key = garbage_.begin()->second;
    const size_t limit = kDroppedPerStep - spent;
    const std::vector<StoredReference> found = Scan(context_.keys.FileReference(task, kind, ""), limit, next_key);
    for (const StoredReference& reference : found) Drop(reference);
    spent += kScanCost + found.size();
    if (found.size() == limit) {
      next_key = found.back().key;
    } else {
      context_.commit.Delete(Family::kIndex, context_.keys.FileGarbage(task, kind));
      garbage_.erase(garbage_.begin());
    }
  }
}

}  // namespace penstock::broker::files
