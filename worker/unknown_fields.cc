#include "worker/unknown_fields.h"

#include <set>
#include <string>

#include "absl/strings/cord.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"
#include "google/protobuf/unknown_field_set.h"

namespace penstock::internal {
namespace {

constexpr size_t kNamedFieldsMax = 10;
constexpr char kUnknownEnumPayload[] = "penstock.dev/UnknownEnum";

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

absl::Status CheckUnknownData(const TaskContext& context, UnknownFields policy, const UnknownData& unknown,
                              const google::protobuf::Message* message) {
  if (policy == UnknownFields::kIgnore) return absl::OkStatus();
  if (!unknown.enum_name.empty()) {
    absl::Status error = absl::InvalidArgumentError(fmt::format(
        "the payload has an enum name that the handler of {} does not know ({}); upgrade the worker, or set "
        ".unknown_fields = UnknownFields::kIgnore",
        context.type(), unknown.enum_name));
    if (policy == UnknownFields::kDefault) error.SetPayload(kUnknownEnumPayload, absl::Cord());
    return error;
  }
  if (policy == UnknownFields::kDefault) return absl::OkStatus();
  std::set<std::string> names;
  if (!unknown.field.empty()) names.insert(unknown.field);
  if (message != nullptr) CollectUnknownFields(*message, &names);
  if (names.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format(
      "the payload has fields that the handler of {} does not know ({}); update the handler, or set its option "
      "unknown_fields",
      context.type(), fmt::join(names, ", ")));
}

bool NeedsUpgradedWorker(const absl::Status& error) { return error.GetPayload(kUnknownEnumPayload).has_value(); }

}  // namespace penstock::internal
