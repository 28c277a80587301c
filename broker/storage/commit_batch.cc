#include "broker/storage/commit_batch.h"

#include "common/coding.h"

namespace penstock::broker {

void CommitBatch::Add(const Operation& operation) {
  operations_.push_back(static_cast<char>(operation.kind));
  operations_.push_back(static_cast<char>(operation.family));
  PutBytes(&operations_, operation.key);
  if (HasValue(operation.kind)) PutBytes(&operations_, operation.value);
}

void CommitBatch::ForEach(absl::FunctionRef<void(const Operation&)> visit) const {
  Decoder decoder(operations_);
  while (!decoder.done()) {
    Operation operation{static_cast<Kind>(decoder.Byte()), static_cast<Family>(decoder.Byte()), decoder.Bytes(), {}};
    if (HasValue(operation.kind)) operation.value = decoder.Bytes();
    visit(operation);
  }
}

}  // namespace penstock::broker
