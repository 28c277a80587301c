#include "broker/web/query_fields.h"

#include <algorithm>
#include <map>
#include <memory>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "common/edit_distance.h"
#include "common/json/reader.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/json/values.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/util/message_differencer.h"

namespace penstock::broker::web {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr std::string_view kProtocolParameters[] = {"base64", "bytes", "compression", "connect", "encoding", "message"};

// "spec.dryRun", "spec.dry_run" and "spec[dry-run]" all become "spec.dryrun".
std::string NormalizeName(const std::string& name) {
  return absl::StrReplaceAll(absl::AsciiStrToLower(name), {{"_", ""}, {"-", ""}, {"[]", ""}, {"[", "."}, {"]", ""}});
}

std::string DottedPath(const FieldChain& chain) {
  std::string path;
  for (const FieldDescriptor* field : chain) path.append(path.empty() ? "" : ".").append(field->json_name());
  return path;
}

// Indexes each field under its path and under every suffix of that path.
void IndexFields(const Descriptor& type, const FieldChain& parents, FieldIndex* index) {
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor* field = type.field(i);
    FieldChain chain = parents;
    chain.push_back(field);
    for (auto first = chain.begin(); first != chain.end(); ++first) {
      const std::string name = NormalizeName(DottedPath({first, chain.end()}));
      index->emplace(name, chain);
      if (field->is_repeated() && name.ends_with('s')) index->emplace(name.substr(0, name.size() - 1), chain);
      if (api_json::IsBytes(field)) index->insert({{name + "json", chain}, {name + "text", chain}});
    }
    if (api_json::HasNestedOptions(*field)) {
      IndexFields(*field->message_type(), chain, index);
    }
  }
}

// Returns the least deeply nested field of that name, or an empty chain if the name is unrelated to the request.
absl::StatusOr<FieldChain> ResolveParameter(const FieldIndex& index, const std::string& parameter) {
  const std::string name = NormalizeName(parameter);
  std::vector<FieldChain> matches;
  for (auto [it, end] = index.equal_range(name); it != end; ++it) matches.push_back(it->second);
  if (matches.empty()) {
    if (!index.contains(name.substr(0, name.find('.')))) return FieldChain();
    return InvalidField(api_json::Excerpt(parameter),
                        "invalid query parameter; check the field name, or set it in the request body");
  }
  std::sort(matches.begin(), matches.end(), [](const auto& a, const auto& b) { return a.size() < b.size(); });
  const FieldChain& chain = matches.front();
  if (matches.size() > 1 && matches[1].size() == chain.size()) {
    return InvalidField(
        parameter, fmt::format("ambiguous query parameter; write {} or {}", DottedPath(chain), DottedPath(matches[1])));
  }
  const bool in_list =
      std::any_of(chain.begin(), chain.end() - 1, [](const auto* field) { return field->is_repeated(); });
  if (in_list || api_json::IsBytes(chain.back()) || api_json::IsApiMessage(chain.back()->message_type())) {
    return InvalidField(parameter, "cannot be a query parameter; set it in the request body");
  }
  return chain;
}

// Returns the field that the normalized `name` probably misspells, or null. Short names must match more closely, so
// that cache busters such as "ts" and "rand" resemble no field.
const FieldChain* FindMisspelledField(const FieldIndex& index, const std::string& name) {
  const size_t edits_max = std::min<size_t>(name.size() / 3, 2);
  const FieldChain* nearest = nullptr;
  size_t least = edits_max + 1;
  for (const auto& [candidate, chain] : index) {
    if (name.size() > candidate.size() + edits_max || candidate.size() > name.size() + edits_max) continue;
    const size_t edits = EditDistance(name, candidate);
    if (edits < least || (edits == least && nearest != nullptr && chain.size() < nearest->size())) {
      least = edits;
      nearest = &chain;
    }
  }
  return nearest;
}

// Rejects a parameter that names no field of `type` if the caller may have meant it as one.
absl::Status CheckUnknownParameter(const std::map<const Descriptor*, FieldIndex>& indexes, const Descriptor& type,
                                   const std::string& parameter, bool url_has_fields) {
  const std::string name = NormalizeName(parameter);
  // "nocache" is a common cache buster, not a misspelling of the field "cache".
  const bool unrelated =
      parameter.empty() || parameter.starts_with('_') || parameter.starts_with("utm_") || name == "nocache";
  const FieldChain* const meant = FindMisspelledField(indexes.at(&type), name);
  const auto has_field = [&](const auto& entry) { return entry.second.contains(name); };
  if ((unrelated || (meant == nullptr && !url_has_fields)) && std::none_of(indexes.begin(), indexes.end(), has_field)) {
    return absl::OkStatus();
  }
  const std::string advice = meant != nullptr ? fmt::format("did you mean {}?", DottedPath(*meant))
                                              : "check the field name, or remove the query parameter";
  return InvalidField(api_json::Excerpt(parameter), fmt::format("{} has no such field; {}", type.name(), advice));
}

