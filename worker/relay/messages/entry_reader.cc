#include "worker/relay/messages/entry_reader.h"

namespace penstock::relay::messages {

bool EntryReader::Has(const std::string& option) const {
  const Option* found = options_.Find(option);
  return found != nullptr && found->origin() != Option::kDefault;
}

void EntryReader::Require(bool valid, const std::string& option, std::string problem) {
  if (valid) return;
  errors_->Add(
      {Has(option) ? options_.Find(option)->origin() : entry_.Where(), path_ + "." + option, std::move(problem)});
}

void EntryReader::RequireOk(const absl::Status& status, const std::string& option) {
  Require(status.ok(), option, std::string(status.message()));
}

}  // namespace penstock::relay::messages
