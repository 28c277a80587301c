#include "broker/sqs/actions/actions.h"

#include <vector>

#include "broker/sqs/actions/rows.h"

namespace penstock::broker::sqs {

absl::Span<const Method> Actions() {
  static const std::vector<Method> actions = [] {
    std::vector<Method> all;
    for (const std::vector<Method>& part :
         {SendActions(), ConsumeActions(), QueueActions(), ListActions(), MoveActions()}) {
      all.insert(all.end(), part.begin(), part.end());
    }
    return all;
  }();
  return actions;
}

const Method* FindAction(std::string_view name) {
  static const size_t prefix = Actions().front().name.rfind('.') + 1;
  for (const Method& action : Actions()) {
    if (action.name.substr(prefix) == name) return &action;
  }
  return nullptr;
}

}  // namespace penstock::broker::sqs
