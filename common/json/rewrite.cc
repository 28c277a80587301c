#include "common/json/rewrite.h"

#include <algorithm>

#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::api_json {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

absl::Status WithParent(std::string_view parent, const absl::Status& error) {
  const std::string field = FieldOf(error);
  const std::string_view message = ToStd(error.message());
  if (field.empty()) return InvalidField(parent, message);
  return InvalidField(fmt::format("{}.{}", parent, field), message.substr(field.size() + 2));
}

// TaskSpec is recursive, with three messages for each of the 16 levels of a workflow.
constexpr int kMaxMessageDepth = 60;

absl::Status RewriteAt(int depth, const Descriptor& type, std::string_view value, Edit edit, std::string* out);

absl::Status RewriteMember(int depth, std::string_view value, Edit edit, Member* member) {
  const Descriptor& type = *member->field->message_type();
  if (!value.starts_with('[')) {
    const absl::Status status = RewriteAt(depth, type, value, edit, &member->value);
    return status.ok() ? status : WithParent(member->name, status);
  }
  member->value += '[';
  size_t index = 0;
  for (std::string_view items = Contents(value); !items.empty(); ++index) {
    const std::string_view item = TakeValue(&items);
    // Protobuf would skip it.
    const absl::Status status = item == "null" ? absl::InvalidArgumentError("expected an object, got null")
                                               : RewriteAt(depth, type, item, edit, &member->value);
    if (!status.ok()) return WithParent(fmt::format("{}[{}]", member->name, index), status);
    if (!items.empty()) member->value += ',';
  }
  member->value += ']';
  return absl::OkStatus();
}

absl::Status RewriteAt(int depth, const Descriptor& type, std::string_view value, Edit edit, std::string* out) {
  if (!value.starts_with('{') || !IsApiMessage(&type)) {
    *out += value;
    return absl::OkStatus();
  }
  if (depth > kMaxMessageDepth) return absl::InvalidArgumentError("workflows can be nested at most 16 levels deep");
  std::vector<Member> members;
  for (std::string_view rest = Contents(value); !rest.empty();) {
    Member& member = members.emplace_back(Member{Unquote(TakeValue(&rest)), "", nullptr});
    member.field = FindField(type, member.name);
    if (member.field != nullptr && !member.field->is_map() && IsApiMessage(member.field->message_type())) {
      RETURN_IF_ERROR(RewriteMember(depth + 1, TakeValue(&rest), edit, &member));
    } else {
      member.value = TakeValue(&rest);
    }
    // Bounds the work of edits, and leaves room for mistakes that have a better message.
    if (members.size() > 2 * static_cast<size_t>(type.field_count()) + 8) {
      return absl::InvalidArgumentError(
          fmt::format("too many fields; {} has only {}", type.name(), type.field_count()));
    }
  }
  RETURN_IF_ERROR(edit(type, &members));
  *out += '{';
  for (const Member& member : members) {
    if (&member != members.data()) *out += ',';
    *out += Quote(member.name);
    *out += ':';
    *out += member.value;
  }
  *out += '}';
  return absl::OkStatus();
}

}  // namespace

absl::Status Rewrite(const Descriptor& type, std::string_view value, Edit edit, std::string* out) {
  return RewriteAt(0, type, value, edit, out);
}

bool IsApiMessage(const Descriptor* type) { return type != nullptr && type->full_name().starts_with("penstock."); }

bool HasNestedOptions(const FieldDescriptor& field) {
  return !field.is_map() && IsApiMessage(field.message_type()) && field.name() != "workflow" &&
         field.name() != "parent";
}

bool IsBytes(const FieldDescriptor* field) {
  return field != nullptr && field->type() == FieldDescriptor::TYPE_BYTES && !field->is_repeated();
}

const FieldDescriptor* FindField(const Descriptor& type, const std::string& name) {
  const FieldDescriptor* field = type.FindFieldByCamelcaseName(name);
  return field != nullptr ? field : type.FindFieldByName(name);
}

const FieldDescriptor* FindContentTypeField(const FieldDescriptor& bytes) {
  const bool unprefixed = bytes.name() == "payload" || bytes.name() == "data";
  return bytes.containing_type()->FindFieldByName(unprefixed ? "content_type"
                                                             : std::string(bytes.name()) + "_content_type");
}

const Member* FindMember(const std::vector<Member>& members, const FieldDescriptor* field) {
  const auto found =
      std::find_if(members.begin(), members.end(), [field](const Member& member) { return member.field == field; });
  return field == nullptr || found == members.end() ? nullptr : &*found;
}

}  // namespace penstock::api_json
