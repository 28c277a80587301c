#include "worker/unknown_fields.h"

#include <set>

#include "common/warnings/log.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"
#include "google/protobuf/unknown_field_set.h"

namespace penstock::internal {
namespace {

constexpr size_t kNamedFieldsMax = 10;

void CollectUnknownFields(const google::protobuf::Message& message, std::set<std::string>* names) {
  const google::protobuf::Descriptor& type = *message.GetDescriptor();
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  const google::protobuf::UnknownFieldSet& unknown = reflection.GetUnknownFields(message);
  for (int i = 0; i < unknown.field_count() && names->size() < kNamedFieldsMax; ++i) {
    names->insert(fmt::format("{} of {}", unknown.field(i).number(), type.full_name()));
  }
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = type.field(i);
    if (field->message_type() == nullptr) continue;
    // Reflection copies a map, so skip those without messages.
    if (field->is_map() && field->message_type()->map_value()->message_type() == nullptr) continue;
    if (field->is_repeated()) {
      for (int item = 0, size = reflection.FieldSize(message, field); item < size; ++item) {
        CollectUnknownFields(reflection.GetRepeatedMessage(message, field, item), names);
      }
    } else if (reflection.HasField(message, field)) {
      CollectUnknownFields(reflection.GetMessage(message, field), names);
    }
  }
}

}  // namespace

std::string CheckUnknownFields(const TaskContext& context, const google::protobuf::Message& request,
                               UnknownFields policy, const std::string& skipped_json) {
  if (policy == UnknownFields::kIgnore) return "";
  std::set<std::string> names;
  if (!skipped_json.empty()) names.insert(skipped_json);
  CollectUnknownFields(request, &names);
  return names.empty() ? "" : ReportUnknownFields(context, policy, fmt::format("{}", fmt::join(names, ", ")));
}

std::string ReportUnknownFields(const TaskContext& context, UnknownFields policy, const std::string& names) {
  if (policy == UnknownFields::kWarn && !IsWarningDue("unknown-fields", context.type())) return "";
  std::string problem = fmt::format(
      "the payload has fields that the handler of {} does not know ({}); update the handler, or set its option "
      "unknown_fields",
      context.type(), names);
  if (policy == UnknownFields::kReject) return problem;
  context.Warn("unknown-fields", problem);
  return "";
}

}  // namespace penstock::internal