// A message does not tell an explicit `false` from an absent field, but its JSON does.
bool IsSetInJson(std::string_view json, const FieldChain& chain) {
  for (const FieldDescriptor* field : chain) {
    if (!json.starts_with('{')) return false;
    std::string_view rest = api_json::Contents(json);
    json = "null";
    while (!rest.empty()) {
      const std::string name = api_json::Unquote(api_json::TakeValue(&rest));
      const std::string_view value = api_json::TakeValue(&rest);
      if (name == field->json_name() || name == field->name()) json = value;
    }
  }
  return json != "null";
}

absl::Status ReadParameter(const FieldChain& chain, const std::vector<std::string>& values, Message* message) {
  const FieldDescriptor& field = *chain.back();
  std::vector<std::string> literals;
  for (const std::string& value : values) {
    if (!IsUtf8(value)) return InvalidField(DottedPath(chain), "the query parameter is not valid UTF-8");
    if (!field.is_repeated() && value != values.front()) {
      return InvalidField(DottedPath(chain), "appears more than once in the URL; give one value");
    }
    literals.push_back(value.empty() && field.type() == FieldDescriptor::TYPE_BOOL ? "true" : api_json::Quote(value));
  }
  std::string json = field.is_repeated() ? fmt::format("[{}]", fmt::join(literals, ",")) : literals.front();
  for (auto it = chain.rbegin(); it != chain.rend(); ++it)
    json = fmt::format(R"({{"{}":{}}})", (*it)->json_name(), json);
  return api_json::ReadMessage(json, message);
}

absl::Status MergeParameter(const FieldChain& chain, const Message& parameter, std::string_view json,
                            Message* request) {
  const Message* from = &parameter;
  const Message* to = request;
  for (const FieldDescriptor* field : chain) {
    const auto* oneof = field->real_containing_oneof();
    const auto* other = oneof == nullptr ? nullptr : to->GetReflection()->GetOneofFieldDescriptor(*to, oneof);
    if (other != nullptr && other != field) {
      return InvalidField(DottedPath(chain),
                          fmt::format("conflicts with {}; set only one of them", other->json_name()));
    }
    if (field == chain.back()) break;
    from = &from->GetReflection()->GetMessage(*from, field);
    to = &to->GetReflection()->GetMessage(*to, field);
  }
  const FieldDescriptor* leaf = chain.back();
  const google::protobuf::Reflection& values = *to->GetReflection();
  const bool has_value = leaf->is_repeated() ? values.FieldSize(*to, leaf) > 0 : values.HasField(*to, leaf);
  if (!has_value && !IsSetInJson(json, chain)) {
    request->MergeFrom(parameter);
  } else if (!google::protobuf::util::MessageDifferencer().CompareWithFields(*from, *to, {leaf}, {leaf})) {
    return InvalidField(DottedPath(chain), "has different values in the URL and in the request; remove one of them");
  }
  return absl::OkStatus();
}

}  // namespace

void QueryFields::AddType(const Descriptor& type) {
  FieldIndex& index = indexes_[&type];
  if (index.empty()) IndexFields(type, {}, &index);
}

absl::Status QueryFields::Apply(const HttpRequest& http, std::string_view json, bool has_side_effects,
                                Message* request) const {
  const Descriptor* const type = request->GetDescriptor();
  std::map<FieldChain, std::vector<std::string>> fields;
  std::vector<std::string> unknown;
  for (const auto& [name, value] : http.query) {
    if (std::count(std::begin(kProtocolParameters), std::end(kProtocolParameters), name) > 0) {
      if (http.query.count(name) > 1) return InvalidField(name, "appears more than once in the URL; give one value");
      continue;
    }
    ASSIGN_OR_RETURN(const FieldChain chain, ResolveParameter(indexes_.at(type), name));
    if (!chain.empty()) {
      fields[chain].push_back(value);
    } else if (has_side_effects) {
      unknown.push_back(name);
    }
  }
  for (const std::string& name : unknown) {
    RETURN_IF_ERROR(CheckUnknownParameter(indexes_, *type, name, !fields.empty()));
  }
  for (const auto& [chain, values] : fields) {
    const std::unique_ptr<Message> parameter(request->New());
    RETURN_IF_ERROR(ReadParameter(chain, values, parameter.get()));
    RETURN_IF_ERROR(MergeParameter(chain, *parameter, api_json::Trim(json), request));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::web
