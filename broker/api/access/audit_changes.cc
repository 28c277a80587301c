#include "broker/api/access/audit_changes.h"

#include <set>
#include <string_view>
#include <vector>

#include "broker/api/access/withhold.h"
#include "broker/api/fields.h"
#include "common/protobuf_compat.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/struct.pb.h"
#include "google/protobuf/util/json_util.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using ValuesByPath = std::map<std::string, std::string>;

constexpr size_t kChangedValueBytes = 128;
constexpr size_t kChangesBytes = 2 << 10;

template <class Request>
std::unique_ptr<Message> RequestByName(const std::string& name) {
  auto request = std::make_unique<Request>();
  request->set_name(name);
  return request;
}

// The part of the response's resource that `update` can change.
std::unique_ptr<Message> EditablePart(const Message& update, const Message& response) {
  const Message& resource = response.GetReflection()->GetMessage(response, response.GetDescriptor()->field(0));
  if (const auto* queue = MessageAs<v1::Queue>(&resource))
    return std::make_unique<v1::QueueSettings>(queue->settings());
  std::unique_ptr<Message> part(resource.New());
  part->CopyFrom(resource);
  for (int i = 0; i < part->GetDescriptor()->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = part->GetDescriptor()->field(i);
    if (update.GetDescriptor()->FindFieldByName(field->name()) == nullptr)
      part->GetReflection()->ClearField(part.get(), field);
  }
  return part;
}

std::string JsonValueText(const google::protobuf::Value& value) {
  if (value.has_string_value()) return value.string_value();
  if (value.has_bool_value()) return fmt::to_string(value.bool_value());
  if (value.has_number_value()) return fmt::to_string(value.number_value());
  std::vector<std::string> items;
  for (const google::protobuf::Value& item : value.list_value().values()) items.push_back(JsonValueText(item));
  return fmt::format("[{}]", fmt::join(items, " "));
}

void AddLeafValues(const std::string& path, const google::protobuf::Value& value, ValuesByPath* out) {
  const auto& items = value.list_value().values();
  if (value.has_struct_value()) {
    for (const auto& [name, field] : value.struct_value().fields())
      AddLeafValues(path.empty() ? name : fmt::format("{}.{}", path, name), field, out);
  } else if (!items.empty() && items[0].has_struct_value()) {
    for (int i = 0; i < items.size(); ++i) AddLeafValues(fmt::format("{}[{}]", path, i), items[i], out);
  } else {
    (*out)[path] = JsonValueText(value);
  }
}

absl::StatusOr<ValuesByPath> LeafValuesOf(const Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string json;
  google::protobuf::Value value;
  if (!google::protobuf::util::MessageToJsonString(message, &json, options).ok() ||
      !google::protobuf::util::JsonStringToMessage(json, &value).ok()) {
    return absl::InvalidArgumentError("the values cannot be shown");
  }
  ValuesByPath values;
  AddLeafValues("", value, &values);
  return values;
}

struct ResourceValues {
  ValuesByPath all;
  ValuesByPath shown;  // without payloads and headers

  std::string Get(const std::string& path) const {
    return shown.contains(path) ? std::string(CutEnd(shown.at(path), kChangedValueBytes)) : "(unset)";
  }
  bool IsSecret(const std::string& path) const { return all.contains(path) && !shown.contains(path); }
};

absl::StatusOr<ResourceValues> ValuesOfResource(const Message& update, const Message& response) {
  const std::unique_ptr<Message> part = EditablePart(update, response);
  ResourceValues values;
  ASSIGN_OR_RETURN(values.all, LeafValuesOf(*part));
  WithholdAllPayloads(part.get());
  ASSIGN_OR_RETURN(values.shown, LeafValuesOf(*part));
  return values;
}

}  // namespace

std::unique_ptr<Message> ReadRequestFor(const Message& update) {
  if (const auto* queue = MessageAs<v1::UpdateQueueRequest>(&update))
    return RequestByName<v1::GetQueueRequest>(queue->queue().name());
  if (const auto* schedule = MessageAs<v1::UpdateScheduleRequest>(&update))
    return RequestByName<v1::GetScheduleRequest>(schedule->name());
  if (const auto* throttle = MessageAs<v1::UpdateThrottleRequest>(&update))
    return RequestByName<v1::GetThrottleRequest>(throttle->name());
  return nullptr;
}

std::string DescribeChanges(const Message& update, const Message& before, const Message& after) {
  const absl::StatusOr<ResourceValues> from = ValuesOfResource(update, before);
  const absl::StatusOr<ResourceValues> to = ValuesOfResource(update, after);
  if (!from.ok() || !to.ok()) return std::string((from.ok() ? to : from).status().message());
  std::set<std::string> changes;
  for (const ResourceValues* side : {&*from, &*to}) {
    for (const auto& [path, value] : side->all) {
      if (from->all.contains(path) && to->all.contains(path) && from->all.at(path) == to->all.at(path)) continue;
      if (!from->IsSecret(path) && !to->IsSecret(path)) {
        changes.insert(fmt::format("{}: {} -> {}", path, from->Get(path), to->Get(path)));
        continue;
      }
      constexpr std::string_view kHeaders = ".headers";  // their names are withheld too
      const size_t headers = path.find(kHeaders);
      changes.insert(path.substr(0, headers == std::string::npos ? headers : headers + kHeaders.size()) + " changed");
    }
  }
  if (changes.empty()) return "no values changed";
  return std::string(CutEnd(fmt::format("{}", fmt::join(changes, ", ")), kChangesBytes));
}

std::shared_ptr<const std::atomic<bool>> OpenUpdates::Begin(const Message& read_request) {
  const std::string resource = fmt::format("{} {}", read_request.GetTypeName(), read_request.SerializeAsString());
  MutexLock lock(mu_);
  std::erase_if(by_resource_, [](const auto& entry) { return entry.second.expired(); });
  std::shared_ptr<std::atomic<bool>> overlaps = by_resource_[resource].lock();
  if (overlaps != nullptr) {
    *overlaps = true;
  } else {
    by_resource_[resource] = overlaps = std::make_shared<std::atomic<bool>>(false);
  }
  return overlaps;
}

}  // namespace penstock::broker
