#include "common/json/reader.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "common/json/fast_reader.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/json/values.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::api_json {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

// Protobuf needs a few microseconds per value, and the web port has one thread.
constexpr size_t kValuesMax = 250'000;

// Approximate: counts commas.
size_t CountValues(std::string_view json) {
  size_t count = 0;
  bool quoted = false;
  for (size_t at = 0; at < json.size(); ++at) {
    if (json[at] == '"') quoted = !quoted;
    if (json[at] == '\\') ++at;
    if (json[at] == ',' && !quoted) ++count;
  }
  return count;
}

// --- conversion to Protobuf's JSON ---

bool IsJsonAlias(const Member& member) { return member.name.ends_with("Json") || member.name.ends_with("_json"); }

// The bytes field that a member such as payloadText stands for, or null.
const FieldDescriptor* AliasedField(const Descriptor& type, const Member& member) {
  if (member.field != nullptr) return nullptr;
  for (const std::string_view suffix : {"Json", "Text", "_json", "_text"}) {
    if (!member.name.ends_with(suffix)) continue;
    const FieldDescriptor* field = FindField(type, member.name.substr(0, member.name.size() - suffix.size()));
    if (IsBytes(field)) return field;
  }
  return nullptr;
}

// Replaces all spellings of a bytes field by at most one Base64 member.
absl::Status EncodeBytes(const FieldDescriptor& field, std::vector<Member>* members) {
  const auto is_spelling = [&field](const Member& member) {
    return member.field == &field || AliasedField(*field.containing_type(), member) == &field;
  };
  // Null means "not set", except that payloadJson on its own is the JSON value null.
  const bool alone = std::count_if(members->begin(), members->end(), is_spelling) == 1;
  std::erase_if(*members, [&](const Member& member) {
    return member.value == "null" && is_spelling(member) && !(alone && IsJsonAlias(member));
  });
  const auto given = std::find_if(members->begin(), members->end(), is_spelling);
  if (given == members->end()) return absl::OkStatus();
  if (std::any_of(given + 1, members->end(), is_spelling)) {
    return InvalidField(given->name, fmt::format("set only one of {0}, {0}Json and {0}Text", field.json_name()));
  }
  if (given->field != nullptr) return absl::OkStatus();
  const bool json = IsJsonAlias(*given);
  if (!json && !given->value.starts_with('"')) {
    return InvalidField(given->name, fmt::format("must be a string; use {}Json for other values", field.json_name()));
  }
  if (!json) given->value = Unquote(given->value);
  *given = {std::string(field.json_name()), '"' + absl::Base64Escape(given->value) + '"', &field};
  if (const auto* type = FindContentTypeField(field); type != nullptr && FindMember(*members, type) == nullptr) {
    members->push_back(
        {std::string(type->json_name()), json ? R"("application/json")" : R"("text/plain; charset=utf-8")", type});
  }
  return absl::OkStatus();
}

void CanonicalizeMember(Member* member) {
  const FieldDescriptor& field = *member->field;
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING || IsApiMessage(field.message_type())) return;
  if (!member->value.starts_with('[')) {
    if (auto canonical = Canonicalize(field, member->value)) member->value = *std::move(canonical);
    return;
  }
  if (CountValues(member->value) > kValuesMax) return;  // ReadMessage rejects it
  std::string list = "[";
  for (std::string_view items = Contents(member->value); !items.empty();) {
    const std::string_view item = TakeValue(&items);
    list += Canonicalize(field, item).value_or(std::string(item));
    if (!items.empty()) list += ',';
  }
  member->value = list + ']';
}

// JSON payloads are copied. All other strings are decoded, and UTF-8 cannot represent an unpaired surrogate.
absl::Status CheckSurrogates(const Descriptor& type, const Member& member) {
  if (IsJsonAlias(member) && AliasedField(type, member) != nullptr) return absl::OkStatus();
  if (IsUtf8(member.name) && !HasUnpairedSurrogate(member.value)) return absl::OkStatus();
  return InvalidField(Excerpt(member.name),
                      R"(has an unpaired surrogate such as \ud83d; only JSON payloads may have one)");
}

