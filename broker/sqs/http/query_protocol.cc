#include "broker/sqs/http/query_protocol.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "broker/sqs/http/members.h"
#include "common/json/values.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr std::string_view kXmlDeclaration = R"(<?xml version="1.0"?>)";
constexpr std::string_view kXmlNamespace = "http://queue.amazonaws.com/doc/2012-11-05/";

// Lists and maps are flattened, so they have the name of one element.
std::string QueryName(const FieldDescriptor& field) {
  std::string name(field.json_name());
  name[0] = absl::ascii_toupper(name[0]);
  if (!field.is_repeated()) return name;
  if (name == "Actions") return "ActionName";
  if (name == "Successful") return fmt::format("{}Entry", field.containing_type()->name());
  if (name == "Entries" || name == "Failed" || name == "Results") return std::string(field.message_type()->name());
  name.pop_back();
  return name;
}

struct QueryParameter {
  std::string_view name;
  std::string_view path;  // the part of the name that is not resolved yet
  std::string_view value;

  std::string_view TakeSegment() {
    const std::string_view segment = path.substr(0, path.find('.'));
    path.remove_prefix(std::min(segment.size() + 1, path.size()));
    return segment;
  }
  absl::Status Malformed() const {
    return Error(
        ErrorType::kInvalidParameterValue,
        fmt::format("The parameter name {} is invalid. Expected a form such as AttributeName.1 or Attribute.1.Name.",
                    api_json::Excerpt(name)));
  }
};

const FieldDescriptor* FindQueryMember(const Descriptor& type, std::string_view name) {
  if (name == "Key" || name == "key") name = "Name";
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    if (IsClientField(field) && (field.json_name() == name || QueryName(field) == name)) return &field;
  }
  return nullptr;
}

// A single element may omit its index, as in the examples of AWS's API reference.
bool TakeIndex(QueryParameter* parameter, uint32_t* index) {
  if (parameter->path.starts_with("member.") || parameter->path.starts_with("entry.")) parameter->TakeSegment();
  if (parameter->path.empty() || absl::ascii_isalpha(parameter->path.front())) return true;
  return absl::SimpleAtoi(ToAbsl(parameter->TakeSegment()), index);
}

// The recursion follows the request's type, which is not recursive.
absl::Status ReadParameters(const std::vector<QueryParameter>& parameters, Message* message) {
  const Descriptor& type = *message->GetDescriptor();
  // By field and index. The index orders a list, because clients may sort "10" before "2".
  std::map<std::pair<int, uint32_t>, std::vector<QueryParameter>> groups;
  for (QueryParameter parameter : parameters) {
    const FieldDescriptor* field = FindQueryMember(type, parameter.TakeSegment());
    const bool empty_list =
        field != nullptr && field->is_repeated() && parameter.path.empty() && parameter.value.empty();
    if (field == nullptr || empty_list) continue;
    uint32_t index = 0;
    if (field->is_repeated() && !TakeIndex(&parameter, &index)) return parameter.Malformed();
    if (parameter.path.empty() != (field->message_type() == nullptr)) return parameter.Malformed();
    groups[{field->index(), index}].push_back(parameter);
  }
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  for (const auto& [key, group] : groups) {
    const FieldDescriptor* field = type.field(key.first);
    if (field->message_type() != nullptr) {
      RETURN_IF_ERROR(ReadParameters(group, field->is_repeated() ? reflection.AddMessage(message, field)
                                                                 : reflection.MutableMessage(message, field)));
      continue;
    }
    for (const QueryParameter& parameter : group) {
      // A signature does not cover the order of query parameters, so the order must not choose a value.
      if (!field->is_repeated() && parameter.value != group.front().value) {
        return Error(
            ErrorType::kInvalidParameterValue,
            fmt::format("The parameter {} has several values. Send only one.", api_json::Excerpt(parameter.name)));
      }
      RETURN_IF_ERROR(StoreScalar(*field, std::string(parameter.value), message));
    }
  }
  return absl::OkStatus();
}

// Messages contain only XML characters. In tags and error messages, others become U+FFFD.
void AppendXmlText(std::string_view text, std::string* out) {
  constexpr std::string_view kReplacement = "\xEF\xBF\xBD";
  for (const char c : text) {
    switch (c) {
      case '&':
        *out += "&amp;";
        break;
      case '<':
        *out += "&lt;";
        break;
      case '>':
        *out += "&gt;";
        break;
      case '"':
        *out += "&quot;";
        break;
      case '\r':  // parsers would normalize it to a line feed
        *out += "&#xD;";
        break;
      case '\xBE':
      case '\xBF':  // the last byte of U+FFFE or U+FFFF
        *out += out->ends_with(kReplacement.substr(0, 2)) ? kReplacement.back() : c;
        break;
      default:
        if (static_cast<unsigned char>(c) >= ' ' || c == '\n' || c == '\t') {
          *out += c;
        } else {
          *out += kReplacement;
        }
    }
  }
}

void AppendXmlMembers(const Message& message, std::string* out);

void AppendXmlElement(std::string_view name, const Message& message, const FieldDescriptor& field, int index,
                      std::string* out) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  out->append("<").append(name).append(">");
  if (field.message_type() == nullptr) {
    std::string scratch;
    AppendXmlText(ScalarText(message, field, index, &scratch), out);
  } else if (IsPairList(field)) {
    const Message& pair = reflection.GetRepeatedMessage(message, &field, index);
    AppendXmlElement(name == "Tag" ? "Key" : "Name", pair, *field.message_type()->field(0), 0, out);
    AppendXmlElement("Value", pair, *field.message_type()->field(1), 0, out);
  } else {
    AppendXmlMembers(field.is_repeated() ? reflection.GetRepeatedMessage(message, &field, index)
                                         : reflection.GetMessage(message, &field),
                     out);
  }
  out->append("</").append(name).append(">");
}

void AppendXmlMembers(const Message& message, std::string* out) {
  const Descriptor& type = *message.GetDescriptor();
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const int count = ValueCount(message, field);
    for (int index = 0; index < count; ++index) AppendXmlElement(QueryName(field), message, field, index, out);
  }
}

}  // namespace

absl::Status DecodeQuery(const Form& form, Message* request) {
  std::vector<QueryParameter> parameters;
  parameters.reserve(form.size());
  for (const auto& [name, value] : form) parameters.push_back({name, name, value});
  return ReadParameters(parameters, request);
}

std::string EncodeXml(std::string_view action, const Message& result, std::string_view request_id) {
  std::string out = fmt::format(R"({}<{}Response xmlns="{}">)", kXmlDeclaration, action, kXmlNamespace);
  if (result.GetDescriptor()->field_count() > 0) {
    out += fmt::format("<{}Result>", action);
    AppendXmlMembers(result, &out);
    out += fmt::format("</{}Result>", action);
  }
  out += fmt::format("<ResponseMetadata><RequestId>{}</RequestId></ResponseMetadata></{}Response>", request_id, action);
  return out;
}

std::string EncodeXmlError(const ErrorCode& error, std::string_view message, std::string_view request_id) {
  std::string out =
      fmt::format(R"({}<ErrorResponse xmlns="{}"><Error><Type>{}</Type><Code>{}</Code><Message>)", kXmlDeclaration,
                  kXmlNamespace, error.sender_fault() ? "Sender" : "Receiver", error.code);
  AppendXmlText(message, &out);
  out += fmt::format("</Message><Detail/></Error><RequestId>{}</RequestId></ErrorResponse>", request_id);
  return out;
}

}  // namespace penstock::broker::sqs
