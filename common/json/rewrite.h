#ifndef PENSTOCK_COMMON_JSON_REWRITE_H_
#define PENSTOCK_COMMON_JSON_REWRITE_H_

// Walks the JSON text of an API message along its descriptor.

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "google/protobuf/descriptor.h"

namespace penstock::api_json {

struct Member {
  std::string name;
  std::string value;                               // JSON text
  const google::protobuf::FieldDescriptor* field;  // null: the message has no such field
};

// Edits the members of one object. An error is an InvalidField that names the member.
using Edit = absl::Status (*)(const google::protobuf::Descriptor& type, std::vector<Member>* members);

// Appends `value` to `out`, with `edit` applied to every message in it, innermost first. Errors name the full path of
// their field. Values of the wrong type are copied. REQUIRES: `value` is valid JSON without surrounding whitespace.
absl::Status Rewrite(const google::protobuf::Descriptor& type, std::string_view value, Edit edit, std::string* out);

// False for Protobuf's well-known types, which have JSON forms of their own, and for null.
bool IsApiMessage(const google::protobuf::Descriptor* type);
// Whether the field is a message whose fields can be named without their path. False for the graph and the parent of a
// TaskSpec, which describe other tasks.
bool HasNestedOptions(const google::protobuf::FieldDescriptor& field);
bool IsBytes(const google::protobuf::FieldDescriptor* field);

// These return null if there is no match.
const google::protobuf::FieldDescriptor* FindField(const google::protobuf::Descriptor& type, const std::string& name);
const google::protobuf::FieldDescriptor* FindContentTypeField(const google::protobuf::FieldDescriptor& bytes);
const Member* FindMember(const std::vector<Member>& members, const google::protobuf::FieldDescriptor* field);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_REWRITE_H_
