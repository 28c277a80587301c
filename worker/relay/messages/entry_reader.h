#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_ENTRY_READER_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_ENTRY_READER_H_

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "common/config/option_set.h"

namespace penstock::relay::messages {

// Reads one entry of `sources` or `handlers`: declare its options, call Read, and then validate the values.
class EntryReader {
 public:
  EntryReader(const YamlNode& entry, std::string path, ConfigErrors* errors)
      : entry_(entry), path_(std::move(path)), errors_(errors) {}

  OptionSet& options() { return options_; }
  void Read() { options_.ReadYaml(entry_, path_, errors_); }

  bool Has(const std::string& option) const;
  void Require(bool valid, const std::string& option, std::string problem);
  void RequireOk(const absl::Status& status, const std::string& option);

 private:
  const YamlNode& entry_;
  const std::string path_;
  ConfigErrors* const errors_;
  OptionSet options_;
};

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_ENTRY_READER_H_