absl::Status CanonicalizeMembers(const Descriptor& type, std::vector<Member>* members) {
  std::vector<const FieldDescriptor*> aliased;
  for (Member& member : *members) {
    RETURN_IF_ERROR(CheckSurrogates(type, member));
    if (member.field != nullptr) CanonicalizeMember(&member);
    if (const FieldDescriptor* field = AliasedField(type, member)) aliased.push_back(field);
  }
  for (const FieldDescriptor* field : aliased) RETURN_IF_ERROR(EncodeBytes(*field, members));
  return absl::OkStatus();
}

// --- explaining what Protobuf has rejected ---

absl::Status UnknownField(const Descriptor& type, const std::string& name) {
  std::vector<std::string> names;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    if (HasNestedOptions(field) && FindField(*field.message_type(), name) != nullptr) {
      return InvalidField(name,
                          fmt::format("unknown field of {}; move it into \"{}\"", type.name(), field.json_name()));
    }
    names.push_back(IsBytes(&field) ? fmt::format("{0}, {0}Json, {0}Text", field.json_name())
                                    : std::string(field.json_name()));
  }
  if (names.empty()) return InvalidField(Excerpt(name), fmt::format("unknown field; {} has no fields", type.name()));
  return InvalidField(Excerpt(name), fmt::format("unknown field; {} has {}", type.name(), fmt::join(names, ", ")));
}

absl::Status CheckMember(const Member& member) {
  const FieldDescriptor& field = *member.field;
  if (field.is_map() && !member.value.starts_with('{')) return InvalidField(member.name, "expected an object");
  if (!field.is_map() && !(field.is_repeated() && member.value.starts_with('['))) {
    const std::string problem = DescribeProblem(field, member.value);
    return problem.empty() ? absl::OkStatus() : InvalidField(member.name, problem);
  }
  const FieldDescriptor& element = field.is_map() ? *field.message_type()->map_value() : field;
  size_t index = 0;
  for (std::string_view items = Contents(member.value); !items.empty(); ++index) {
    const std::string key = field.is_map() ? Excerpt(TakeValue(&items)) : std::to_string(index);
    const std::string problem = DescribeProblem(element, TakeValue(&items));
    if (!problem.empty()) return InvalidField(fmt::format("{}[{}]", member.name, key), problem);
  }
  return absl::OkStatus();
}

absl::Status CheckMembers(const Descriptor& type, std::vector<Member>* members) {
  std::vector<const Member*> oneofs(static_cast<size_t>(type.oneof_decl_count()));
  for (const Member& member : *members) {
    if (member.field == nullptr) return UnknownField(type, member.name.empty() ? Quote("") : member.name);
    if (member.value == "null") continue;
    RETURN_IF_ERROR(CheckMember(member));
    const auto* oneof = member.field->containing_oneof();
    if (oneof == nullptr) continue;
    if (const Member* other = std::exchange(oneofs[static_cast<size_t>(oneof->index())], &member)) {
      return InvalidField(member.name, fmt::format("conflicts with {}; set only one field of the oneof '{}'",
                                                   other->name, oneof->name()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadMessage(std::string_view json, google::protobuf::Message* message) {
  const std::string_view object = Trim(json);
  if (object.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckSyntax(WithoutByteOrderMark(json)));
  const Descriptor& type = *message->GetDescriptor();
  const auto invalid = [&type](std::string_view problem) {
    return absl::InvalidArgumentError(fmt::format("invalid {}: {}", type.name(), Excerpt(problem)));
  };
  if (!object.starts_with('{')) return invalid("expected a JSON object");
  if (object.size() <= kValuesMax && !HasUnpairedSurrogate(object) && TryReadFast(object, message)) {
    return absl::OkStatus();
  }
  message->Clear();
  std::string canonical;
  RETURN_IF_ERROR(Rewrite(type, object, CanonicalizeMembers, &canonical));
  if (canonical.size() > kValuesMax && CountValues(canonical) > kValuesMax) {
    return invalid(fmt::format("more than {} values outside of payloads; split the request", kValuesMax));
  }
  const auto status = google::protobuf::util::JsonStringToMessage(canonical, message);
  if (status.ok()) return absl::OkStatus();
  std::string unused;
  RETURN_IF_ERROR(Rewrite(type, canonical, CheckMembers, &unused));
  return invalid(Trim(std::string(status.message())));
}

}  // namespace penstock::api_json
