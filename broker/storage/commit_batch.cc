#include "broker/storage/commit_batch.h"

#include "common/coding.h"

namespace penstock::broker {
namespace {

// Kind, family, and the two sizes.
constexpr size_t kFramingBytesMax = 2 + 2 * 5;

}  // namespace

void CommitBatch::Add(const Operation& operation) {
  // A string that has grown for a block has no room left, and the next operation would copy the block once more.
  const size_t bytes = operations_.size() + kFramingBytesMax + operation.key.size() + operation.value.size();
  if (bytes > operations_.capacity()) operations_.reserve(2 * bytes);
  operations_.push_back(static_cast<char>(operation.kind));
  operations_.push_back(static_cast<char>(operation.family));
  PutBytes(&operations_, operation.key);
  if (HasValue(operation.kind)) PutBytes(&operations_, operation.value);
}

void CommitBatch::ForEach(absl::FunctionRef<void(const Operation&)> visit) const { ForEachIn(operations_, visit); }

bool CommitBatch::ForEachIn(std::string_view operations, absl::FunctionRef<void(const Operation&)> visit) {
  Decoder decoder(operations);
  while (!decoder.done()) {
    Operation operation{static_cast<Kind>(decoder.Byte()), static_cast<Family>(decoder.Byte()), decoder.Bytes(), {}};
    if (HasValue(operation.kind)) operation.value = decoder.Bytes();
    const bool known = operation.kind >= Kind::kPut && operation.kind <= Kind::kDeleteRange &&
                       static_cast<int>(operation.family) < kFamilyCount;
    if (!decoder.ok() || !known) return false;
    visit(operation);
  }
  return true;
}

}  // namespace penstock::broker
