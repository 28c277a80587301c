#include "broker/core/flows/inheritance.h"

#include <deque>
#include <string>
#include <utility>

#include "broker/storage/wire_fields.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::flows {

FollowUps InheritGroupAndTags(std::string_view identifiers, FollowUps follow_ups) {
  std::string_view group;
  std::string_view encoded_group;
  std::string encoded_tags;
  VisitBytesFields(identifiers, [&](uint64_t field, std::string_view value, std::string_view encoded) {
    if (field == v1::TaskSpec::kTagsFieldNumber) encoded_tags += encoded;
    if (field != v1::TaskSpec::kGroupFieldNumber) return;
    group = value;
    encoded_group = encoded;
  });
  if (group.empty() && encoded_tags.empty()) return follow_ups;

  struct Storage {
    FollowUps original;
    std::string group;
    std::deque<std::string> specs;
    std::vector<NewTask> tasks;
  };
  const auto storage = std::make_shared<Storage>();
  storage->tasks = *follow_ups;
  storage->original = std::move(follow_ups);
  storage->group = group;
  for (NewTask& task : storage->tasks) {
    // Concatenated messages are merged. The added fields come first, because Protobuf writes unknown fields last.
    std::string& spec = storage->specs.emplace_back();
    if (FindBytesField(task.spec, v1::TaskSpec::kTagsFieldNumber).empty()) spec += encoded_tags;
    if (task.group.empty()) {
      task.group = storage->group;
      spec += encoded_group;
    }
    spec += task.spec;
    task.spec = spec;
  }
  return {storage, &storage->tasks};
}

}  // namespace penstock::broker::flows
