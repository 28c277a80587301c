#include "broker/web/json_codec.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "common/status.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
constexpr char kJsonSpace[] = " \t\r\n";
constexpr size_t kProblemBytes = 300;
// Protobuf takes some microseconds for each, on the one thread of the port.
constexpr size_t kJsonValuesMax = 250'000;

// The library would pass over a byte order mark, and take a zero byte for the end.
bool IsJson(std::string_view text) {
  return !text.starts_with(kByteOrderMark) && text.find('\0') == std::string_view::npos && nlohmann::json::accept(text);
}

absl::Status Unreadable(std::string_view what, std::string_view problem) {
  std::string text(ToStd(absl::StripAsciiWhitespace(ToAbsl(problem.substr(0, kProblemBytes)))));
  CleanUtf8(&text);
  return absl::InvalidArgumentError(fmt::format("{}: {}", what, text));
}

absl::Status WhyNoJson(std::string_view text) {
  if (text.find('\0') != std::string_view::npos)
    return Unreadable("the request is no JSON", "it is UTF-16, or binary; send UTF-8");
  if (!IsUtf8(text)) return Unreadable("the request is no JSON", "it is not UTF-8");
  try {
    // Nothing of it is kept.
    std::ignore =
        nlohmann::json::parse(text, [](int, nlohmann::json::parse_event_t, nlohmann::json&) { return false; });
  } catch (const nlohmann::json::exception& error) {
    const std::string_view what = error.what();
    return Unreadable("the request is no JSON", what.substr(what.find(']') + 1));
  }
  return Unreadable("the request is no JSON", "it begins with two byte order marks");
}

// --- the parts of a text that is known to be JSON ---

// Takes the next value from the front of `text`, and the comma or colon behind it.
std::string_view TakeValue(std::string_view* text) {
  int depth = 0;
  size_t at = 0;
  for (; at < text->size(); ++at) {
    const char c = (*text)[at];
    if (depth == 0 && (c == ',' || c == ':')) break;
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    if (c != '"') continue;
    for (++at; (*text)[at] != '"'; ++at) at += (*text)[at] == '\\' ? 1 : 0;
  }
  const std::string_view value = ToStd(absl::StripAsciiWhitespace(ToAbsl(text->substr(0, at))));
  text->remove_prefix(std::min(at + 1, text->size()));
  return value;
}

// What stands between the brackets of an object or an array.
std::string_view Inside(std::string_view value) {
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(value.substr(1, value.size() - 2))));
}

std::string TextOf(std::string_view string) { return nlohmann::json::parse(string).get<std::string>(); }

struct Member {
  std::string name;
  std::string value;  // as JSON
};

const FieldDescriptor* FieldOf(const Descriptor& type, const std::string& name) {
  const FieldDescriptor* field = type.FindFieldByCamelcaseName(name);
  return field != nullptr ? field : type.FindFieldByName(name);
}

bool IsBytes(const FieldDescriptor* field) {
  return field != nullptr && field->type() == FieldDescriptor::TYPE_BYTES && !field->is_repeated();
}

// The field that says what the bytes are. Null: there is none.
const FieldDescriptor* ContentTypeOf(const FieldDescriptor& bytes) {
  return bytes.containing_type()->FindFieldByName(bytes.name() == "payload" ? "content_type"
                                                                            : bytes.name() + "_content_type");
}

const Member* MemberOf(const std::vector<Member>& members, const FieldDescriptor* field) {
  const auto found = std::find_if(members.begin(), members.end(), [field](const Member& member) {
    return field != nullptr && (member.name == field->json_name() || member.name == field->name());
  });
  return found == members.end() ? nullptr : &*found;
}

// About: each but the first of its object or array follows a comma.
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

using Change = absl::Status (*)(const Descriptor& type, std::vector<Member>* members);

