#include "client/cli/workflow/task_options.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "client/cli/json_payload.h"
#include "client/cli/workflow/yaml_document.h"
#include "common/status.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

// A string is sent as it is, and any other value as JSON.
absl::StatusOr<std::string> ReadPayloadValue(const YamlEntry& entry) {
  if (entry.key == "payload") {
    if (entry.value.kind == YamlNode::Kind::kNull) return ReadString(entry.value, entry.key);
    ASSIGN_OR_RETURN(const std::string json, YamlToJson(entry.value));
    return json.starts_with('"') ? entry.value.text : json;
  }
  ASSIGN_OR_RETURN(const std::string text, ReadString(entry.value, entry.key));
  std::string bytes;
  if (!absl::Base64Unescape(text, &bytes)) return ErrorAt(entry.value, "payload_base64: expected Base64");
  return bytes;
}

absl::Status ReadNamedCosts(const YamlNode& map, v1::TaskSpec* task) {
  for (const YamlEntry& cost : map.entries) {
    ASSIGN_OR_RETURN(const std::string text, ReadString(cost.value, cost.key));
    const absl::StatusOr<uint64_t> amount = ParseCount(text);
    if (!amount.ok())
      return ErrorAt(cost.value, fmt::format("cost: expected a whole number of {}, got '{}'", cost.key, text));
    (*task->mutable_named_costs())[cost.key] = *amount;
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> ReadString(const YamlNode& node, const std::string& key) {
  if (node.kind == YamlNode::Kind::kScalar) return node.text;
  return ErrorAt(node, key + (node.kind == YamlNode::Kind::kNull ? ": the value is missing"
                                                                 : ": expected a single value, not a list or mapping"));
}

absl::StatusOr<bool> ReadBool(const YamlEntry& entry) {
  const std::string word = absl::AsciiStrToLower(entry.value.text);
  if (word == "true" || word == "yes") return true;
  if (word == "false" || word == "no") return false;
  return ErrorAt(entry.value, entry.key + ": expected true or false");
}

absl::Status ReadStrings(const YamlEntry& entry, google::protobuf::RepeatedPtrField<std::string>* out) {
  if (entry.value.kind == YamlNode::Kind::kScalar) {
    *out->Add() = entry.value.text;
  } else if (entry.value.kind != YamlNode::Kind::kList) {
    return ErrorAt(entry.value, entry.key + ": expected a list, such as [a, b]");
  }
  for (const YamlNode& item : entry.value.items) {
    ASSIGN_OR_RETURN(*out->Add(), ReadString(item, entry.key));
  }
  return absl::OkStatus();
}

absl::Status ReadStringMap(const YamlEntry& entry, google::protobuf::Map<std::string, std::string>* out) {
  if (entry.value.kind != YamlNode::Kind::kMap)
    return ErrorAt(entry.value, entry.key + ": expected a mapping, such as {name: value}");
  for (const YamlEntry& pair : entry.value.entries) {
    ASSIGN_OR_RETURN((*out)[pair.key], ReadString(pair.value, pair.key));
  }
  return absl::OkStatus();
}

TaskOptionReader::TaskOptionReader() {
  flags_.set_help_flag();
  AddTimeFields(flags_, FieldsOf::kNewTask, &parsed_, nullptr);
  AddTaskFields(flags_, FieldsOf::kNewTask, &parsed_);
  for (const CLI::Option* flag : std::as_const(flags_).get_options()) {
    const bool repeatable = flag->get_items_expected_max() > 1 && !flag->check_lname("cost");
    keys_.push_back(absl::StrReplaceAll(flag->get_lnames().front(), {{"-", "_"}}) + (repeatable ? "s" : ""));
  }
}

absl::StatusOr<std::string> TaskOptionReader::Read(const YamlEntry& entry, v1::TaskSpec* task) {
  if (entry.key == "queue") {
    ASSIGN_OR_RETURN(*task->mutable_queue(), ReadString(entry.value, entry.key));
  } else if (entry.key == "tags") {
    RETURN_IF_ERROR(ReadStrings(entry, task->mutable_tags()));
  } else if (entry.key == "headers") {
    RETURN_IF_ERROR(ReadStringMap(entry, task->mutable_headers()));
  } else if (entry.key == "worker_labels") {
    RETURN_IF_ERROR(ReadStringMap(entry, task->mutable_worker_labels()));
  } else if (entry.key == "cost" && entry.value.kind == YamlNode::Kind::kMap) {
    RETURN_IF_ERROR(ReadNamedCosts(entry.value, task));
    return "named_costs";
  } else if (entry.key.starts_with("payload")) {
    ASSIGN_OR_RETURN(*task->mutable_payload(), ReadPayloadValue(entry));
    return "payload";
  } else {
    return ReadFlag(entry, task);
  }
  return entry.key;
}

absl::StatusOr<std::string> TaskOptionReader::ReadFlag(const YamlEntry& entry, v1::TaskSpec* task) {
  ASSIGN_OR_RETURN(std::string value, ReadString(entry.value, entry.key));
  if (value.empty()) return ErrorAt(entry.value, entry.key + ": the value is empty");
  parsed_ = {};
  try {
    CLI::Option* const flag = flags_.get_option("--" + absl::StrReplaceAll(entry.key, {{"_", "-"}}));
    if (flag->get_items_expected_max() == 0 || flag->get_type_name() == "yes|no") {
      ASSIGN_OR_RETURN(const bool enabled, ReadBool(entry));
      value = enabled ? "yes" : "no";
    }
    flag->clear();
    flag->add_result(value)->run_callback();
  } catch (const CLI::Error& error) {
    const std::string_view message = error.what();  // "--flag: problem"
    return ErrorAt(entry.value, fmt::format("{}:{}", entry.key, message.substr(message.find(':') + 1)));
  }
  task->MergeFrom(parsed_.spec);
  return parsed_.given.paths().empty() ? entry.key : parsed_.given.paths(0);
}

absl::Status ResolveContentType(const YamlNode& map, v1::TaskSpec* task) {
  const YamlNode* const payload = map.Find("payload");
  if (payload == nullptr) return absl::OkStatus();
  // A quoted "12" stays text.
  if (payload->quoted && task->content_type().empty() && !StartsLikeJson(task->payload()))
    task->set_content_type("text/plain");
  const absl::Status status = InferContentType(task->mutable_payload(), task->mutable_content_type());
  if (status.ok()) return status;
  return ErrorAt(*payload,
                 fmt::format("payload: {}; fix it, or set content_type: text/plain", ToStd(status.message())));
}

}  // namespace penstock::cli::workflow
