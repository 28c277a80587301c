#include "broker/core/releases/types.h"

#include <string>
#include <utility>
#include <vector>

#include "broker/model/labels.h"
#include "broker/model/release.h"

namespace penstock::broker::releases {
namespace {

void StorePinnedType(CoreContext& context, TypeId type, std::string name, std::string labels) {
  records::TypeRecord record;
  record.set_name(name);
  SetLabels(labels, record.mutable_labels());
  context.Put(Family::kMeta, context.keys.Type(type), record);
  context.state.AddType(type, std::move(name), std::move(labels));
}

}  // namespace

TypeId PinnedType(CoreContext& context, TypeId type, std::string_view release) {
  CoreState& state = context.state;
  std::string labels = StartedLabels(state.TypeLabels(type), release);
  if (const TypeId known = state.FindType(state.TypeName(type), labels); !known.empty()) return known;
  const TypeId created(state.next().type++);
  StorePinnedType(context, created, std::string(state.TypeName(type)), std::move(labels));
  return created;
}

void ReuseTypes(CoreContext& context, std::string_view release, const Names& names, const Names& subscribed) {
  CoreState& state = context.state;
  Names in_use = subscribed;
  for (const auto& [name, queue] : state.queues()) {
    for (const auto& [pinned, tasks] : queue->pinned) in_use.insert(pinned);
  }
  std::vector<TypeId> unused;
  for (const auto& [type, texts] : state.types()) {
    const std::string_view owner = ReleaseOf(texts.labels);
    if (!owner.empty() && !in_use.contains(owner) && names.contains(texts.name)) unused.push_back(type);
  }
  for (const TypeId type : unused) {
    std::string labels = StartedLabels(state.TypeLabels(type), release);
    if (!state.FindType(state.TypeName(type), labels).empty()) continue;
    StorePinnedType(context, type, std::string(state.TypeName(type)), std::move(labels));
  }
}

}  // namespace penstock::broker::releases
