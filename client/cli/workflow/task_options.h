#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_TASK_OPTIONS_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_TASK_OPTIONS_H_

#include <string>
#include <vector>

#include "client/cli/task_fields.h"
#include "common/config/yaml_node.h"

namespace penstock::cli::workflow {

// The value of `key`, or one of its items. Errors give the position.
absl::StatusOr<std::string> ReadString(const YamlNode& node, const std::string& key);
absl::StatusOr<bool> ReadBool(const YamlEntry& entry);
// A single string counts as a list of one.
absl::Status ReadStrings(const YamlEntry& entry, google::protobuf::RepeatedPtrField<std::string>* out);
absl::Status ReadStringMap(const YamlEntry& entry, google::protobuf::Map<std::string, std::string>* out);

// Reads the task options of a workflow file. They are the flags of `penstock enqueue` with underscores, and are parsed
// by those flags, so a new flag is also a new key.
class TaskOptionReader {
 public:
  TaskOptionReader();

  const std::vector<std::string>& keys() const { return keys_; }
  // Sets the option in `task`, and returns the path of its field. REQUIRES: the key is one of keys().
  absl::StatusOr<std::string> Read(const YamlEntry& entry, v1::TaskSpec* task);

 private:
  absl::StatusOr<std::string> ReadFlag(const YamlEntry& entry, v1::TaskSpec* task);

  TaskArguments parsed_;
  CLI::App flags_;
  std::vector<std::string> keys_ = {"queue", "payload", "payload_base64"};
};

// Sets or checks the content type of the payload of `map`, once all its options have been read.
absl::Status ResolveContentType(const YamlNode& map, v1::TaskSpec* task);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_TASK_OPTIONS_H_