// Appends `value`, with `change` made to each message in it. No message of the API holds one of its own type, so the
// depth has an end. What does not fit its type stays as it is, for Protobuf to refuse.
absl::Status Rewrite(const Descriptor& type, std::string_view value, Change change, std::string* out) {
  if (!value.starts_with('{') || !type.full_name().starts_with("penstock.")) {
    *out += value;
    return absl::OkStatus();
  }
  std::vector<Member> members;
  for (std::string_view rest = Inside(value); !rest.empty();) {
    Member& member = members.emplace_back(Member{TextOf(TakeValue(&rest)), ""});
    const std::string_view inner = TakeValue(&rest);
    const FieldDescriptor* field = FieldOf(type, member.name);
    if (field == nullptr || field->message_type() == nullptr || field->is_map()) {
      member.value = inner;
    } else if (inner.starts_with('[')) {
      member.value = "[";
      for (std::string_view items = Inside(inner); !items.empty();) {
        RETURN_IF_ERROR(Rewrite(*field->message_type(), TakeValue(&items), change, &member.value));
        if (!items.empty()) member.value += ',';
      }
      member.value += ']';
    } else {
      RETURN_IF_ERROR(Rewrite(*field->message_type(), inner, change, &member.value));
    }
    // Twice as many as the type has fields leave room for every mistake that has a better message.
    if (members.size() > 2 * static_cast<size_t>(type.field_count()) + 8) {
      return absl::InvalidArgumentError(fmt::format("a {} has not so many fields", type.name()));
    }
  }
  RETURN_IF_ERROR(change(type, &members));
  *out += '{';
  for (const Member& member : members) {
    if (&member != members.data()) *out += ',';
    *out += JsonString(member.name) + ':';
    *out += member.value;
  }
  *out += '}';
  return absl::OkStatus();
}

absl::Status EncodeBytes(const Descriptor& type, std::vector<Member>* members) {
  for (size_t i = 0; i < members->size(); ++i) {
    const std::string name = (*members)[i].name;
    const bool json = name.ends_with("Json") || name.ends_with("_json");
    if (!json && !name.ends_with("Text") && !name.ends_with("_text")) continue;
    const size_t ending = name.ends_with("_json") || name.ends_with("_text") ? 5 : 4;
    const FieldDescriptor* field = FieldOf(type, name.substr(0, name.size() - ending));
    if (!IsBytes(field)) continue;
    const std::string& value = (*members)[i].value;
    if (MemberOf(*members, field) != nullptr) {
      return absl::InvalidArgumentError(fmt::format("give only one of {0}, {0}Json and {0}Text", field->json_name()));
    }
    if (!json && !value.starts_with('"')) {
      return absl::InvalidArgumentError(
          fmt::format("{} must be a string; {}Json takes any value", name, field->json_name()));
    }
    (*members)[i] = {field->json_name(), '"' + absl::Base64Escape(json ? value : TextOf(value)) + '"'};
    if (const FieldDescriptor* kind = ContentTypeOf(*field); kind != nullptr && MemberOf(*members, kind) == nullptr) {
      members->push_back({kind->json_name(), json ? R"("application/json")" : R"("text/plain; charset=utf-8")"});
    }
  }
  return absl::OkStatus();
}

absl::Status DecodeBytes(const Descriptor& type, std::vector<Member>* members) {
  for (Member& member : *members) {
    const FieldDescriptor* field = FieldOf(type, member.name);
    std::string bytes;
    if (!IsBytes(field) || !absl::Base64Unescape(TextOf(member.value), &bytes) || !IsUtf8(bytes)) continue;
    const Member* kind = MemberOf(*members, ContentTypeOf(*field));
    if (kind != nullptr && absl::StrContains(absl::AsciiStrToLower(kind->value), "json") && IsJson(bytes)) {
      member = {member.name + "Json", std::move(bytes)};
    } else {
      member = {member.name + "Text", JsonString(bytes)};
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadJson(std::string_view json, google::protobuf::Message* message) {
  if (json.starts_with(kByteOrderMark)) json.remove_prefix(kByteOrderMark.size());
  if (json.find_first_not_of(kJsonSpace) == std::string_view::npos) return absl::OkStatus();
  if (!IsJson(json)) return WhyNoJson(json);
  const Descriptor& type = *message->GetDescriptor();
  const std::string what = "the request is no " + type.name();
  json = ToStd(absl::StripAsciiWhitespace(ToAbsl(json)));
  if (!json.starts_with('{')) return Unreadable(what, "it must be an object");
  std::string standard;
  RETURN_IF_ERROR(Rewrite(type, json, EncodeBytes, &standard));
  if (CountValues(standard) > kJsonValuesMax) {
    return absl::InvalidArgumentError(
        fmt::format("the request has more than {} values beside its payloads; divide it", kJsonValuesMax));
  }
  const auto status = google::protobuf::util::JsonStringToMessage(standard, message);
  return status.ok() ? absl::OkStatus() : Unreadable(what, status.message().as_string());
}

absl::StatusOr<std::string> WriteJson(const google::protobuf::Message& message, bool plain_bytes) {
  std::string json;
  if (const auto status = google::protobuf::util::MessageToJsonString(message, &json); !status.ok()) {
    return absl::InternalError("the answer cannot be said in JSON: " + status.message().as_string());
  }
  if (!plain_bytes) return json;
  std::string plain;
  RETURN_IF_ERROR(Rewrite(*message.GetDescriptor(), json, DecodeBytes, &plain));
  return plain;
}

std::string JsonString(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace penstock::broker
